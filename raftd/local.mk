# SPDX-License-Identifier: Apache-2.0
include raftd/wal/local.mk
include raftd/api/local.mk

noinst_LIBRARIES += libnode.a libauth.a libpeer.a
libnode_a_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS)
libnode_a_SOURCES = \
	raftd/node/activity.c \
	raftd/node/event.h raftd/node/internal.h \
	raftd/node/node.c raftd/node/node.h \
	raftd/node/commands/auth_commands.c raftd/node/commands/auth_commands.h \
	raftd/node/commands/apply.c raftd/node/commands/apply.h \
	raftd/node/commands/author.c raftd/node/commands/author.h \
	raftd/node/commands/command.c raftd/node/commands/command.h \
	raftd/node/commands/command_table.c raftd/node/commands/command_table.h \
	raftd/node/commands/kv.h \
	raftd/node/commands/kv_apply.c \
	raftd/node/commands/kv_check.c \
	raftd/node/commands/kv_compare.c raftd/node/commands/kv_compare.h \
	raftd/node/commands/kv_encode.c \
	raftd/node/commands/kv_move.c raftd/node/commands/kv_move.h \
	raftd/node/commands/kv_range.c raftd/node/commands/kv_range.h \
	raftd/node/commands/kv_txn.h \
	raftd/node/commands/kv_fetch.c raftd/node/commands/kv_fetch.h \
	raftd/node/commands/kv_later.c raftd/node/commands/kv_later.h \
	raftd/node/commands/kv_txn_read.c raftd/node/commands/kv_txn_read.h \
	raftd/node/commands/kv_writes.c raftd/node/commands/kv_writes.h \
	raftd/node/commands/shared_locks.c raftd/node/commands/shared_locks.h \
	raftd/node/commands/take_back.c raftd/node/commands/take_back.h \
	raftd/node/commands/token_commands.c raftd/node/commands/token_commands.h \
	raftd/node/compare/compare.c raftd/node/compare/compare.h \
	raftd/node/compare/divergence.c raftd/node/compare/divergence.h \
	raftd/node/compare/kept_hashes.c raftd/node/compare/kept_hashes.h \
	raftd/node/compare/scrub.c \
	raftd/node/compaction/compaction.c raftd/node/compaction/compaction.h \
	raftd/node/compaction/giving_way.c raftd/node/compaction/giving_way.h \
	raftd/node/compaction/retention.c raftd/node/compaction/retention.h \
	raftd/node/disk/disk.h \
	raftd/node/disk/commit_mark.c raftd/node/disk/commit_mark.h \
	raftd/node/disk/heal.c \
	raftd/node/disk/jobs.c \
	raftd/node/disk/read_ahead.c raftd/node/disk/read_ahead.h \
	raftd/node/disk/restore.c \
	raftd/node/disk/space.c \
	raftd/node/disk/stall.c \
	raftd/node/disk/storage.c \
	raftd/node/leases/lease_access.c raftd/node/leases/lease_access.h \
	raftd/node/leases/lease_commands.c raftd/node/leases/lease_commands.h \
	raftd/node/leases/lease_keeper.c raftd/node/leases/lease_keeper.h \
	raftd/node/leases/lease_pieces.c raftd/node/leases/lease_pieces.h \
	raftd/node/leases/lease_renewals.c raftd/node/leases/lease_renewals.h \
	raftd/node/leases/leases.c raftd/node/leases/leases.h \
	raftd/node/leases/owners.c raftd/node/leases/owners.h \
	raftd/node/leases/rows.c raftd/node/leases/rows.h \
	raftd/node/members/clocks.c raftd/node/members/clocks.h \
	raftd/node/members/fitness.c \
	raftd/node/members/force_new_cluster.c \
	raftd/node/members/level.c raftd/node/members/level.h \
	raftd/node/members/member_change.c \
	raftd/node/members/members.c raftd/node/members/members.h \
	raftd/node/members/membership.c raftd/node/members/membership.h \
	raftd/node/members/self.h \
	raftd/node/members/state.c \
	raftd/node/members/wall_clock.c raftd/node/members/wall_clock.h \
	raftd/node/requests/leader_change.c \
	raftd/node/requests/lost_writes.c \
	raftd/node/requests/requests.c raftd/node/requests/requests.h \
	raftd/node/snapshot/backup.c raftd/node/snapshot/backup.h \
	raftd/node/snapshot/snapshot.h \
	raftd/node/snapshot/snapshot_receive.c \
	raftd/node/snapshot/snapshot_send.c
