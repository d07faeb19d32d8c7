/* SPDX-License-Identifier: Apache-2.0 */
/* The endpoints of this machine's cluster, in order of preference. raftctl endpoints keeps them up to date in CLIENT_DEFAULTS_FILE. */
#ifndef FSKEYS_MACHINE_ENDPOINTS_H
#define FSKEYS_MACHINE_ENDPOINTS_H

#include "common/buf.h"
#include "common/env_file.h"
#include "net/socket/url.h"

#define CLIENT_DIR "/etc/raftfs"
#define CLIENT_DEFAULTS_FILE CLIENT_DIR "/raftctl.env" /* written by raftctl init and raftctl join */
#define MACHINE_MOUNT_UNIT "mnt-raftfs.mount"
#define MACHINE_MOUNT_DROP_IN_DIR "/etc/systemd/system/" MACHINE_MOUNT_UNIT ".d" /* raftctl run reads it too */
#define MACHINE_MOUNT_DROP_IN MACHINE_MOUNT_DROP_IN_DIR "/cluster.conf"
#define MACHINE_ENDPOINTS_VARIABLE "ETCDCTL_ENDPOINTS"
/* Has the whole list where the variable above has one endpoint: etcdctl snapshot save, in scripts that read the file, refuses several. */
#define MACHINE_ALL_ENDPOINTS_VARIABLE "RAFTFS_ALL_ENDPOINTS"
#define MACHINE_ENDPOINTS_MAX 16u /* the local member and 15 voters */

struct machine_endpoints {
    struct url list[MACHINE_ENDPOINTS_MAX];
    unsigned count;
};

/* Returns the endpoints of CLIENT_DEFAULTS_FILE, separated by commas, or NULL. The file owns them. */
const char *machine_endpoints_text(const struct env_file *file);
/* Fails unless the file lists at least one endpoint, and only https:// ones. */
enum status machine_endpoints_read(struct machine_endpoints *ret_endpoints, struct error *ret_error) MUST_CHECK;
/* Appends an endpoint, unless the list has it or is full. */
void machine_endpoints_add(struct machine_endpoints *e, const struct url *url);
bool machine_endpoints_equal(const struct machine_endpoints *a, const struct machine_endpoints *b);
/* Replaces the contents of `out` with the list in the form of --endpoints. */
void machine_endpoints_format(const struct url *list, unsigned count, struct buf *out);
/* Returns whether a mount has the source and the CA file that raftctl has configured for MACHINE_MOUNT_UNIT. Both may be NULL. */
bool machine_is_default_mount(const char *source, const char *ca_file);

#endif
