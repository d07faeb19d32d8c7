/* SPDX-License-Identifier: Apache-2.0 */
/* The files of this machine. Files are replaced atomically and durably. The calls block. */
#ifndef CTL_SETUP_MACHINE_MACHINE_H
#define CTL_SETUP_MACHINE_MACHINE_H

#include <sys/types.h>

#include "ctl/client/client.h"

#define MACHINE_SERVER_DIR "/etc/raftd"
#define MACHINE_CLUSTER_ENV MACHINE_SERVER_DIR "/cluster.env"
#define MACHINE_CA MACHINE_SERVER_DIR "/ca.pem"
#define MACHINE_CA_KEY MACHINE_SERVER_DIR "/ca.key"
#define MACHINE_NEXT_CA_KEY MACHINE_SERVER_DIR "/ca-next.key"
#define MACHINE_MEMBER_CERT MACHINE_SERVER_DIR "/member.pem"
#define MACHINE_MEMBER_KEY MACHINE_SERVER_DIR "/member.key"
#define MACHINE_CLIENT_CA CLIENT_DIR "/ca.pem"
#define MACHINE_ROOT_CERT CLIENT_DIR "/root.pem"
#define MACHINE_ROOT_KEY CLIENT_DIR "/root.key"
#define MACHINE_MOUNT_CERT CLIENT_DIR "/mount.pem"
#define MACHINE_MOUNT_KEY CLIENT_DIR "/mount.key"
#define MACHINE_DATA_DIR "/var/lib/raftd"
#define MACHINE_SERVICE "raftd.service"
#define MACHINE_RENEW_SERVICE "raftfs-renew.service"
#define MACHINE_SIGNER_SERVICE "raftfs-signer.service"
#define MACHINE_FILE_BYTES_MAX (1u << 20)

enum machine_access {
    MACHINE_PUBLIC, /* 0644 */
    MACHINE_ROOT,   /* 0600 */
    MACHINE_RAFTD,  /* 0640, with the group of the user raftd */
};

/* Excludes other setup commands until the process ends. Fails if one is running, or if no service manager can start `unit`. */
enum status machine_lock(const char *unit, struct error *ret_error) MUST_CHECK;
/* Locks a file until the process ends, and creates it if necessary. Fails with busy_text if another process has the lock. */
enum status machine_try_lock(const char *path, const char *busy_text, struct error *ret_error) MUST_CHECK;
/* Locks a file, and creates it if necessary. Closing *ret_fd releases the lock. */
enum status machine_wait_for_lock(const char *path, int *ret_fd, struct error *ret_error) MUST_CHECK;
/* Works as machine_wait_for_lock, but prints waiting_text on standard error after 2 seconds. */
enum status machine_wait_for_lock_aloud(const char *path, const char *waiting_text, int *ret_fd, struct error *ret_error) MUST_CHECK;
/* Looks up the system user raftd. */
enum status machine_find_account(uid_t *ret_uid, gid_t *ret_gid, struct error *ret_error) MUST_CHECK;

/* Replaces the contents of `content` with those of the file. A missing file is empty. */
enum status machine_read(const char *path, struct buf *content, struct error *ret_error) MUST_CHECK;
/* Creates or replaces a file, and creates its directory if that is missing. */
enum status machine_write(const char *path, struct slice content, enum machine_access access, struct error *ret_error) MUST_CHECK;
/* Succeeds if the file does not exist. */
enum status machine_remove(const char *path, struct error *ret_error) MUST_CHECK;
/* Creates a directory and its parents, if they are missing. The path is absolute. */
enum status machine_make_dirs(const char *path, struct error *ret_error) MUST_CHECK;
/* Makes the entries of a directory durable. */
enum status machine_sync_dir(const char *path, struct error *ret_error) MUST_CHECK;

#endif
