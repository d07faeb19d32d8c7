/* SPDX-License-Identifier: Apache-2.0 */
/* DNS SRV records (RFC 2782), through the C library's resolver. */
#ifndef NET_SOCKET_SRV_H
#define NET_SOCKET_SRV_H

#include <stdint.h>

#include "common/error.h"
#include "common/slice.h"

#define SRV_RECORDS_MAX 64

struct srv_record {
    char host[256]; /* only letters, digits, '-', '_' and '.'; no dot at the end */
    uint16_t port;
};

struct srv_records {
    struct srv_record list[SRV_RECORDS_MAX];
    unsigned count;
};

/*
 * Looks up a name such as _etcd-server._tcp.example.com. A name that does not exist has no records. Any other failure is an error, so
 * the list is never partial. Blocks, for seconds if no name server responds. *ret_records is undefined after an error.
 */
enum status srv_look_up(const char *name, struct srv_records *ret_records, struct error *ret_error) MUST_CHECK;
/* Extracts the records from a DNS response. Pure. */
enum status srv_parse(struct slice response, struct srv_records *ret_records, struct error *ret_error) MUST_CHECK;

#endif
