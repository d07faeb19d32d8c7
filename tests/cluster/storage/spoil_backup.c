/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preloaded into raftd or raftctl (test_own_backups.py). Inverts one byte of a backup: the one at offset $SPOIL_WRITE when it is
 * written, as a bad disk would, or the one at $SPOIL_DIGEST before the SHA-256 is computed, as a bug would.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MAGIC "RFTBACK1"
#define NEXT(function) ((__typeof__(&(function)))dlsym(RTLD_NEXT, #function))

int EVP_DigestUpdate(void *context, const void *data, size_t len);

/* Returns the inverted byte, or NULL. */
static uint8_t *spoil(const char *variable, const void *data, size_t len)
{
    const char *text = len >= strlen(MAGIC) && memcmp(data, MAGIC, strlen(MAGIC)) == 0 ? getenv(variable) : NULL;
    size_t offset = text ? strtoul(text, NULL, 10) : len;
    uint8_t *byte = offset < len ? (uint8_t *)(uintptr_t)data + offset : NULL;

    if (byte)
        *byte ^= 0xff;
    return byte;
}

ssize_t write(int fd, const void *data, size_t len)
{
    uint8_t *byte = spoil("SPOIL_WRITE", data, len);
    ssize_t written = NEXT(write)(fd, data, len);

    if (byte)
        *byte ^= 0xff; /* the program's own copy stays intact */
    return written;
}

int EVP_DigestUpdate(void *context, const void *data, size_t len)
{
    spoil("SPOIL_DIGEST", data, len);
    return NEXT(EVP_DigestUpdate)(context, data, len);
}
