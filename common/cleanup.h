/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scoped cleanup, so that a function can return at its first failure:
 *
 *     CLEANUP(buf_fini) struct buf text = {0};
 *
 *     RETURN_IF_ERROR(read_file(path, &text, ret_error));
 *     return parse(buf_slice(&text), ret_plan, ret_error);
 *
 * Initialize such a variable where it is declared, with a value that its cleanup accepts. Hand its contents on with TAKE. Cleanups run
 * after the return value is computed, in the reverse order of the declarations, and not at exit().
 */
#ifndef COMMON_CLEANUP_H
#define COMMON_CLEANUP_H

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/status.h"

/* Calls `function` with the address of each variable of the declaration, when their scope ends. */
#define CLEANUP(function) __attribute__((cleanup(function)))

#define RETURN_IF_ERROR(expression)                                                                                                        \
    do {                                                                                                                                   \
        enum status returned_status = (expression);                                                                                        \
        if (returned_status != ST_OK)                                                                                                      \
            return returned_status;                                                                                                        \
    } while (0)

/* Yields the value of a struct or pointer variable, and zeroes the variable. For a descriptor, use fd_take. */
#define TAKE(variable)                                                                                                                     \
    __extension__({                                                                                                                        \
        __typeof__(variable) taken_value = (variable);                                                                                     \
        (variable) = (__typeof__(variable)){0};                                                                                            \
        taken_value;                                                                                                                       \
    })

/* Defines FUNCTION_cleanup, the cleanup of a pointer that `function` frees. The pointer may be NULL. */
#define DEFINE_POINTER_CLEANUP(type, function)                                                                                             \
    static inline void function##_cleanup(__typeof__(type) *pointer)                                                                       \
    {                                                                                                                                      \
        if (*pointer)                                                                                                                      \
            function(*pointer);                                                                                                            \
    }

/* The cleanup of any pointer from malloc or mem.h. */
static inline void free_cleanup(void *pointer)
{
    void *memory;

    memcpy(&memory, pointer, sizeof(memory)); /* a cast to void ** would break the aliasing rules */
    free(memory);
}

/* The cleanup of a descriptor, which may be negative. It preserves errno and ignores errors, so it does not replace a checked close. */
static inline void close_cleanup(const int *fd)
{
    int saved_errno = errno;

    if (*fd >= 0)
        close(*fd);
    errno = saved_errno;
}

static inline int fd_take(int *fd)
{
    int taken = *fd;

    *fd = -1;
    return taken;
}

#endif
