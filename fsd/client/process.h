/* SPDX-License-Identifier: Apache-2.0 */
/* Inspects processes through /proc. This calls no file system, whereas stat(2) on one of the mount's own files would deadlock. */
#ifndef FSD_CLIENT_PROCESS_H
#define FSD_CLIENT_PROCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Only the lowest descriptors are examined. Inherited ones precede those that a process opens itself. */
#define DESCRIPTORS_MAX 256u

/* Finds the process of a thread, and its parent. Returns false if it has exited. */
bool process_find(int32_t pid, int32_t *ret_process, int32_t *ret_parent);
/* Returns the process of a thread, or 0 if it has exited. */
int32_t process_of_thread(int32_t pid);
/* Returns the process group of a thread, or 0 if it has exited. */
int32_t process_group(int32_t pid);

struct process_name {
    char text[16];
};
/* Returns the command name of a process (comm in proc(5)), which is empty if it has exited. */
struct process_name process_name(int32_t process);

/*
 * Returns whether a FUSE interrupt for this thread should fail its call. Returns false if only SIGCHLD, SIGCONT, SIGURG or SIGWINCH is
 * pending: programs that handle those do not expect EINTR from file operations.
 */
bool process_is_interrupted(int32_t pid);

/* Returns how long a thread has existed, to a clock tick, or 0 if it has exited. */
int64_t process_age_ns(int32_t pid);

/* Returns whether a thread has a capability (CAP_*) over the files of `owner`, who must be mapped in the thread's user namespace. */
bool process_has_capability(int32_t pid, unsigned capability, uint32_t owner);

/* Lists the inode numbers of a process's open files, and returns their count. Only root can inspect other users' processes. */
size_t process_list_files(int32_t process, uint64_t ret_numbers[DESCRIPTORS_MAX]);

#endif
