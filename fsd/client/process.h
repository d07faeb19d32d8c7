/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the kernel tells of processes below /proc. It asks no file system for that, so a mount may look at those who have its own files open:
 * by stat(2) it would wait for itself.
 */
#ifndef FSD_CLIENT_PROCESS_H
#define FSD_CLIENT_PROCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Descriptors that are looked at, from the lowest. What a process has inherited was there before all that it has opened. */
#define DESCRIPTORS_MAX 256u

/* The process that a thread belongs to, and its parent; false: it is gone. */
bool process_find(int32_t pid, int32_t *ret_process, int32_t *ret_parent);
/* 0: it is gone. */
int32_t process_of_thread(int32_t pid);

/*
 * The kernel says that a call of this thread was interrupted: is it to fail? Not by the end of a child or another size of the terminal, which is all
 * that false says: whoever has handlers for those expects no call on a file to fail by them.
 */
bool process_is_interrupted(int32_t pid);

/* The inode numbers of the files that it has open; how many. None of a process that may not be looked at: another user's, unless we are root. */
size_t process_list_files(int32_t process, uint64_t ret_numbers[DESCRIPTORS_MAX]);

#endif
