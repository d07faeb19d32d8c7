/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files of a user's private (embedded) store: one raftd below $XDG_DATA_HOME/raftfs, which is ~/.local/share/raftfs by default, and
 * /var/lib/raftfs for root. raftfs starts it (fsd/embedded.h), and raftctl inspects and stops it.
 */
#ifndef FSKEYS_PRIVATE_STORE_H
#define FSKEYS_PRIVATE_STORE_H

#include <stdbool.h>
#include <sys/types.h>

#include "common/error.h"

#define PRIVATE_STORE_NAME "embedded" /* the member's name, and the word for this store in raftctl's --endpoints */
#define PRIVATE_STORE_HOME_BYTES 48   /* leaves space for a socket's name in sockaddr_un */
#define PRIVATE_STORE_PATH_BYTES (PRIVATE_STORE_HOME_BYTES + 32)

struct private_store {
    char home[PRIVATE_STORE_HOME_BYTES];
    char data_dir[PRIVATE_STORE_PATH_BYTES], log[PRIVATE_STORE_PATH_BYTES];
    char client_url[PRIVATE_STORE_PATH_BYTES], peer_url[PRIVATE_STORE_PATH_BYTES];
};

/* Computes the paths below `home`, which must fit into the field of that name. */
void private_store_init(struct private_store *s, const char *home);
/* Computes the paths from the environment. The store need not exist. */
enum status private_store_locate(struct private_store *ret_store, struct error *ret_error) MUST_CHECK;
/* Returns whether its data directory exists. */
bool private_store_exists(const struct private_store *s);
/* Returns whether a raftd holds the data directory. It may be starting or shutting down. */
bool private_store_is_locked(const struct private_store *s);
/* Returns whether it accepts connections. *ret_pid is its process, or 0 if that is in another PID namespace. */
bool private_store_is_listening(const struct private_store *s, pid_t *ret_pid);

#endif
