# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libctl.a
ctl_libs = libctl.a $(fskeys_libs) $(config_libs) $(datadir_libs)
libctl_a_SOURCES = \
	ctl/backup_file.c ctl/backup_file.h \
	ctl/check.c ctl/check.h \
	ctl/progress.c ctl/progress.h \
	ctl/changes.c ctl/changes.h \
	ctl/client.c ctl/client.h \
	ctl/confirm.c \
	ctl/difference.c ctl/difference.h \
	ctl/history.c ctl/history.h \
	ctl/keys.c ctl/keys.h \
	ctl/log.c ctl/log.h \
	ctl/pending_state.c ctl/pending_state.h \
	ctl/provisional.c ctl/provisional.h \
	ctl/publish.c ctl/publish.h \
	ctl/revert.c ctl/revert.h \
	ctl/taken_back.c ctl/taken_back.h \
	ctl/told.c ctl/told.h \
	ctl/tree.c ctl/tree.h \
	ctl/undo.c ctl/undo.h \
	ctl/restore.c ctl/restore.h \
	ctl/save.c ctl/save.h

bin_PROGRAMS += ctl/raftctl
ctl_raftctl_SOURCES = ctl/main.c
ctl_raftctl_LDADD = $(ctl_libs)

if HAVE_CMOCKA
check_PROGRAMS += test_progress
TESTS += test_progress
test_progress_SOURCES = tests/unit/test_progress.c tests/unit/check.h
test_progress_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
endif
