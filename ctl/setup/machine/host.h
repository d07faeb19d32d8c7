/* SPDX-License-Identifier: Apache-2.0 */
/* The name and the address of a machine. They become parts of certificates, URLs and configuration files, so their syntax is strict. */
#ifndef CTL_SETUP_MACHINE_HOST_H
#define CTL_SETUP_MACHINE_HOST_H

#include <stdbool.h>

#include "common/error.h"

#define HOST_NAME_BYTES_MAX 58 /* with "mount-", the 64 characters of a common name */
#define HOST_ADDRESS_BYTES_MAX 200
#define HOST_URL_BYTES (HOST_ADDRESS_BYTES_MAX + 20)
#define HOST_CLIENT_PORT "2379"
#define HOST_PEER_PORT "2380"
#define HOST_LOCAL_URL "https://127.0.0.1:" HOST_CLIENT_PORT

struct host {
    char name[HOST_NAME_BYTES_MAX + 1];
    char user[sizeof "mount-" + HOST_NAME_BYTES_MAX]; /* the store user of its mount */
    char address[HOST_ADDRESS_BYTES_MAX + 1];         /* in canonical form; this and the URLs are empty if it only mounts */
    char client_url[HOST_URL_BYTES], peer_url[HOST_URL_BYTES];
    bool has_host_name; /* the address is not an IP address */
    const char *sans;   /* the extra names for its certificate, separated by commas; NULL: keep the current ones */
};

/* Validates both texts. `address` is NULL for a machine that only mounts. Fails with ST_NOT_UNDERSTOOD. Pure. */
enum status host_parse(const char *name, const char *address, struct host *ret_host, struct error *ret_error) MUST_CHECK;
/* Like host_parse, with this machine's short host name and its only address in place of a NULL. */
enum status host_detect(const char *name, const char *address, struct host *ret_host, struct error *ret_error) MUST_CHECK;
/* ADDRESS_OWN and ADDRESS_FOREIGN are IP addresses that an interface of this machine has, or lacks. */
enum address_kind { ADDRESS_NAME, ADDRESS_OWN, ADDRESS_FOREIGN };
enum address_kind host_classify_address(const char *address);
/* Returns whether the address is an IP address that no interface of this machine has, as behind NAT. */
bool host_is_floating(const struct host *host);
/* Returns NULL if raftd can listen on the host's address, and otherwise the wildcard address as it is written in a URL. */
const char *host_get_wildcard(const struct host *host);
/* Checks that no program listens on raftd's ports. */
enum status host_check_ports(const struct host *host, struct error *ret_error) MUST_CHECK;

#endif
