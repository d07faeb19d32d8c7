# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libstate.a
state_libs = libstate.a $(auth_libs) $(raft_libs)
state_layers = members lease kv auth commands
libstate_a_SOURCES = \
	raftd/state/state.c raftd/state/state.h \
	raftd/state/state_apply.c raftd/state/state_apply.h \
	raftd/state/auth/key_usage.c raftd/state/auth/key_usage.h \
	raftd/state/auth/index_growth.c raftd/state/auth/index_growth.h \
	raftd/state/auth/reserved_writes.c raftd/state/auth/reserved_writes.h \
	raftd/state/auth/rollback_rules.c raftd/state/auth/rollback_rules.h \
	raftd/state/auth/lease_access.c raftd/state/auth/lease_access.h \
	raftd/state/auth/lease_permissions.c raftd/state/auth/lease_permissions.h \
	raftd/state/auth/shared_locks.c raftd/state/auth/shared_locks.h \
	raftd/state/auth/write_gate.c raftd/state/auth/write_gate.h \
	raftd/state/commands/auth_commands.c raftd/state/commands/auth_commands.h \
	raftd/state/commands/cluster_commands.c raftd/state/commands/cluster_commands.h \
	raftd/state/commands/command.c raftd/state/commands/command.h \
	raftd/state/commands/command_table.c raftd/state/commands/command_table.h \
	raftd/state/commands/lease_commands.c raftd/state/commands/lease_commands.h \
	raftd/state/kv/author.c raftd/state/kv/author.h \
	raftd/state/kv/kv.h \
	raftd/state/kv/kv_apply.c \
	raftd/state/kv/kv_budget.c raftd/state/kv/kv_budget.h \
	raftd/state/kv/kv_check.c \
	raftd/state/kv/kv_commit.c raftd/state/kv/kv_commit.h \
	raftd/state/kv/kv_compare.c raftd/state/kv/kv_compare.h \
	raftd/state/kv/kv_deferred.c raftd/state/kv/kv_deferred.h \
	raftd/state/kv/kv_encode.c \
	raftd/state/kv/kv_move.c raftd/state/kv/kv_move.h \
	raftd/state/kv/kv_prefetch.c raftd/state/kv/kv_prefetch.h \
	raftd/state/kv/kv_range.c raftd/state/kv/kv_range.h \
	raftd/state/kv/kv_txn.h \
	raftd/state/kv/kv_txn_read.c raftd/state/kv/kv_txn_read.h \
	raftd/state/kv/kv_writes.c raftd/state/kv/kv_writes.h \
	raftd/state/lease/chunk_table.c raftd/state/lease/chunk_table.h \
	raftd/state/lease/key_owners.c raftd/state/lease/key_owners.h \
	raftd/state/lease/lease_image.c raftd/state/lease/lease_image.h \
	raftd/state/lease/leases.c raftd/state/lease/leases.h \
	raftd/state/members/cluster_version.c \
	raftd/state/members/cluster_version.h \
	raftd/state/members/machines.c raftd/state/members/machines.h \
	raftd/state/members/members.c raftd/state/members/members.h \
	raftd/state/members/membership.c raftd/state/members/membership.h

if HAVE_CMOCKA
state_tests = test_author test_kv test_kv_prefetch test_kv_move test_kv_access test_kv_patch test_kv_range test_kv_writes test_leases \
	test_key_owners test_chunk_table test_kv_commit test_kv_budget
check_PROGRAMS += $(state_tests)
TESTS += $(state_tests)
test_author_SOURCES = tests/unit/state/test_author.c tests/unit/mvcc_fixture.c tests/unit/mvcc_fixture.h tests/unit/check.h tests/unit/temp_dir.h
test_author_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_kv_SOURCES = tests/unit/test_kv.c tests/unit/check.h
test_kv_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_kv_prefetch_SOURCES = tests/unit/state/test_kv_prefetch.c tests/unit/mvcc_fixture.c tests/unit/mvcc_fixture.h tests/unit/check.h tests/unit/temp_dir.h
test_kv_prefetch_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_kv_move_SOURCES = tests/unit/state/test_kv_move.c tests/unit/check.h tests/unit/temp_dir.h
test_kv_move_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_kv_budget_SOURCES = tests/unit/state/test_kv_budget.c tests/unit/check.h tests/unit/temp_dir.h
test_kv_budget_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_kv_commit_SOURCES = tests/unit/state/test_kv_commit.c tests/unit/check.h tests/unit/temp_dir.h
test_kv_commit_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_kv_access_SOURCES = tests/unit/state/test_kv_access.c tests/unit/check.h
test_kv_access_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_kv_patch_SOURCES = tests/unit/state/test_kv_patch.c tests/unit/check.h tests/unit/temp_dir.h
test_kv_patch_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_kv_range_SOURCES = tests/unit/test_kv_range.c tests/unit/check.h
test_kv_range_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_kv_writes_SOURCES = tests/unit/state/test_kv_writes.c tests/unit/check.h
test_kv_writes_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_leases_SOURCES = tests/unit/state/test_leases.c tests/unit/check.h
test_leases_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_key_owners_SOURCES = tests/unit/state/test_key_owners.c tests/unit/check.h
test_key_owners_LDADD = $(state_libs) $(CMOCKA_LIBS)
test_chunk_table_SOURCES = tests/unit/state/test_chunk_table.c tests/unit/check.h
test_chunk_table_LDADD = $(state_libs) $(CMOCKA_LIBS)
endif
