# SPDX-License-Identifier: Apache-2.0
# What decides, and asks nobody: its unit tests link nothing else of this room.
noinst_LIBRARIES += libfsd-pure.a libfsd.a
fsd_pure_libs = libfsd-pure.a $(proto_libs) $(net_libs)
fskeys_libs = $(fsd_pure_libs)
fsd_libs = libfsd.a $(fsd_pure_libs) $(FUSE_LIBS)
libfsd_pure_a_SOURCES = \
	fsd/access/mode_search.c fsd/access/mode_search.h \
	fsd/access/modes.c fsd/access/modes.h \
	fsd/cache/heard_changes.c fsd/cache/heard_changes.h \
	fsd/cache/kept_listings.c fsd/cache/kept_listings.h \
	fsd/cache/kept_tree.c fsd/cache/kept_tree.h \
	fsd/cache/past.c fsd/cache/past.h \
	fsd/cache/revclock.c fsd/cache/revclock.h \
	fsd/cache/settling.h \
	fsd/calls/request.c fsd/calls/request.h \
	fsd/files/attributes.c fsd/files/attributes.h \
	fsd/files/author.c fsd/files/author.h \
	fsd/files/commit.c fsd/files/commit.h \
	fsd/files/fh.c fsd/files/fh.h \
	fsd/files/ino.c fsd/files/ino.h \
	fsd/files/news.c fsd/files/news.h \
	fsd/files/one_read.h \
	fsd/files/sharing.c fsd/files/sharing.h \
	fsd/locks/line.c fsd/locks/line.h \
	fsd/locks/ranges.c fsd/locks/ranges.h \
	fsd/names/children.c fsd/names/children.h \
	fsd/names/ns.c fsd/names/ns.h \
	fsd/names/reach.c fsd/names/reach.h \
	fsd/names/view.c fsd/names/view.h \
	fsd/names/watched.c fsd/names/watched.h \
	fsd/replay/acts.c fsd/replay/acts.h \
	fsd/replay/key_index.c fsd/replay/key_index.h

libfsd_a_SOURCES = \
	fsd/activity.c fsd/activity.h \
	fsd/contact.c fsd/contact.h \
	fsd/credentials.c fsd/credentials.h \
	fsd/embedded.c fsd/embedded.h \
	fsd/fs.h \
	fsd/guard.c fsd/guard.h \
	fsd/identity.c fsd/identity.h \
	fsd/mount.c fsd/mount.h \
	fsd/mountpoint.c fsd/mountpoint.h \
	fsd/options.c \
	fsd/system_log.c fsd/system_log.h \
	fsd/rights.c fsd/rights.h \
	fsd/access/mode_history.c fsd/access/mode_history.h \
	fsd/access/view_guard.c fsd/access/view_guard.h \
	fsd/access/watch_filter.c fsd/access/watch_filter.h \
	fsd/cache/at_hand.c fsd/cache/at_hand.h \
	fsd/cache/attr_state.c fsd/cache/attr_state.h \
	fsd/cache/keep.c fsd/cache/keep.h \
	fsd/cache/keep_file.c fsd/cache/keep_file.h \
	fsd/cache/notify.c fsd/cache/notify.h \
	fsd/cache/staleness.c fsd/cache/staleness.h \
	fsd/cache/state.c fsd/cache/state.h \
	fsd/cache/tell.c fsd/cache/tell.h \
	fsd/cache/watch.c fsd/cache/watch.h \
	fsd/calls/calls.h \
	fsd/calls/closing.c fsd/calls/closing.h \
	fsd/calls/fence.c fsd/calls/fence.h \
	fsd/calls/lease_dirs.c \
	fsd/calls/lease_files.c \
	fsd/calls/lease_modes.c fsd/calls/lease_modes.h \
	fsd/calls/lease_owner.c fsd/calls/lease_owner.h \
	fsd/calls/leases.c fsd/calls/leases.h \
	fsd/calls/made.c fsd/calls/made.h \
	fsd/calls/op.c fsd/calls/op.h \
	fsd/calls/ops_attr.c \
	fsd/calls/open_dirs.c fsd/calls/open_dirs.h \
	fsd/calls/ops_dir.c \
	fsd/calls/ops_file.c \
	fsd/calls/ops_make.c \
	fsd/calls/ops_remove.c \
	fsd/calls/ops_rename.c \
	fsd/calls/ops_set.c fsd/calls/set.h \
	fsd/calls/ops_xattr.c \
	fsd/calls/ops_watch.c fsd/calls/ops_watch.h \
	fsd/calls/parked.c fsd/calls/parked.h \
	fsd/calls/process.c fsd/calls/process.h \
	fsd/calls/rename.h \
	fsd/calls/rename_dir.c \
	fsd/calls/rename_moved.c \
	fsd/calls/rename_tree.c \
	fsd/calls/revisions.c fsd/calls/revisions.h \
	fsd/calls/saved_call.c fsd/calls/saved_call.h \
	fsd/calls/health.c fsd/calls/health.h \
	fsd/calls/status.c fsd/calls/status.h \
	fsd/calls/watch_names.c \
	fsd/files/hold.c \
	fsd/files/publish.c fsd/files/publish.h \
	fsd/files/witness.c \
	fsd/locks/fcntl.c \
	fsd/locks/flock.c \
	fsd/locks/lock.c fsd/locks/lock.h fsd/locks/locks.h \
	fsd/locks/offline.c \
	fsd/locks/session.c \
	fsd/locks/unlock.c \
	fsd/names/ahead.c fsd/names/ahead.h \
	fsd/names/list.c \
	fsd/names/listed.c fsd/names/listed.h \
	fsd/names/permitted.c fsd/names/permitted.h \
	fsd/names/resolve.c fsd/names/resolve.h \
	fsd/replay/actor.c fsd/replay/actor.h \
	fsd/replay/replay.c fsd/replay/replay.h \
	fsd/replay/rescan.c fsd/replay/rescan.h