libpeer_a_SOURCES = \
	raftd/peer/ask.c raftd/peer/ask.h \
	raftd/peer/frame.c raftd/peer/frame.h \
	raftd/peer/link.c raftd/peer/link.h \
	raftd/peer/peers.c raftd/peer/peers.h

if HAVE_CMOCKA
check_PROGRAMS += test_alone test_compare test_kept_hashes test_kv test_nesting test_codecs test_node test_node_leader test_read_ahead test_take_back test_unreadable test_view
TESTS += test_alone test_compare test_kept_hashes test_kv test_nesting test_codecs test_node test_node_leader test_read_ahead test_take_back test_unreadable test_view
node_test_libs = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(TDB_LIBS) $(PROTOBUFC_LIBS) $(CMOCKA_LIBS)
test_kv_SOURCES = tests/unit/test_kv.c tests/unit/check.h
test_kv_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_kv_LDADD = $(node_test_libs)
test_nesting_SOURCES = tests/unit/test_nesting.c tests/unit/check.h
test_nesting_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_nesting_LDADD = $(node_test_libs)
test_view_SOURCES = tests/unit/test_view.c tests/unit/check.h
test_view_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_view_LDADD = libproto.a libcommon.a $(PROTOBUFC_LIBS) $(CMOCKA_LIBS)
test_codecs_SOURCES = tests/unit/test_codecs.c tests/unit/check.h raftd/peer/frame.c raftd/peer/frame.h
test_codecs_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_codecs_LDADD = $(node_test_libs)
one_node = tests/unit/one_node.c tests/unit/one_node.h tests/unit/check.h tests/unit/memory_disk.c tests/unit/memory_disk.h
test_node_SOURCES = tests/unit/test_node.c $(one_node)
test_alone_SOURCES = tests/unit/test_alone.c $(one_node)
test_take_back_SOURCES = tests/unit/test_take_back.c $(one_node)
test_take_back_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_take_back_LDADD = $(node_test_libs)
test_read_ahead_SOURCES = tests/unit/test_read_ahead.c $(one_node)
test_read_ahead_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_read_ahead_LDADD = $(node_test_libs)
test_unreadable_SOURCES = tests/unit/test_unreadable.c $(one_node)
test_unreadable_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_unreadable_LDADD = $(node_test_libs)
test_compare_SOURCES = tests/unit/test_compare.c $(one_node)
test_compare_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_compare_LDADD = $(node_test_libs)
test_kept_hashes_SOURCES = tests/unit/test_kept_hashes.c $(one_node)
test_kept_hashes_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_kept_hashes_LDADD = $(node_test_libs)
test_alone_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_alone_LDADD = $(node_test_libs)
test_node_leader_SOURCES = tests/unit/test_node_leader.c $(one_node)
test_node_leader_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_node_leader_LDADD = $(node_test_libs)
test_node_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(CMOCKA_CFLAGS)
test_node_LDADD = $(node_test_libs)
endif

bin_PROGRAMS += raftd/raftd
raftd_raftd_CFLAGS = $(AM_CFLAGS) $(PROTOBUFC_CFLAGS) $(SECCOMP_CFLAGS)
raftd_raftd_SOURCES = \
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
	raftd/main.c \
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
raftd_raftd_LDFLAGS = $(link_flags)
raftd_raftd_LDADD = libapi.a libnode.a libauth.a libauth-proof.a libpeer.a libwal.a libraft.a libmvcc.a libproto.a libnet.a libcommon.a \
	$(TDB_LIBS) $(PROTOBUFC_LIBS) $(NET_LIBS) $(AUTH_PROOF_LIBS) $(SECCOMP_LIBS) $(JEMALLOC_LIBS)

