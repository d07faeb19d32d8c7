/* SPDX-License-Identifier: Apache-2.0 */
/* /etc/raftd/cluster.env: the options of raftd.service that raftctl init and raftctl join choose. */
#ifndef CTL_SETUP_MACHINE_MEMBER_CONFIG_H
#define CTL_SETUP_MACHINE_MEMBER_CONFIG_H

#include "ctl/setup/machine/host.h"
#include "ctl/setup/machine/machine.h"

/* The member's certificate must be for the name of the socket. */
#define MEMBER_HIDDEN_URL "unixs://" MACHINE_DATA_DIR "/localhost"

/* What this machine holds of a member. */
struct local_member {
    bool is_configured; /* cluster.env exists, and `host` is from it */
    bool is_founding;   /* raftctl init has not finished */
    bool is_hidden;     /* see struct member_config */
    bool has_data, is_tiebreaker, keeps_host_files;
    bool binds_address; /* raftd listens on host.address, which was thus no floating address at the setup */
    struct host host;
};

enum status member_config_read(struct local_member *ret_member, struct error *ret_error) MUST_CHECK;
/* Returns whether the machine is configured with this name and address. */
bool local_member_is(const struct local_member *local, const struct host *host);
/* Returns whether raftd cannot start, because no interface has the configured address any more. */
bool local_member_has_lost_address(const struct local_member *local);
/* Works as authority_check_machine. On a member of another cluster, the error has one command that frees the machine. */
enum status member_config_check_ca(const struct local_member *local, struct slice certificate, struct error *ret_error) MUST_CHECK;
/* Sets the error for a member whose join has not finished, and that is to get another address or name. */
enum status member_config_refuse_unfinished(uint64_t id, const char *name, struct error *ret_error);
/*
 * Checks that this machine can become the member `host`, or already is. It fails if the machine holds the data of another member. Without
 * data, it stops raftd.service, which an interrupted command may have left starting, and updates *local.
 */
enum status member_config_prepare(const struct host *host, struct local_member *local, struct error *ret_error) MUST_CHECK;

struct member_config {
    const struct host *host;
    const char *initial_cluster; /* NULL: only this member */
    const char *token;           /* NULL: none */
    const char *comments;        /* whole lines; NULL: none */
    bool creates_cluster;        /* otherwise raftd does not start without data, unless it can join */
    bool is_hidden;              /* raftd serves clients only at MEMBER_HIDDEN_URL, which no mount or sync knows */
    bool is_founding, is_tiebreaker, keeps_host_files;
};
enum status member_config_write(const struct member_config *config, struct error *ret_error) MUST_CHECK;
/* Warns of each address of this machine in `sans`, which may be NULL, on which raftd does not listen for clients. */
void member_config_warn_of_sans(const char *sans);

#endif
