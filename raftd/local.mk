# SPDX-License-Identifier: Apache-2.0
include raftd/wal/local.mk
include raftd/node/local.mk
include raftd/convert/local.mk
include raftd/api/local.mk

noinst_LIBRARIES += libpeer.a
peer_libs = libpeer.a $(raft_libs) $(net_libs)
libpeer_a_SOURCES = \
	raftd/peer/ask.c raftd/peer/ask.h \
	raftd/peer/clones.c raftd/peer/clones.h \
	raftd/peer/dial_list.c raftd/peer/dial_list.h \
	raftd/peer/exchange.c raftd/peer/exchange.h \
	raftd/peer/flow.c raftd/peer/flow.h \
	raftd/peer/frame.c raftd/peer/frame.h \
	raftd/peer/link.c raftd/peer/link.h \
	raftd/peer/peers.c raftd/peer/peers.h \
	raftd/peer/traffic.c raftd/peer/traffic.h

raftd_layers = datadir config sandbox worker backup cluster metrics report server

noinst_LIBRARIES += libraftd-datadir.a
datadir_libs = libraftd-datadir.a $(node_libs)
libraftd_datadir_a_SOURCES = \
	raftd/datadir/data_dir.c raftd/datadir/data_dir.h \
	raftd/datadir/disk_reserve.c raftd/datadir/disk_reserve.h \
	raftd/datadir/incarnations.c raftd/datadir/incarnations.h \
	raftd/datadir/replay.c raftd/datadir/replay.h \
	raftd/datadir/private_dir.c raftd/datadir/private_dir.h \
	raftd/datadir/small_file.c raftd/datadir/small_file.h \
	raftd/datadir/storage.c raftd/datadir/storage.h \
	raftd/datadir/wal_dir.c raftd/datadir/wal_dir.h \
	raftd/datadir/voters.c raftd/datadir/voters.h

noinst_LIBRARIES += libraftd-config.a
config_libs = libraftd-config.a $(node_libs) $(net_libs) $(YAML_LIBS)
libraftd_config_a_SOURCES = \
	raftd/config/client_limits.c raftd/config/client_limits.h \
	raftd/config/conf.c raftd/config/conf.h \
	raftd/config/conf_file.c raftd/config/conf_file.h \
	raftd/config/conf_keys.c raftd/config/conf_keys.h \
	raftd/config/conf_options.c \
	raftd/config/discovery.c raftd/config/discovery.h \
	raftd/config/logging.c raftd/config/logging.h \
	raftd/config/memory_limit.c raftd/config/memory_limit.h

noinst_LIBRARIES += libraftd-diagnosis.a
diagnosis_libs = libraftd-diagnosis.a $(proto_libs) $(JSONC_LIBS)
libraftd_diagnosis_a_SOURCES = raftd/report/diagnosis.c raftd/report/diagnosis.h raftd/report/hosts.c raftd/report/hosts.h

