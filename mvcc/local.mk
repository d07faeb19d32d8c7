# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libmvcc.a
mvcc_libs = libmvcc.a $(common_libs) $(TDB_LIBS)
libmvcc_a_SOURCES = \
	mvcc/chains.c mvcc/chains.h \
	mvcc/compact.c \
	mvcc/dead.c mvcc/dead.h \
	mvcc/fetch.c mvcc/fetch.h \
	mvcc/fill.c mvcc/fill.h \
	mvcc/hash.c \
	mvcc/history.c mvcc/history.h \
	mvcc/index.c mvcc/index_find.c mvcc/index.h mvcc/index_nodes.h mvcc/index_pool.c mvcc/index_pool.h \
	mvcc/inspect.c mvcc/inspect.h \
	mvcc/internal.h \
	mvcc/memtable.c mvcc/memtable.h \
	mvcc/mvcc.h \
	mvcc/open.c \
	mvcc/packed.c mvcc/packed.h \
	mvcc/patched.c mvcc/patched.h mvcc/patching.c \
	mvcc/pieces.c mvcc/pieces.h \
	mvcc/read.c \
	mvcc/record.c mvcc/record.h \
	mvcc/rewrite.c mvcc/rewrite.h \
	mvcc/seal.c \
	mvcc/segment.h mvcc/segment_files.c mvcc/segment_packed.c mvcc/segment_parts.h mvcc/segment_single.c mvcc/segment_tdb.c mvcc/segment_writer.c \
	mvcc/side.c mvcc/side.h \
	mvcc/spans.c mvcc/spans.h \
	mvcc/stage.c \
	mvcc/store.c \
	mvcc/store_dir.c mvcc/store_dir.h \
	mvcc/transfer.c mvcc/transfer.h \
	mvcc/watch.c mvcc/watch.h mvcc/watch_catch_up.c mvcc/watch_hub.h \
	mvcc/weigh.c \
	mvcc/write.c

if HAVE_CMOCKA
mvcc_fixture_sources = tests/unit/mvcc_fixture.c tests/unit/mvcc_fixture.h tests/unit/mvcc_model.c tests/unit/mvcc_model.h \
	tests/unit/check.h
check_PROGRAMS += test_mvcc test_mvcc_damage
TESTS += test_mvcc test_mvcc_damage
test_mvcc_SOURCES = tests/unit/test_mvcc.c $(mvcc_fixture_sources)
test_mvcc_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)
test_mvcc_damage_SOURCES = tests/unit/test_mvcc_damage.c $(mvcc_fixture_sources)
test_mvcc_damage_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_fetch
TESTS += test_fetch
test_fetch_SOURCES = tests/unit/test_fetch.c $(mvcc_fixture_sources)
test_fetch_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_catch_up
TESTS += test_catch_up
test_catch_up_SOURCES = tests/unit/test_catch_up.c $(mvcc_fixture_sources)
test_catch_up_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_fill
TESTS += test_fill
test_fill_SOURCES = tests/unit/test_fill.c tests/unit/check.h
test_fill_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_index
TESTS += test_index
test_index_SOURCES = tests/unit/test_index.c tests/unit/check.h
test_index_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_history
TESTS += test_history
test_history_SOURCES = tests/unit/test_history.c tests/unit/check.h
test_history_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_spans
TESTS += test_spans
test_spans_SOURCES = tests/unit/test_spans.c tests/unit/check.h
test_spans_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_compact
TESTS += test_compact
test_compact_SOURCES = tests/unit/test_compact.c $(mvcc_fixture_sources)
test_compact_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_packed
TESTS += test_packed
test_packed_SOURCES = tests/unit/test_packed.c tests/unit/check.h
test_packed_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_patched
TESTS += test_patched
test_patched_SOURCES = tests/unit/test_patched.c $(mvcc_fixture_sources)
test_patched_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_mvcc_transfer
TESTS += test_mvcc_transfer
test_mvcc_transfer_SOURCES = tests/unit/test_mvcc_transfer.c tests/unit/check.h
test_mvcc_transfer_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_syncs
TESTS += test_syncs
test_syncs_SOURCES = tests/unit/test_syncs.c tests/unit/check.h tests/unit/unsynced.c tests/unit/unsynced.h
test_syncs_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_store_dir
TESTS += test_store_dir
test_store_dir_SOURCES = tests/unit/test_store_dir.c tests/unit/check.h
test_store_dir_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)
endif