if HAVE_CMOCKA
server_tests = test_author test_clocks test_data_dir test_events test_fitness test_giving_way test_join test_kv_fetch test_kv_move test_kv_names test_kv_patch test_kv_range test_kv_writes test_lease_ends test_leases test_level test_membership test_move test_offer test_owners test_peer_frame test_privileges test_retention test_roster test_rows test_shares test_snapshot test_snapshot_frame test_snapshot_trust \
	test_storage test_voters_keeper
check_PROGRAMS += $(server_tests)
TESTS += $(server_tests)
test_author_SOURCES = tests/unit/test_author.c tests/unit/mvcc_fixture.c tests/unit/mvcc_fixture.h tests/unit/check.h tests/unit/temp_dir.h
test_author_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_author_LDADD = libnode.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) $(PROTOBUFC_LIBS)
test_clocks_SOURCES = tests/unit/test_clocks.c tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_clocks_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_clocks_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
test_data_dir_SOURCES = tests/unit/test_data_dir.c raftd/data_dir.c raftd/data_dir.h raftd/small_file.c raftd/small_file.h \
	raftd/voters.c raftd/voters.h tests/unit/check.h tests/unit/temp_dir.h tests/unit/unsynced.c tests/unit/unsynced.h
test_data_dir_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_data_dir_LDADD = libnode.a libauth.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) $(PROTOBUFC_LIBS)
test_giving_way_SOURCES = tests/unit/test_giving_way.c tests/unit/check.h
test_giving_way_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
test_giving_way_LDADD = libnode.a libcommon.a $(CMOCKA_LIBS)
test_retention_SOURCES = tests/unit/test_retention.c tests/unit/check.h
test_retention_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
test_retention_LDADD = libnode.a libcommon.a $(CMOCKA_LIBS)
test_events_SOURCES = tests/unit/test_events.c raftd/events.c raftd/events.h tests/unit/check.h
test_events_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
test_events_LDADD = libcommon.a $(CMOCKA_LIBS)
test_fitness_SOURCES = tests/unit/test_fitness.c tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_fitness_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_fitness_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
test_kv_fetch_SOURCES = tests/unit/test_kv_fetch.c tests/unit/mvcc_fixture.c tests/unit/mvcc_fixture.h tests/unit/check.h tests/unit/temp_dir.h
test_kv_fetch_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_kv_fetch_LDADD = libnode.a libauth.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) $(PROTOBUFC_LIBS)
test_kv_range_SOURCES = tests/unit/test_kv_range.c tests/unit/check.h
test_kv_range_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_kv_range_LDADD = libnode.a libauth.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) $(PROTOBUFC_LIBS)
test_kv_names_SOURCES = tests/unit/test_kv_names.c tests/unit/check.h
test_kv_names_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_kv_names_LDADD = libnode.a libauth.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) $(PROTOBUFC_LIBS)
test_kv_patch_SOURCES = tests/unit/test_kv_patch.c tests/unit/check.h tests/unit/temp_dir.h
test_kv_patch_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_kv_patch_LDADD = libnode.a libauth.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) $(PROTOBUFC_LIBS)
test_kv_writes_SOURCES = tests/unit/test_kv_writes.c tests/unit/check.h
test_kv_writes_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_kv_writes_LDADD = libnode.a libauth.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) $(PROTOBUFC_LIBS)
test_kv_move_SOURCES = tests/unit/test_kv_move.c tests/unit/check.h tests/unit/temp_dir.h
test_kv_move_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_kv_move_LDADD = libnode.a libauth.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) $(PROTOBUFC_LIBS)
test_join_SOURCES = tests/unit/test_join.c raftd/join.c raftd/join.h raftd/incarnations.c raftd/incarnations.h raftd/small_file.c raftd/small_file.h \
	tests/unit/check.h
