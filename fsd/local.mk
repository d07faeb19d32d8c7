# SPDX-License-Identifier: Apache-2.0
# libfsd-pure.a holds the files that do no I/O, so that their unit tests need no libfuse.
fsd_layers = inode client cache offline access tree locks inotify views fuse
noinst_LIBRARIES += libfsd-pure.a libfsd.a
fsd_pure_libs = libfsd-pure.a $(fskeys_libs)
fsd_libs = libfsd.a $(fsd_pure_libs) $(FUSE_LIBS)
libfsd_pure_a_SOURCES = \
	fsd/inode/absent_names.c fsd/inode/absent_names.h \
	fsd/inode/commit.c fsd/inode/commit.h \
	fsd/inode/dir_identity.c fsd/inode/dir_identity.h \
	fsd/inode/estale.c fsd/inode/estale.h \
	fsd/inode/fh.c fsd/inode/fh.h \
	fsd/inode/failure_reason.h \
	fsd/inode/file.c fsd/inode/file.h \
	fsd/inode/heard_changes.c fsd/inode/heard_changes.h \
	fsd/inode/held_write.h \
	fsd/inode/ino.c fsd/inode/ino.h \
	fsd/inode/ino_check.c fsd/inode/ino_check.h \
	fsd/inode/listing.c fsd/inode/listing.h \
	fsd/inode/listing_cache.c fsd/inode/listing_cache.h \
	fsd/inode/name_lock.c fsd/inode/name_lock.h \
	fsd/inode/page_pin.h \
	fsd/inode/page_reads.c fsd/inode/page_reads.h \
	fsd/inode/read_reuse.h \
	fsd/inode/renumbering.c fsd/inode/renumbering.h \
	fsd/inode/sharing.c fsd/inode/sharing.h \
	fsd/client/key_permissions.c fsd/client/key_permissions.h \
	fsd/client/recent_revisions.c fsd/client/recent_revisions.h \
	fsd/client/restore_check.c fsd/client/restore_check.h \
	fsd/client/revclock.c fsd/client/revclock.h \
	fsd/client/watch_progress.h \
	fsd/offline/offline_tree.c fsd/offline/offline_tree.h \
	fsd/offline/shown_names.c fsd/offline/shown_names.h \
	fsd/access/mode_search.c fsd/access/mode_search.h \
	fsd/access/modes.c fsd/access/modes.h \
	fsd/inotify/actions.c fsd/inotify/actions.h \
	fsd/inotify/key_index.c fsd/inotify/key_index.h \
	fsd/views/watch_buffer.c fsd/views/watch_buffer.h \
	fsd/views/watch_path.c fsd/views/watch_path.h

