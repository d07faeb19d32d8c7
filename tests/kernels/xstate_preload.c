/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets User-Mode Linux before 6.13 run on processors with AMX. It restores a fixed number of bytes of a process's vector registers, and
 * the host rejects a buffer that is shorter than its own. The host accepts a longer one, so this library pads it.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>

#define XSTATE_BYTES_MAX 65536

long ptrace(int request, int pid, void *address, void *data);

long ptrace(int request, int pid, void *address, void *data)
{
    static long (*next)(int, ...);
    static char padded[XSTATE_BYTES_MAX];
    const struct iovec *registers = data;

    if (!next)
        next = (long (*)(int, ...))dlsym(RTLD_NEXT, "ptrace");
    if (request != PTRACE_SETREGSET || (unsigned long)address != NT_X86_XSTATE)
        return next(request, pid, address, data);
    memcpy(padded, registers->iov_base, registers->iov_len);
    return next(request, pid, address, &(struct iovec){padded, sizeof padded});
}