bin_PROGRAMS += fsd/raftfs
fsd_raftfs_SOURCES = fsd/main.c
fsd_raftfs_LDADD = $(fsd_libs)

if HAVE_CMOCKA

check_PROGRAMS += test_fsd_attributes test_fsd_names test_fsd_files test_fsd_kept test_fsd_locks test_fsd_news test_fsd_acts test_fsd_reach test_fsd_sharing test_fsd_store test_fsd_tables
TESTS += test_fsd_attributes test_fsd_names test_fsd_files test_fsd_kept test_fsd_locks test_fsd_news test_fsd_acts test_fsd_reach test_fsd_sharing test_fsd_store test_fsd_tables
check_PROGRAMS += test_fsd_access
TESTS += test_fsd_access
test_fsd_access_SOURCES = tests/unit/test_fsd_access.c tests/unit/check.h
test_fsd_access_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_names_SOURCES = tests/unit/test_fsd_names.c tests/unit/check.h
test_fsd_names_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_files_SOURCES = tests/unit/test_fsd_files.c tests/unit/check.h
test_fsd_files_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_kept_SOURCES = tests/unit/test_fsd_kept.c tests/unit/check.h
test_fsd_kept_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_locks_SOURCES = tests/unit/test_fsd_locks.c tests/unit/check.h
test_fsd_locks_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_news_SOURCES = tests/unit/test_fsd_news.c tests/unit/check.h
test_fsd_news_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_acts_SOURCES = tests/unit/test_fsd_acts.c tests/unit/check.h
test_fsd_acts_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
check_PROGRAMS += test_fsd_key_index
TESTS += test_fsd_key_index
test_fsd_key_index_SOURCES = tests/unit/test_fsd_key_index.c tests/unit/check.h
test_fsd_key_index_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_reach_SOURCES = tests/unit/test_fsd_reach.c tests/unit/check.h
test_fsd_reach_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_sharing_SOURCES = tests/unit/test_fsd_sharing.c tests/unit/check.h
test_fsd_sharing_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_store_SOURCES = tests/unit/test_fsd_store.c tests/unit/check.h
test_fsd_store_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_attributes_SOURCES = tests/unit/test_fsd_attributes.c tests/unit/check.h
test_fsd_attributes_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_tables_SOURCES = tests/unit/test_fsd_tables.c tests/unit/check.h
test_fsd_tables_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_fsd_health
TESTS += test_fsd_health
test_fsd_health_SOURCES = tests/unit/test_fsd_health.c tests/unit/check.h
test_fsd_health_LDADD = $(fsd_libs) $(CMOCKA_LIBS)
endif