libfsd_a_SOURCES = \
	fsd/fs.h \
	fsd/view_ops.h \
	fsd/inode/notify.c fsd/inode/notify.h \
	fsd/inode/tell.c fsd/inode/tell.h \
	fsd/client/blocked_calls.c fsd/client/blocked_calls.h \
	fsd/client/catch_up.c fsd/client/catch_up.h \
	fsd/client/conflict.c fsd/client/conflict.h \
	fsd/client/credentials.c fsd/client/credentials.h \
	fsd/client/dir_guard.c fsd/client/dir_guard.h \
	fsd/client/failures.c fsd/client/failures.h \
	fsd/client/fence.c fsd/client/fence.h \
	fsd/client/history.c fsd/client/history.h \
	fsd/client/identity.c fsd/client/identity.h \
	fsd/client/kernel_queue.c fsd/client/kernel_queue.h \
	fsd/client/file_ids.c fsd/client/file_ids.h \
	fsd/client/large_values.c fsd/client/large_values.h \
	fsd/client/local_holder.c fsd/client/local_holder.h \
	fsd/client/op.c fsd/client/op.h \
	fsd/client/op_response.c \
	fsd/client/op_rpc.c \
	fsd/client/permitted.c fsd/client/permitted.h \
	fsd/client/process.c fsd/client/process.h \
	fsd/client/roles.c fsd/client/roles.h \
	fsd/client/store.c fsd/client/store.h \
	fsd/client/subscriber.h \
	fsd/client/value_batches.c fsd/client/value_batches.h \
	fsd/client/watch.c fsd/client/watch.h \
	fsd/cache/attr_state.c fsd/cache/attr_state.h \
	fsd/cache/cached_name.c fsd/cache/cached_name.h fsd/cache/cached_value.c fsd/cache/cached_value.h \
	fsd/cache/events.c \
	fsd/cache/listed_inodes.c fsd/cache/listed_inodes.h \
	fsd/cache/names.c fsd/cache/names.h \
	fsd/cache/open_files.c fsd/cache/open_files.h \
	fsd/cache/readahead.c fsd/cache/readahead.h \
	fsd/cache/revisions.c \
	fsd/cache/state.c fsd/cache/state.h \
	fsd/cache/growth.c fsd/cache/growth.h \
	fsd/cache/torn.c fsd/cache/torn.h \
	fsd/offline/offline_cache.c fsd/offline/offline_cache.h \
	fsd/offline/offline_download.c fsd/offline/offline_download.h \
	fsd/offline/offline_file.c fsd/offline/offline_file.h \
	fsd/offline/offline_reads.c fsd/offline/offline_reads.h \
	fsd/offline/offline_writes.c fsd/offline/offline_writes.h \
	fsd/offline/staleness.c fsd/offline/staleness.h \
	fsd/access/caller.c fsd/access/caller.h \
	fsd/access/mode_history.c fsd/access/mode_history.h \
	fsd/access/path_checks.c fsd/access/path_checks.h \
	fsd/tree/child_keys.c fsd/tree/child_keys.h \
	fsd/tree/closing.c fsd/tree/closing.h \
	fsd/tree/commit_timer.c \
	fsd/tree/commit_txn.c fsd/tree/commit_txn.h \
	fsd/tree/emptying.c fsd/tree/emptying.h \
	fsd/tree/inheritance.c fsd/tree/inheritance.h \
	fsd/tree/known_name.c fsd/tree/known_name.h \
	fsd/tree/late_open.c fsd/tree/late_open.h \
	fsd/tree/outdated_inode.c fsd/tree/outdated_inode.h \
	fsd/tree/overtaken_name.c fsd/tree/overtaken_name.h \
	fsd/tree/sticky.c fsd/tree/sticky.h \
	fsd/tree/won_name.c fsd/tree/won_name.h \
	fsd/tree/list.c \
	fsd/tree/list_ahead.c \
	fsd/tree/list_ahead.h \
	fsd/tree/ops_attr.c \
	fsd/tree/ops_create.c \
	fsd/tree/ops_dir.c \
	fsd/tree/ops_file.c \
	fsd/tree/ops_handle.c \
	fsd/tree/ops_remove.c \
	fsd/tree/ops_rename.c \
	fsd/tree/ops_setattr.c \
	fsd/tree/ops_xattr.c \
	fsd/tree/page_cache.c fsd/tree/page_cache.h \
	fsd/tree/watched_file.c fsd/tree/watched_file.h \
	fsd/tree/parent_marker.c \
	fsd/tree/rename.h \
	fsd/tree/rename_check.c \
	fsd/tree/rename_inodes.c \
	fsd/tree/rename_offline.c \
	fsd/tree/rename_tree.c \
	fsd/tree/rename_txn.c \
	fsd/tree/resolve.c fsd/tree/resolve.h \
	fsd/tree/setattr.h \
	fsd/tree/sized_reply.c fsd/tree/sized_reply.h \
	fsd/tree/staging.c fsd/tree/staging.h \
	fsd/tree/tree.c fsd/tree/tree.h \
	fsd/locks/backlog.c \
	fsd/locks/fcntl.c \
	fsd/locks/flock.c \
	fsd/locks/lock.c fsd/locks/lock.h \
	fsd/locks/locks.h \
	fsd/locks/offline.c \
	fsd/locks/session.c \
	fsd/locks/sweep.c \
	fsd/locks/unlock.c \
	fsd/locks/verify.c \
	fsd/inotify/replaced_dirs.c fsd/inotify/replaced_dirs.h \
	fsd/inotify/replay.c fsd/inotify/replay.h \
	fsd/inotify/replay_calls.c fsd/inotify/replay_queue.h \
	fsd/inotify/replay_check.c fsd/inotify/replay_check.h \
	fsd/inotify/replay_plan.c fsd/inotify/replay_plan.h \
	fsd/inotify/replay_thread.c fsd/inotify/replay_thread.h \
	fsd/inotify/rescan.c fsd/inotify/rescan.h \
	fsd/views/forget.c fsd/views/forget.h \
	fsd/views/kernel_name.c fsd/views/kernel_name.h \
	fsd/views/lease_dirs.c \
	fsd/views/lease_files.c \
	fsd/views/lease_modes.c fsd/views/lease_modes.h \
	fsd/views/lease_owner.c fsd/views/lease_owner.h \
	fsd/views/leases.c fsd/views/leases.h \
	fsd/views/revisions.c \
	fsd/views/status.c \
	fsd/views/status_health.c fsd/views/status_health.h \
	fsd/views/status_metrics.c fsd/views/status_metrics.h \
	fsd/views/status_warnings.c fsd/views/status_warnings.h \
	fsd/views/virtual_dir.c fsd/views/virtual_dir.h \
	fsd/views/watch_filter.c fsd/views/watch_filter.h \
	fsd/views/watch_lookup.c \
	fsd/views/watch_reader.c fsd/views/watch_reader.h \
	fsd/fuse/dispatch.c fsd/fuse/dispatch.h \
	fsd/fuse/handshake.c fsd/fuse/handshake.h \
	fsd/fuse/read_only.c fsd/fuse/read_only.h \
	fsd/fuse/saved_call.h \
	fsd/fuse/view_guard.c fsd/fuse/view_guard.h \
	fsd/contact.c fsd/contact.h \
	fsd/backup_store.c fsd/backup_store.h \
	fsd/embedded.c fsd/embedded.h \
	fsd/guard.c fsd/guard.h \
	fsd/mount_unit.c fsd/mount_unit.h \
	fsd/mount.c fsd/mount.h \
	fsd/mountpoint.c fsd/mountpoint.h \
	fsd/options.c \
	fsd/remount.c fsd/remount.h \
	fsd/system_log.c fsd/system_log.h

