# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libmvcc.a
mvcc_libs = libmvcc.a $(common_libs) $(TDB_LIBS)
mvcc_layers = record index segment store gc watch
libmvcc_a_SOURCES = \
	mvcc/counters.h \
	mvcc/record/delta.c mvcc/record/delta.h \
	mvcc/record/memtable.c mvcc/record/memtable.h \
	mvcc/record/record.c mvcc/record/record.h \
	mvcc/record/spill_file.c mvcc/record/spill_file.h \
	mvcc/index/btree.h \
	mvcc/index/delta_chains.c mvcc/index/delta_chains.h \
	mvcc/index/history_size.c mvcc/index/history_size.h \
	mvcc/index/index.c mvcc/index/index.h \
	mvcc/index/key_pool.c mvcc/index/key_pool.h \
	mvcc/index/lookup.c \
	mvcc/index/scan.c \
	mvcc/index/version_list.c mvcc/index/version_list.h \
	mvcc/segment/block.c mvcc/segment/block.h \
	mvcc/segment/dbfile.c mvcc/segment/dbfile.h \
	mvcc/segment/dead_set.c mvcc/segment/dead_set.h \
	mvcc/segment/directory.c \
	mvcc/segment/inspect.c mvcc/segment/inspect.h \
	mvcc/segment/key_file.c mvcc/segment/key_file.h \
	mvcc/segment/layout.h \
	mvcc/segment/read_packed.c \
	mvcc/segment/read_unpacked.c \
	mvcc/segment/segment.h \
	mvcc/segment/segment_set.c mvcc/segment/segment_set.h \
	mvcc/segment/segment_tdb.c \
	mvcc/segment/state_file.c mvcc/segment/state_file.h \
	mvcc/segment/writer.c \
	mvcc/store/hash.c \
	mvcc/store/internal.h \
	mvcc/store/lookahead.c mvcc/store/lookahead.h \
	mvcc/store/prefetch.c mvcc/store/prefetch.h \
	mvcc/store/read.c \
	mvcc/store/scrub.c mvcc/store/scrub.h \
	mvcc/store/staged_write.c \
	mvcc/store/store.c \
	mvcc/store/write.c \
	mvcc/store/write_delta.c \
	mvcc/gc/compact.c \
	mvcc/gc/estimate.c \
	mvcc/gc/gc.h \
	mvcc/gc/rewrite.c \
	mvcc/watch/catch_up.c \
	mvcc/watch/hub.h \
	mvcc/watch/span_index.c mvcc/watch/span_index.h \
	mvcc/watch/watch.c mvcc/watch/watch.h \
	mvcc/mvcc.h \
	mvcc/open.c \
	mvcc/seal.c \
	mvcc/store_dir.c mvcc/store_dir.h \
	mvcc/transfer.c mvcc/transfer.h

EXTRA_DIST += tests/released/make-samples tests/released/segments.tar.gz

if HAVE_CMOCKA
mvcc_fixture_sources = tests/unit/mvcc_fixture.c tests/unit/mvcc_fixture.h tests/unit/mvcc_model.c tests/unit/mvcc_model.h \
	tests/unit/check.h
mvcc_sample_sources = tests/unit/mvcc_samples.c tests/unit/mvcc_samples.h tests/unit/old_segments.h $(mvcc_fixture_sources)
check_PROGRAMS += test_mvcc test_mvcc_damage
TESTS += test_mvcc test_mvcc_damage
test_mvcc_SOURCES = tests/unit/test_mvcc.c $(mvcc_sample_sources)
test_mvcc_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)
test_mvcc_damage_SOURCES = tests/unit/test_mvcc_damage.c $(mvcc_sample_sources)
test_mvcc_damage_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_segment_files
TESTS += test_segment_files
test_segment_files_SOURCES = tests/unit/mvcc/test_segment_files.c $(mvcc_fixture_sources)
test_segment_files_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_old_segments
TESTS += test_old_segments
test_old_segments_SOURCES = tests/unit/mvcc/test_old_segments.c $(mvcc_sample_sources)
test_old_segments_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_prefetch
TESTS += test_prefetch
test_prefetch_SOURCES = tests/unit/mvcc/test_prefetch.c $(mvcc_fixture_sources)
test_prefetch_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_catch_up
TESTS += test_catch_up
test_catch_up_SOURCES = tests/unit/mvcc/test_catch_up.c $(mvcc_fixture_sources)
test_catch_up_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_lookahead
TESTS += test_lookahead
test_lookahead_SOURCES = tests/unit/mvcc/test_lookahead.c $(mvcc_fixture_sources)
test_lookahead_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_index
TESTS += test_index
test_index_SOURCES = tests/unit/mvcc/test_index.c tests/unit/check.h
test_index_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_version_list
TESTS += test_version_list
test_version_list_SOURCES = tests/unit/mvcc/test_version_list.c tests/unit/check.h
test_version_list_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_span_index
TESTS += test_span_index
test_span_index_SOURCES = tests/unit/mvcc/test_span_index.c tests/unit/check.h
test_span_index_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_compact
TESTS += test_compact
test_compact_SOURCES = tests/unit/mvcc/test_compact.c $(mvcc_sample_sources)
test_compact_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_deleted_keys
TESTS += test_deleted_keys
test_deleted_keys_SOURCES = tests/unit/mvcc/test_deleted_keys.c $(mvcc_fixture_sources)
test_deleted_keys_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_history_size
TESTS += test_history_size
test_history_size_SOURCES = tests/unit/mvcc/test_history_size.c $(mvcc_fixture_sources)
test_history_size_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_dead_damage
TESTS += test_dead_damage
test_dead_damage_SOURCES = tests/unit/mvcc/test_dead_damage.c $(mvcc_fixture_sources)
test_dead_damage_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_spill
TESTS += test_spill
test_spill_SOURCES = tests/unit/mvcc/test_spill.c tests/unit/check.h tests/unit/temp_dir.h
test_spill_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_packed
TESTS += test_packed
test_packed_SOURCES = tests/unit/mvcc/test_packed.c tests/unit/check.h
test_packed_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_deltas
TESTS += test_deltas
test_deltas_SOURCES = tests/unit/mvcc/test_deltas.c $(mvcc_sample_sources)
test_deltas_LDADD = $(mvcc_libs) $(CMOCKA_LIBS)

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
