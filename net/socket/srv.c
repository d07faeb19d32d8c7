/* SPDX-License-Identifier: Apache-2.0 */
#include "net/socket/srv.h"

#include <arpa/nameser.h>
#include <netdb.h>
#include <resolv.h>
#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/mem.h"

#define PORT_OFFSET 4 /* after the priority and the weight */
#define TARGET_OFFSET 6
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

static enum status reject_malformed(struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT, "the DNS response is malformed or truncated");
}

static enum status add_record(const ns_msg *message, const ns_rr *rr, struct srv_records *records, struct error *ret_error)
{
    const unsigned char *data = ns_rr_rdata(*rr);
    struct srv_record record = {0};

    if (ns_rr_rdlen(*rr) <= TARGET_OFFSET || dn_expand(ns_msg_base(*message), ns_msg_end(*message), data + TARGET_OFFSET, record.host,
                                                       sizeof record.host) != ns_rr_rdlen(*rr) - TARGET_OFFSET)
        return reject_malformed(ret_error);
    if (!*record.host) /* the target "." says that the service does not exist */
        return ST_OK;
    record.port = (uint16_t)ns_get16(data + PORT_OFFSET);
    if (record.host[strspn(record.host, HOST_CHARACTERS)] || !record.port)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the target %s:%u is not a valid host and port", record.host, record.port);
    if (records->count == SRV_RECORDS_MAX)
        return error_set(ret_error, ST_LIMIT, "too many SRV records; the maximum is %d", SRV_RECORDS_MAX);
    records->list[records->count++] = record;
    return ST_OK;
}

enum status srv_parse(struct slice response, struct srv_records *ret_records, struct error *ret_error)
{
    ns_msg message;

    ret_records->count = 0;
    if (response.len < NS_HFIXEDSZ || response.len > NS_MAXMSG || ns_initparse(response.data, (int)response.len, &message) < 0 ||
        ns_msg_getflag(message, ns_f_tc))
        return reject_malformed(ret_error);
    for (int i = 0; i < ns_msg_count(message, ns_s_an); i++) {
        ns_rr rr;

        if (ns_parserr(&message, ns_s_an, i, &rr) < 0)
            return reject_malformed(ret_error);
        if (ns_rr_type(rr) == ns_t_srv)
            RETURN_IF_ERROR(add_record(&message, &rr, ret_records, ret_error));
    }
    return ST_OK;
}

enum status srv_look_up(const char *name, struct srv_records *ret_records, struct error *ret_error)
{
    unsigned char *response = mem_alloc(NS_MAXMSG);
    int len = res_search(name, ns_c_in, ns_t_srv, response, NS_MAXMSG);
    enum status st = ST_OK;

    ret_records->count = 0;
    if (len >= 0)
        st = srv_parse(slice_of(response, (size_t)len), ret_records, ret_error);
    else if (h_errno != HOST_NOT_FOUND && h_errno != NO_DATA)
        st = error_set(ret_error, ST_UNREACHABLE, "%s", hstrerror(h_errno));
    free(response);
    return st;
}
