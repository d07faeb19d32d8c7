/* SPDX-License-Identifier: Apache-2.0 */
/* Stands in for nss-mdns: a.local has an address only for a process that can open a Unix socket. */
#define _GNU_SOURCE 1
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **ret_found)
{
    __typeof__(getaddrinfo) *next = (__typeof__(getaddrinfo) *)dlsym(RTLD_NEXT, "getaddrinfo");
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);

    if (fd >= 0)
        close(fd);
    else
        fputs("no Unix sockets\n", stderr);
    if (!name || strcmp(name, "a.local") != 0 || hints->ai_flags & AI_NUMERICHOST)
        return next(name, service, hints, ret_found);
    return fd < 0 ? EAI_NONAME : next("10.0.0.1", service, hints, ret_found);
}
