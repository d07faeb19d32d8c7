/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of allowed origins and host names. Entries are separated by commas, and "*" allows everything. Pure. */
#ifndef NET_HTTP_ORIGINS_H
#define NET_HTTP_ORIGINS_H

#include "common/error.h"
#include "common/slice.h"

/* Each rejects an entry that no request can match. The error starts with `flag`. */
enum status http_origins_check(const char *flag, const char *list, struct error *ret_error) MUST_CHECK;
enum status http_hosts_check(const char *flag, const char *list, struct error *ret_error) MUST_CHECK;

/* Returns whether the list has the value, in any case, or "*". */
bool http_list_allows(const char *list, struct slice value);

/* Returns the host of a Host header, without its port and the brackets of an IPv6 address. */
struct slice http_host_name(struct slice header);
/* Returns whether the host is an IP address or localhost, which DNS cannot redirect. */
bool http_host_is_fixed(struct slice host);

#endif