test_join_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_join_LDADD = libnode.a libauth.a libpeer.a libraft.a libmvcc.a libproto.a libnet.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS) $(NET_LIBS)
test_lease_ends_SOURCES = tests/unit/test_lease_ends.c tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_lease_ends_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_lease_ends_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
test_owners_SOURCES = tests/unit/test_owners.c tests/unit/check.h
test_owners_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
test_owners_LDADD = libnode.a libcommon.a $(CMOCKA_LIBS)
test_rows_SOURCES = tests/unit/test_rows.c tests/unit/check.h
test_rows_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
test_rows_LDADD = libnode.a libcommon.a $(CMOCKA_LIBS)
test_leases_SOURCES = tests/unit/test_leases.c tests/unit/check.h
test_leases_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_leases_LDADD = libnode.a libauth.a libproto.a libcommon.a $(CMOCKA_LIBS) $(PROTOBUFC_LIBS)
test_level_SOURCES = tests/unit/test_level.c tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_level_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_level_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
test_membership_SOURCES = tests/unit/test_membership.c tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_membership_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_membership_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
test_move_SOURCES = tests/unit/test_move.c tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_move_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_move_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
test_offer_SOURCES = tests/unit/test_offer.c tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_offer_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_offer_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
test_peer_frame_SOURCES = tests/unit/test_peer_frame.c tests/unit/check.h
test_peer_frame_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
test_peer_frame_LDADD = libpeer.a libraft.a libcommon.a $(CMOCKA_LIBS)
test_privileges_SOURCES = tests/unit/test_privileges.c net/fd_passing.c net/fd_passing.h raftd/broker.c raftd/broker.h \
	raftd/reach.c raftd/reach.h raftd/system_calls.c raftd/system_calls.h tests/unit/check.h \
	tests/unit/temp_dir.h
test_privileges_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(SECCOMP_CFLAGS)
test_privileges_LDADD = libcommon.a $(CMOCKA_LIBS) $(SECCOMP_LIBS)
test_roster_SOURCES = tests/unit/test_roster.c raftd/incarnations.c raftd/incarnations.h raftd/roster.c raftd/roster.h raftd/small_file.c \
	raftd/small_file.h tests/unit/check.h tests/unit/temp_dir.h
test_roster_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_roster_LDADD = libnode.a libauth.a libraft.a libmvcc.a libproto.a libnet.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) $(PROTOBUFC_LIBS) \
	$(NET_LIBS)
test_shares_SOURCES = tests/unit/test_shares.c raftd/files.c raftd/files.h raftd/reserve.c raftd/reserve.h tests/unit/check.h
test_shares_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
test_shares_LDADD = $(CMOCKA_LIBS)
test_snapshot_frame_SOURCES = tests/unit/test_snapshot_frame.c tests/unit/check.h
test_snapshot_frame_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
test_snapshot_frame_LDADD = libpeer.a libraft.a libcommon.a $(CMOCKA_LIBS)
test_storage_SOURCES = tests/unit/test_storage.c raftd/data_dir.c raftd/data_dir.h raftd/storage.c raftd/storage.h \
	raftd/small_file.c raftd/small_file.h raftd/voters.c raftd/voters.h tests/unit/check.h
test_storage_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_storage_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
test_voters_keeper_SOURCES = tests/unit/test_voters_keeper.c raftd/small_file.c raftd/small_file.h raftd/voters.c raftd/voters.h \
	raftd/voters_keeper.c raftd/voters_keeper.h tests/sim/write_errors.c tests/sim/write_errors.h tests/unit/check.h tests/unit/temp_dir.h
test_voters_keeper_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS)
test_voters_keeper_LDADD = libcommon.a $(CMOCKA_LIBS)
test_snapshot_SOURCES = tests/unit/test_snapshot.c tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_snapshot_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_snapshot_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
test_snapshot_trust_SOURCES = tests/unit/test_snapshot_trust.c tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_snapshot_trust_CFLAGS = $(AM_CFLAGS) $(CMOCKA_CFLAGS) $(PROTOBUFC_CFLAGS)
test_snapshot_trust_LDADD = libnode.a libauth.a libwal.a libraft.a libmvcc.a libproto.a libcommon.a $(CMOCKA_LIBS) $(TDB_LIBS) \
	$(PROTOBUFC_LIBS)
endif
