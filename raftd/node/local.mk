# SPDX-License-Identifier: Apache-2.0
include raftd/state/local.mk

noinst_LIBRARIES += libnode.a
node_libs = libnode.a $(state_libs) $(wal_libs)
node_layers = core disk lease propose compaction snapshot services
libnode_a_SOURCES = \
	raftd/node/applier.c raftd/node/applier.h \
	raftd/node/event.h \
	raftd/node/internal.h \
	raftd/node/node.c raftd/node/node.h \
	raftd/node/compaction/compaction.c raftd/node/compaction/compaction.h \
	raftd/node/compaction/kept_hashes.c raftd/node/compaction/kept_hashes.h \
	raftd/node/compaction/space_monitor.c raftd/node/compaction/space_monitor.h \
	raftd/node/compaction/space_pressure.c raftd/node/compaction/space_pressure.h \
	raftd/node/core/advance.c raftd/node/core/advance.h \
	raftd/node/core/ahead.c raftd/node/core/ahead.h \
	raftd/node/core/apply_control.c raftd/node/core/apply_control.h \
	raftd/node/core/clocks.c raftd/node/core/clocks.h \
	raftd/node/core/context.c \
	raftd/node/core/free_space.c raftd/node/core/free_space.h \
	raftd/node/core/leader_change.c \
	raftd/node/core/lease_clock.c raftd/node/core/lease_clock.h \
	raftd/node/core/lost_writes.c \
	raftd/node/core/memory_plan.c raftd/node/core/memory_plan.h \
	raftd/node/core/member_change.c \
	raftd/node/core/read_ahead.c raftd/node/core/read_ahead.h \
	raftd/node/core/requests.c raftd/node/core/requests.h \
	raftd/node/core/retention.c raftd/node/core/retention.h \
	raftd/node/core/wall_clock.c raftd/node/core/wall_clock.h \
	raftd/node/disk/commit_mark.c raftd/node/disk/commit_mark.h \
	raftd/node/disk/disk.h \
	raftd/node/disk/fitness.c \
	raftd/node/disk/force_new_cluster.c \
	raftd/node/disk/heal.c \
	raftd/node/disk/offers.c \
	raftd/node/disk/restore.c \
	raftd/node/disk/space.c \
	raftd/node/disk/stall.c \
	raftd/node/disk/storage.c \
	raftd/node/lease/lease_renewals.c raftd/node/lease/lease_renewals.h \
	raftd/node/lease/lessor.c raftd/node/lease/lessor.h \
	raftd/node/propose/index_limit.c raftd/node/propose/index_limit.h \
	raftd/node/propose/proposals.c raftd/node/propose/proposals.h \
	raftd/node/services/compare.c raftd/node/services/compare.h \
	raftd/node/services/divergence.c raftd/node/services/divergence.h \
	raftd/node/services/rollback.c raftd/node/services/rollback.h \
	raftd/node/services/rollback_leases.c raftd/node/services/rollback_leases.h \
	raftd/node/services/scrub.c raftd/node/services/scrub.h \
	raftd/node/services/version_upgrade.c raftd/node/services/version_upgrade.h \
	raftd/node/snapshot/backup.c raftd/node/snapshot/backup.h \
	raftd/node/snapshot/snapshot.h \
	raftd/node/snapshot/snapshot_receive.c \
	raftd/node/snapshot/snapshot_send.c

if HAVE_CMOCKA
node_tests = test_live_size test_alone test_clocks test_compare test_fitness test_space_pressure test_kept_hashes test_lease_expiry test_cluster_version \
	test_membership test_move test_node test_node_leader test_lost_writes test_read_ahead test_retention test_snapshot test_snapshot_trust \
	test_direct_commits test_rollback test_unreadable test_write_gate
check_PROGRAMS += $(node_tests)
TESTS += $(node_tests)
one_node = tests/unit/one_node.c tests/unit/one_node.h tests/unit/check.h tests/unit/memory_disk.c tests/unit/memory_disk.h
node_cluster = tests/unit/node_cluster.c tests/unit/node_cluster.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h tests/unit/check.h
test_alone_SOURCES = tests/unit/test_alone.c $(one_node)
test_alone_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_clocks_SOURCES = tests/unit/node/test_clocks.c $(node_cluster)
test_clocks_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_compare_SOURCES = tests/unit/test_compare.c $(one_node)
test_compare_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_direct_commits_SOURCES = tests/unit/node/test_direct_commits.c $(node_cluster)
test_direct_commits_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_fitness_SOURCES = tests/unit/test_fitness.c $(node_cluster)
test_fitness_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_live_size_SOURCES = tests/unit/node/test_live_size.c $(node_cluster)
test_live_size_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_space_pressure_SOURCES = tests/unit/node/test_space_pressure.c tests/unit/check.h
test_space_pressure_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_kept_hashes_SOURCES = tests/unit/node/test_kept_hashes.c $(one_node)
test_kept_hashes_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_lease_expiry_SOURCES = tests/unit/node/test_lease_expiry.c $(node_cluster)
test_lease_expiry_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_cluster_version_SOURCES = tests/unit/node/test_cluster_version.c $(node_cluster)
test_cluster_version_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_membership_SOURCES = tests/unit/test_membership.c $(node_cluster)
test_membership_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_move_SOURCES = tests/unit/node/test_move.c $(node_cluster)
test_move_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_node_SOURCES = tests/unit/test_node.c $(one_node)
test_node_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_node_leader_SOURCES = tests/unit/test_node_leader.c $(one_node)
test_node_leader_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_lost_writes_SOURCES = tests/unit/node/test_lost_writes.c $(node_cluster)
test_lost_writes_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_read_ahead_SOURCES = tests/unit/test_read_ahead.c $(one_node)
test_read_ahead_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_retention_SOURCES = tests/unit/node/test_retention.c tests/unit/check.h
test_retention_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_snapshot_SOURCES = tests/unit/test_snapshot.c $(node_cluster)
test_snapshot_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_snapshot_trust_SOURCES = tests/unit/test_snapshot_trust.c $(node_cluster)
test_snapshot_trust_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_rollback_SOURCES = tests/unit/node/test_rollback.c $(one_node)
test_rollback_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_write_gate_SOURCES = tests/unit/node/test_write_gate.c $(one_node)
test_write_gate_LDADD = $(node_libs) $(CMOCKA_LIBS)
test_unreadable_SOURCES = tests/unit/test_unreadable.c $(one_node)
test_unreadable_LDADD = $(node_libs) $(CMOCKA_LIBS)
endif
