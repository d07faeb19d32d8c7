# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libapi.a
api_libs = libapi.a $(node_libs) $(auth_proof_libs) $(net_libs)
libapi_a_SOURCES = \
	raftd/api/api.c raftd/api/api.h \
	raftd/api/auth.c \
	raftd/api/authenticate.c \
	raftd/api/backup.c \
	raftd/api/backup_sum.c raftd/api/backup_sum.h \
	raftd/api/cluster.c \
	raftd/api/compact.c \
	raftd/api/debug_vars.c \
	raftd/api/downgrade.c \
	raftd/api/election.c \
	raftd/api/decoded.c raftd/api/decoded.h \
	raftd/api/fetches.c raftd/api/fetches.h \
	raftd/api/hash.c \
	raftd/api/health.c \
	raftd/api/identity.c raftd/api/identity.h \
	raftd/api/internal.h \
	raftd/api/kv.c \
	raftd/api/lease.c \
	raftd/api/line.c raftd/api/line.h \
	raftd/api/limiter.c raftd/api/limiter.h \
	raftd/api/line_leave.c \
	raftd/api/lock.c \
	raftd/api/long_range.c \
	raftd/api/maintenance.c \
	raftd/api/passwords.c raftd/api/passwords.h \
	raftd/api/may.c \
	raftd/api/probes.c \
	raftd/api/rates.c \
	raftd/api/refusals.c \
	raftd/api/require_leader.c raftd/api/require_leader.h \
	raftd/api/signed_tokens.c raftd/api/signed_tokens.h \
	raftd/api/tree.c \
	raftd/api/wait.c \
	raftd/api/watch.c raftd/api/watch_send.c raftd/api/watch_streams.h \
	raftd/api/watch_events.c raftd/api/watch_events.h

if HAVE_CMOCKA
check_PROGRAMS += test_limiter
TESTS += test_limiter
test_limiter_SOURCES = tests/unit/test_limiter.c tests/unit/check.h
test_limiter_LDADD = $(api_libs) $(CMOCKA_LIBS)
endif