noinst_LIBRARIES += libraftd.a
raftd_libs = libraftd.a libraftd-diagnosis.a libraftd-config.a libraftd-datadir.a $(api_libs) $(peer_libs) $(SECCOMP_LIBS) $(YAML_LIBS)
libraftd_a_SOURCES = \
	raftd/sandbox/broker.c raftd/sandbox/broker.h \
	raftd/sandbox/privileges.c raftd/sandbox/privileges.h \
	raftd/sandbox/sandbox_paths.c raftd/sandbox/sandbox_paths.h \
	raftd/sandbox/syscall_filter.c raftd/sandbox/syscall_filter.h \
	raftd/worker/commit_file.c raftd/worker/commit_file.h \
	raftd/worker/metadata_scrub.c raftd/worker/metadata_scrub.h \
	raftd/worker/node_work.c raftd/worker/node_work.h \
	raftd/worker/storage_thread.c raftd/worker/storage_thread.h \
	raftd/worker/version_keeper.c raftd/worker/version_keeper.h \
	raftd/worker/voters_keeper.c raftd/worker/voters_keeper.h \
	raftd/backup/backup_files.c raftd/backup/backup_files.h \
	raftd/backup/backups.c raftd/backup/backups.h \
	raftd/cluster/join.c raftd/cluster/join.h \
	raftd/cluster/publish.c raftd/cluster/publish.h \
	raftd/cluster/roster.c raftd/cluster/roster.h \
	raftd/metrics/member_metrics.c raftd/metrics/member_metrics.h \
	raftd/metrics/metrics_port.c raftd/metrics/metrics_port.h \
	raftd/metrics/process_metrics.c raftd/metrics/process_metrics.h \
	raftd/metrics/transfer_metrics.c raftd/metrics/transfer_metrics.h \
	raftd/report/census.c raftd/report/census.h \
	raftd/report/comparison.c raftd/report/comparison.h \
	raftd/report/collector.c raftd/report/collector.h \
	raftd/report/summary.c raftd/report/summary.h \
	raftd/server/allocator.c raftd/server/allocator.h \
	raftd/server/bootstrap.c raftd/server/bootstrap.h \
	raftd/server/certificates.c raftd/server/certificates.h \
	raftd/server/client_listeners.c raftd/server/client_listeners.h \
	raftd/server/client_transport.c raftd/server/client_transport.h \
	raftd/server/crash_report.c raftd/server/crash_report.h \
	raftd/server/events.c raftd/server/events.h \
	raftd/server/graceful_shutdown.c raftd/server/graceful_shutdown.h \
	raftd/server/loop_latency.c raftd/server/loop_latency.h \
	raftd/server/memory_guard.c raftd/server/memory_guard.h \
	raftd/server/monitoring.c raftd/server/monitoring.h \
	raftd/server/node_owner.c raftd/server/node_owner.h \
	raftd/server/peer_transport.c raftd/server/peer_transport.h \
	raftd/server/quorum_monitor.c raftd/server/quorum_monitor.h \
	raftd/server/server.c raftd/server/server.h \
	raftd/server/service_status.c raftd/server/service_status.h \
	raftd/server/signals.c raftd/server/signals.h

bin_PROGRAMS += raftd/raftd
raftd_raftd_SOURCES = raftd/main.c
raftd_raftd_LDFLAGS = $(link_flags)
raftd_raftd_LDADD = $(raftd_libs) $(JEMALLOC_LIBS)

if HAVE_CMOCKA
raftd_tests = test_codecs test_data_dir test_events test_join test_peer_frame test_resource_limits test_roster test_sandbox \
	test_snapshot_frame test_storage test_voters_keeper
check_PROGRAMS += $(raftd_tests)
TESTS += $(raftd_tests)
test_codecs_SOURCES = tests/unit/test_codecs.c tests/unit/check.h
test_codecs_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_data_dir_SOURCES = tests/unit/test_data_dir.c tests/unit/check.h tests/unit/temp_dir.h tests/unit/unsynced.c tests/unit/unsynced.h
test_data_dir_LDADD = $(datadir_libs) $(CMOCKA_LIBS)
test_events_SOURCES = tests/unit/raftd/test_events.c tests/unit/check.h
test_events_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_join_SOURCES = tests/unit/test_join.c tests/unit/check.h
test_join_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_peer_frame_SOURCES = tests/unit/test_peer_frame.c tests/unit/check.h
test_peer_frame_LDADD = $(peer_libs) $(CMOCKA_LIBS)
test_sandbox_SOURCES = tests/unit/raftd/test_sandbox.c tests/unit/check.h tests/unit/temp_dir.h
test_sandbox_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_roster_SOURCES = tests/unit/test_roster.c tests/unit/check.h tests/unit/temp_dir.h
test_roster_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_resource_limits_SOURCES = tests/unit/raftd/test_resource_limits.c tests/unit/check.h tests/unit/temp_dir.h
test_resource_limits_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_snapshot_frame_SOURCES = tests/unit/test_snapshot_frame.c tests/unit/check.h
test_snapshot_frame_LDADD = $(peer_libs) $(CMOCKA_LIBS)
test_storage_SOURCES = tests/unit/test_storage.c tests/unit/check.h
test_storage_LDADD = $(datadir_libs) $(CMOCKA_LIBS)
test_voters_keeper_SOURCES = tests/unit/test_voters_keeper.c tests/sim/write_errors.c tests/sim/write_errors.h tests/unit/check.h tests/unit/temp_dir.h
test_voters_keeper_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
endif
