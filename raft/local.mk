# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libraft.a
raft_libs = libraft.a $(common_libs)
libraft_a_SOURCES = \
	raft/advance.c \
	raft/ahead.c \
	raft/conf.c \
	raft/conf_change.c raft/conf_change.h \
	raft/election.c \
	raft/entry.c \
	raft/follower.c \
	raft/internal.h \
	raft/leader.c \
	raft/link.h \
	raft/log.c \
	raft/offer.c \
	raft/progress.c \
	raft/pull.c \
	raft/raft.c raft/raft.h \
	raft/read.c \
	raft/ready.c \
	raft/snapshot.h \
	raft/transfer.c

if HAVE_CMOCKA
raft_tests = test_raft test_raft_conf test_raft_flow test_raft_lost_log test_raft_member test_raft_partition test_raft_snapshot
check_PROGRAMS += $(raft_tests)
TESTS += $(raft_tests)
raft_cluster = tests/unit/raft_cluster.c tests/unit/raft_cluster.h tests/unit/check.h
test_raft_SOURCES = tests/unit/test_raft.c $(raft_cluster)
test_raft_LDADD = $(raft_libs) $(CMOCKA_LIBS)
test_raft_flow_SOURCES = tests/unit/test_raft_flow.c $(raft_cluster)
test_raft_flow_LDADD = $(raft_libs) $(CMOCKA_LIBS)
test_raft_conf_SOURCES = tests/unit/test_raft_conf.c tests/unit/check.h
test_raft_conf_LDADD = $(raft_libs) $(CMOCKA_LIBS)
test_raft_lost_log_SOURCES = tests/unit/test_raft_lost_log.c $(raft_cluster)
test_raft_lost_log_LDADD = $(raft_libs) $(CMOCKA_LIBS)
test_raft_member_SOURCES = tests/unit/test_raft_member.c $(raft_cluster)
test_raft_member_LDADD = $(raft_libs) $(CMOCKA_LIBS)
test_raft_partition_SOURCES = tests/unit/test_raft_partition.c $(raft_cluster)
test_raft_partition_LDADD = $(raft_libs) $(CMOCKA_LIBS)
test_raft_snapshot_SOURCES = tests/unit/test_raft_snapshot.c $(raft_cluster)
test_raft_snapshot_LDADD = $(raft_libs) $(CMOCKA_LIBS)
endif
