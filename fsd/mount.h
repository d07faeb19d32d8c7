/* SPDX-License-Identifier: Apache-2.0 */
/* What raftfs is told on its command line, and a mount from beginning to end. */
#ifndef FSD_MOUNT_H
#define FSD_MOUNT_H

#include "fsd/client/identity.h"
#include "fsd/fs.h"

#define ENDPOINTS_MAX 16u

#define MOUNT_OPTIONS_MAX 96

struct mount_conf {
    struct fs_options fs;
    struct url endpoints[ENDPOINTS_MAX];
    unsigned endpoint_count; /* 0: the embedded store */
    const char *ca_file, *cert_file, *key_file; /* for endpoints with https; NULL: not told */
    bool skips_tls_verify;
    bool follows_members; /* the endpoints are those of fskeys/machine_endpoints.h */
    struct identity_conf identity;
    const char *source;      /* as it was given; NULL or "none": embedded */
    bool is_backup;          /* source is the path of a backup */
    const char *keep;        /* a directory for the last tree; NULL: none is kept */
    int64_t wait_ns;         /* for the store, before the mount is refused */
    const char *dir;
    bool foreground, help, version, unprotect;
    const char *values[MOUNT_OPTIONS_MAX]; /* the last value of each option, by its row; "" for a flag */
    bool is_overridden[MOUNT_OPTIONS_MAX]; /* an earlier value differs from that one */
    char *extra_options;                   /* a copy of RAFTFS_EXTRA_OPTIONS, which is never freed */
    const char *listed_option;             /* one that only the kernel's list of mounts has; mount(8) repeats it in a remount */
    bool has_labels;           /* kernel_options has an SELinux context */
    char kernel_options[2048]; /* what is the kernel's to keep: each with a comma before it */
};

/* options.c: argv as of mount(8), too: [-f] [-o OPTION,...] [SOURCE] DIR. Keeps pointers into argv, and cuts its words. */
enum status mount_parse(struct mount_conf *c, int argc, char **argv, struct error *ret_error) MUST_CHECK;
void mount_print_help(void);
/* Returns whether the option was given. The name must be a known one. */
bool mount_has_option(const struct mount_conf *c, const char *name);
/* Appends NAME or NAME=VALUE, and a NUL, for each given option that a remount cannot change. */
void mount_list_fixed_options(const struct mount_conf *c, struct buf *out);
/* Logs a warning for each option that was given with different values. */
void mount_warn_of_repeats(const struct mount_conf *c);
/* Appends the value of an option in the syntax of libfuse, in which a bare comma would end it. */
void mount_escape_option(struct slice value, struct buf *out);

/*
 * mount.c: mounts, and returns when it was unmounted. ready_fd: one byte is written there when it serves, and the terminal is
 * left: lines go to the system's log from then on, if there is one; -1: nobody waits.
 */
enum status mount_run(struct mount_conf *c, int ready_fd, struct error *ret_error) MUST_CHECK;

#endif
