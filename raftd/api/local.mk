# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libapi.a
api_libs = libapi.a libconvert.a $(web_libs) $(node_libs) $(auth_crypto_libs) $(net_libs)
api_layers = core access dispatch services watch locks http
libapi_a_SOURCES = \
	raftd/api/access/authorize.c raftd/api/access/authorize.h \
	raftd/api/access/denials.c raftd/api/access/denials.h \
	raftd/api/access/identity.c raftd/api/access/identity.h \
	raftd/api/access/jwt_cache.c raftd/api/access/jwt_cache.h \
	raftd/api/access/parent_reads.c raftd/api/access/parent_reads.h \
	raftd/api/access/passwords.c raftd/api/access/passwords.h \
	raftd/api/api.c raftd/api/api.h \
	raftd/api/core/context.h \
	raftd/api/core/counters.c raftd/api/core/counters.h \
	raftd/api/core/decoded.c raftd/api/core/decoded.h \
	raftd/api/core/limiter.c raftd/api/core/limiter.h \
	raftd/api/core/method.c raftd/api/core/method.h \
	raftd/api/core/prefetcher.c raftd/api/core/prefetcher.h \
	raftd/api/core/rate_limit.c raftd/api/core/rate_limit.h \
	raftd/api/core/reply.c raftd/api/core/reply.h \
	raftd/api/core/catch_up_gate.c raftd/api/core/catch_up_gate.h \
	raftd/api/core/progress_reports.c raftd/api/core/progress_reports.h \
	raftd/api/core/require_leader.c raftd/api/core/require_leader.h \
	raftd/api/dispatch/deferred.c raftd/api/dispatch/deferred.h \
	raftd/api/dispatch/long_range.c raftd/api/dispatch/long_range.h \
	raftd/api/dispatch/write_cost.c raftd/api/dispatch/write_cost.h \
	raftd/api/http/browsers.c raftd/api/http/browsers.h \
	raftd/api/http/gateway.h \
	raftd/api/http/gateway_routes.c \
	raftd/api/http/kv_endpoint.c raftd/api/http/kv_endpoint.h \
	raftd/api/http/kv_request.c raftd/api/http/kv_request.h \
	raftd/api/http/router.c \
	raftd/api/http/write_headers.c raftd/api/http/write_headers.h \
	raftd/api/locks/election.c \
	raftd/api/locks/lock.c \
	raftd/api/locks/wait_queue.c raftd/api/locks/wait_queue.h \
	raftd/api/services/api_metrics.c \
	raftd/api/services/auth.c \
	raftd/api/services/authenticate.c \
	raftd/api/services/backup.c \
	raftd/api/services/backup_sum.c raftd/api/services/backup_sum.h \
	raftd/api/services/cluster.c \
	raftd/api/services/compact.c \
	raftd/api/services/digests.c \
	raftd/api/services/downgrade.c \
	raftd/api/services/etcd_spool.c raftd/api/services/etcd_spool.h \
	raftd/api/services/hash.c \
	raftd/api/services/health.c \
	raftd/api/services/kv.c \
	raftd/api/services/lease.c \
	raftd/api/services/maintenance.c \
	raftd/api/services/page.c \
	raftd/api/services/directory_list.c raftd/api/services/directory_list.h \
	raftd/api/services/pending_list.c raftd/api/services/pending_list.h \
	raftd/api/services/probe.h \
	raftd/api/services/probe_debug.c \
	raftd/api/services/probe_health.c \
	raftd/api/services/probe_metrics.c \
	raftd/api/services/probes.c \
	raftd/api/services/report.c \
	raftd/api/services/services.h \
	raftd/api/services/signer_relay.c \
	raftd/api/watch/events.c raftd/api/watch/events.h \
	raftd/api/watch/oversized.c \
	raftd/api/watch/send.c \
	raftd/api/watch/streams.h \
	raftd/api/watch/watch.c raftd/api/watch/watch.h \
	raftd/api/watch/watch_metrics.c

if HAVE_CMOCKA
check_PROGRAMS += test_limiter
TESTS += test_limiter
test_limiter_SOURCES = tests/unit/raftd/test_limiter.c tests/unit/check.h
test_limiter_LDADD = $(api_libs) $(CMOCKA_LIBS)
endif