bin_PROGRAMS += fsd/raftfs
fsd_raftfs_SOURCES = fsd/main.c
fsd_raftfs_LDADD = $(fsd_libs)

if HAVE_CMOCKA

check_PROGRAMS += test_fsd_attributes test_fsd_names test_fsd_files test_fsd_offline_tree test_fsd_locks test_fsd_watch_buffer test_fsd_actions test_fsd_key_permissions test_fsd_sharing test_fsd_store test_fsd_tables
TESTS += test_fsd_attributes test_fsd_names test_fsd_files test_fsd_offline_tree test_fsd_locks test_fsd_watch_buffer test_fsd_actions test_fsd_key_permissions test_fsd_sharing test_fsd_store test_fsd_tables
check_PROGRAMS += test_fsd_access
TESTS += test_fsd_access
test_fsd_access_SOURCES = tests/unit/fsd/test_fsd_access.c tests/unit/check.h
test_fsd_access_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_names_SOURCES = tests/unit/test_fsd_names.c tests/unit/check.h
test_fsd_names_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_files_SOURCES = tests/unit/test_fsd_files.c tests/unit/check.h
test_fsd_files_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_offline_tree_SOURCES = tests/unit/fsd/test_fsd_offline_tree.c tests/unit/check.h
test_fsd_offline_tree_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_locks_SOURCES = tests/unit/fsd/test_fsd_locks.c tests/unit/check.h
test_fsd_locks_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_watch_buffer_SOURCES = tests/unit/fsd/test_fsd_watch_buffer.c tests/unit/check.h
test_fsd_watch_buffer_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_actions_SOURCES = tests/unit/fsd/test_fsd_actions.c tests/unit/check.h
test_fsd_actions_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
check_PROGRAMS += test_fsd_key_index
TESTS += test_fsd_key_index
test_fsd_key_index_SOURCES = tests/unit/fsd/test_fsd_key_index.c tests/unit/check.h
test_fsd_key_index_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_key_permissions_SOURCES = tests/unit/fsd/test_fsd_key_permissions.c tests/unit/check.h
test_fsd_key_permissions_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_sharing_SOURCES = tests/unit/fsd/test_fsd_sharing.c tests/unit/check.h
test_fsd_sharing_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_store_SOURCES = tests/unit/fsd/test_fsd_store.c tests/unit/check.h
test_fsd_store_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_attributes_SOURCES = tests/unit/fsd/test_fsd_attributes.c tests/unit/check.h
test_fsd_attributes_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)
test_fsd_tables_SOURCES = tests/unit/test_fsd_tables.c tests/unit/check.h
test_fsd_tables_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_fsd_shown_names
TESTS += test_fsd_shown_names
test_fsd_shown_names_SOURCES = tests/unit/fsd/test_fsd_shown_names.c tests/unit/check.h
test_fsd_shown_names_LDADD = $(fsd_pure_libs) $(CMOCKA_LIBS)

check_PROGRAMS += test_fsd_health
TESTS += test_fsd_health
test_fsd_health_SOURCES = tests/unit/fsd/test_fsd_health.c tests/unit/check.h
test_fsd_health_LDADD = $(fsd_libs) $(CMOCKA_LIBS)
endif
