# SPDX-License-Identifier: Apache-2.0
# The mount's simulator, which the stage mount_simulator runs. seams.c has the functions that the linker substitutes.
EXTRA_PROGRAMS += test_mountsim
CLEANFILES += test_mountsim
test_mountsim_SOURCES = $(fuzz_member) tests/generator/inline_workers.c \
	tests/mountsim/appends.c tests/mountsim/appends.h \
	tests/mountsim/caches.c tests/mountsim/caches.h \
	tests/mountsim/contents.h \
	tests/mountsim/device.c tests/mountsim/device.h \
	tests/mountsim/errors.c tests/mountsim/errors.h \
	tests/mountsim/etcd_requests.c tests/mountsim/etcd_requests.h \
	tests/mountsim/exceptions.c tests/mountsim/exceptions.h \
	tests/mountsim/faults.c tests/mountsim/faults.h \
	tests/mountsim/file_calls.c tests/mountsim/name_calls.c tests/mountsim/syscalls.h \
	tests/mountsim/history.c tests/mountsim/history.h \
	tests/mountsim/journal.c tests/mountsim/journal.h \
	tests/mountsim/link.c tests/mountsim/link.h \
	tests/mountsim/others.c tests/mountsim/others.h \
	tests/mountsim/programs.c tests/mountsim/programs.h \
	tests/mountsim/rules.c tests/mountsim/rules.h \
	tests/mountsim/run.c tests/mountsim/run.h \
	tests/mountsim/seams.c \
	tests/mountsim/server.c tests/mountsim/server.h \
	tests/mountsim/store.c tests/mountsim/store.h \
	tests/mountsim/task.c tests/mountsim/task.h \
	tests/mountsim/test_mountsim.c \
	tests/mountsim/times.c tests/mountsim/times.h \
	tests/mountsim/walk.c tests/mountsim/walk.h \
	tests/mountsim/world.c tests/mountsim/world.h
test_mountsim_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=clock_monotonic_ns,--wrap=clock_wall_ns,--wrap=rng_seed_from_system,--wrap=log_write \
	-Wl,--wrap=socket_connect_start,--wrap=loop_run,--wrap=loop_run_once,--wrap=uname,--wrap=send,--wrap=writev \
	-Wl,--wrap=fuse_module_load,--wrap=fuse_req_getgroups,--wrap=fuse_session_mount,--wrap=notify_kernel_end \
	-Wl,--wrap=pthread_cond_signal,--wrap=pthread_cond_wait,--wrap=pthread_create,--wrap=pthread_join
test_mountsim_LDADD = $(fsd_libs) $(raftd_libs)
