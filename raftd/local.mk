# SPDX-License-Identifier: Apache-2.0
include raftd/wal/local.mk
include raftd/node/local.mk
include raftd/api/local.mk

noinst_LIBRARIES += libpeer.a
peer_libs = libpeer.a $(raft_libs) $(net_libs)
libpeer_a_SOURCES = \
	raftd/peer/ask.c raftd/peer/ask.h \
	raftd/peer/frame.c raftd/peer/frame.h \
	raftd/peer/link.c raftd/peer/link.h \
	raftd/peer/peers.c raftd/peer/peers.h

noinst_LIBRARIES += libraftd.a
raftd_libs = libraftd.a $(api_libs) $(peer_libs) $(SECCOMP_LIBS)
libraftd_a_SOURCES = \
	raftd/backup_files.c raftd/backup_files.h \
	raftd/backups.c raftd/backups.h \
	raftd/certificates.c raftd/certificates.h \
	raftd/client_limits.c raftd/client_limits.h \
	raftd/broker.c raftd/broker.h \
	raftd/clients.c raftd/clients.h \
	raftd/commit_file.c raftd/commit_file.h \
	raftd/conf.c raftd/conf.h raftd/conf_options.c \
	raftd/data_dir.c raftd/data_dir.h \
	raftd/events.c raftd/events.h \
	raftd/join.c raftd/join.h \
	raftd/level_keeper.c raftd/level_keeper.h \
	raftd/incarnations.c raftd/incarnations.h \
	raftd/farewell.c raftd/farewell.h \
	raftd/files.c raftd/files.h \
	raftd/privileges.c raftd/privileges.h \
	raftd/publish.c raftd/publish.h \
	raftd/reach.c raftd/reach.h \
	raftd/reserve.c raftd/reserve.h \
	raftd/roster.c raftd/roster.h \
	raftd/neighbours.c raftd/neighbours.h \
	raftd/node_owner.c raftd/node_owner.h \
	raftd/node_work.c raftd/node_work.h \
	raftd/server.c raftd/server.h \
	raftd/signals.c raftd/signals.h \
	raftd/small_file.c raftd/small_file.h \
	raftd/storage.c raftd/storage.h \
	raftd/storage_thread.c raftd/storage_thread.h \
	raftd/system_calls.c raftd/system_calls.h \
	raftd/turns.c raftd/turns.h \
	raftd/voters.c raftd/voters.h \
	raftd/voters_keeper.c raftd/voters_keeper.h

bin_PROGRAMS += raftd/raftd
raftd_raftd_SOURCES = raftd/main.c
raftd_raftd_LDFLAGS = $(link_flags)
raftd_raftd_LDADD = $(raftd_libs) $(JEMALLOC_LIBS)

if HAVE_CMOCKA
raftd_tests = test_codecs test_data_dir test_events test_join test_peer_frame test_privileges test_roster test_shares \
	test_snapshot_frame test_storage test_voters_keeper
check_PROGRAMS += $(raftd_tests)
TESTS += $(raftd_tests)
test_codecs_SOURCES = tests/unit/test_codecs.c tests/unit/check.h
test_codecs_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_data_dir_SOURCES = tests/unit/test_data_dir.c tests/unit/check.h tests/unit/temp_dir.h tests/unit/unsynced.c tests/unit/unsynced.h
test_data_dir_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_events_SOURCES = tests/unit/test_events.c tests/unit/check.h
test_events_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_join_SOURCES = tests/unit/test_join.c tests/unit/check.h
test_join_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_peer_frame_SOURCES = tests/unit/test_peer_frame.c tests/unit/check.h
test_peer_frame_LDADD = $(peer_libs) $(CMOCKA_LIBS)
test_privileges_SOURCES = tests/unit/test_privileges.c tests/unit/check.h tests/unit/temp_dir.h
test_privileges_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_roster_SOURCES = tests/unit/test_roster.c tests/unit/check.h tests/unit/temp_dir.h
test_roster_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_shares_SOURCES = tests/unit/test_shares.c tests/unit/check.h
test_shares_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_snapshot_frame_SOURCES = tests/unit/test_snapshot_frame.c tests/unit/check.h
test_snapshot_frame_LDADD = $(peer_libs) $(CMOCKA_LIBS)
test_storage_SOURCES = tests/unit/test_storage.c tests/unit/check.h
test_storage_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
test_voters_keeper_SOURCES = tests/unit/test_voters_keeper.c tests/sim/write_errors.c tests/sim/write_errors.h tests/unit/check.h tests/unit/temp_dir.h
test_voters_keeper_LDADD = $(raftd_libs) $(CMOCKA_LIBS)
endif
