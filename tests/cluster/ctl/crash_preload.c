/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preloaded into raftd (test_salvage.py). Crashes it when it logs a line that contains one of the words below. raftd logs an admin request
 * while it applies the entry, so a role with such a name crashes every member. raftctl logs nothing, so it crashes where it checks
 * the name of a role for a NUL.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FATAL_ROLE "crash-in-raftctl"
#define NEXT(function) ((__typeof__(&(function)))dlsym(RTLD_NEXT, #function))

static bool contains(const void *data, size_t len, const char *word)
{
    return memmem(data, len, word, strlen(word)) != NULL;
}

static void overflow_stack(void)
{
    for (;;)
        *(volatile char *)__builtin_alloca(1024) = 0;
}

ssize_t write(int fd, const void *data, size_t len)
{
    if (fd == STDERR_FILENO && contains(data, len, "crash-by-abort"))
        abort();
    if (fd == STDERR_FILENO && contains(data, len, "crash-by-overflow"))
        overflow_stack();
    return NEXT(write)(fd, data, len);
}

void *memchr(const void *data, int byte, size_t len)
{
    if (!byte && len == strlen(FATAL_ROLE) && contains(data, len, FATAL_ROLE))
        abort();
    for (const unsigned char *p = data; len; p++, len--)
        if (*p == (unsigned char)byte)
            return (void *)p;
    return NULL;
}
