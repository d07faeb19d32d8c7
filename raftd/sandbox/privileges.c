/* SPDX-License-Identifier: Apache-2.0 */
/* Who raftd is, and what it may do from its start on. */
#include "raftd/sandbox/privileges.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <linux/capability.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/log.h"
#include "common/mem.h"
#include "common/sanitized.h"
#include "raftd/sandbox/broker.h"
#include "raftd/sandbox/sandbox_paths.h"
#include "raftd/sandbox/syscall_filter.h"

#define PORTS_OF_ROOT 1024

/* ---- what it may do ---- */

static uint64_t get_permitted(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[2] = {0};

    return syscall(SYS_capget, &header, data) < 0 ? 0 : data[0].permitted | (uint64_t)data[1].permitted << 32;
}

static bool set_capabilities(uint64_t permitted, uint64_t effective)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[2];

    for (unsigned i = 0; i < 2; i++)
        data[i] = (struct __user_cap_data_struct){.permitted = (uint32_t)(permitted >> 32 * i),
                                                  .effective = (uint32_t)(effective >> 32 * i),
                                                  .inheritable = (uint32_t)(effective >> 32 * i)};
    return syscall(SYS_capset, &header, data) == 0;
}

/* Those of them that there are; also when the program begins anew. */
static bool keep_capabilities(uint64_t needed)
{
    uint64_t kept = get_permitted() & needed;

    if (!set_capabilities(kept, kept))
        return false;
    for (unsigned i = 0; i < 64; i++)
        if (kept >> i & 1)
            (void)prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, i, 0, 0);
    return true;
}

static bool has_low_port(const struct conf_urls *urls)
{
    for (unsigned i = 0; i < urls->count; i++)
        if (!urls->list[i].is_unix && urls->list[i].port < PORTS_OF_ROOT)
            return true;
    return false;
}

static uint64_t needed_for_ports(const struct conf *conf)
{
    return has_low_port(&conf->listen_client) || has_low_port(&conf->listen_peer) ? 1ULL << CAP_NET_BIND_SERVICE : 0;
}

/*
 * Root that has been named no other user keeps on opening what it did: a data directory below somebody's closed home, a key that is another
 * user's. It keeps the right to that, and only where there is such a place.
 */
static uint64_t needed_for_places(const struct reach *reach)
{
    uint64_t has = get_permitted();
    const char *closed;

    if (geteuid() != 0 || !set_capabilities(has, 0))
        return 0;
    closed = reach_find_closed(reach);
    if (closed)
        log_notice("server", "root keeps the right to open what belongs to others, for it needs that path=%s", closed);
    return closed ? 1ULL << CAP_DAC_OVERRIDE : 0;
}

/* ---- who it is ---- */

struct identity {
    char *name; /* NULL: the user has only a number */
    uid_t uid;
    gid_t gid;
};

static bool find_user(const char *text, struct identity *ret_who)
{
    const struct passwd *found = getpwnam(text);
    unsigned long number;
    char *end;

    if (!found) {
        number = strtoul(text, &end, 10);
        if (*text < '0' || *text > '9' || *end || number >= UINT32_MAX)
            return false;
        found = getpwuid((uid_t)number);
        *ret_who = (struct identity){.uid = (uid_t)number, .gid = (gid_t)number}; /* containers often have no name for it */
    }
    if (found)
        *ret_who = (struct identity){.name = mem_text(found->pw_name), .uid = found->pw_uid, .gid = found->pw_gid};
    return true;
}

/* Only root can write where it is to be. One that is there is its owner's, who may be somebody else. */
static enum status make_directory(const char *path, const struct identity *who, struct error *ret_error)
{
    bool ok;
    int fd;

    if (mkdir(path, 0700) < 0)
        return errno == EEXIST || errno == ENOENT ? ST_OK : error_set(ret_error, ST_IO, "%s: cannot be made: %s", path, strerror(errno));
    fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    ok = fd >= 0 && fchown(fd, who->uid, who->gid) == 0;
    if (!ok)
        (void)error_set(ret_error, ST_IO, "%s: cannot be given to user %u: %s", path, who->uid, strerror(errno));
    if (fd >= 0)
        close(fd);
    return ok ? ST_OK : ST_IO;
}

/*
 * All capabilities would go with the user, and also what the kernel takes from a program that was given another one: the signal that ends this
 * process with its parent, and dumps.
 */
static bool become(const struct identity *who, uint64_t needed)
{
    int end_signal = 0;

    return prctl(PR_GET_PDEATHSIG, &end_signal) == 0 && prctl(PR_SET_KEEPCAPS, 1) == 0 &&
           (who->name ? initgroups(who->name, who->gid) : setgroups(1, &who->gid)) == 0 && setresgid(who->gid, who->gid, who->gid) == 0 &&
           setresuid(who->uid, who->uid, who->uid) == 0 && keep_capabilities(needed) && prctl(PR_SET_PDEATHSIG, end_signal) == 0 &&
           prctl(PR_SET_DUMPABLE, 1) == 0;
}

enum status privileges_change_user(const struct conf *conf, struct error *ret_error)
{
    const char *text = conf->flags.run_as;
    struct identity who = {0};
    enum status st;

    if (!*text)
        return ST_OK;
    if (!find_user(text, &who))
        return error_set(ret_error, ST_BAD_ARGUMENT, "--run-as: there is no user \"%s\"", text);
    if (who.uid == getuid() && who.uid == geteuid()) {
        st = ST_OK;
    } else if (geteuid() != 0) {
        st = error_set(ret_error, ST_BAD_ARGUMENT, "--run-as: only root can go on as another user: leave it out, or start raftd as %s",
                       text);
    } else {
        st = make_directory(conf->data_dir, &who, ret_error);
        if (st == ST_OK && *conf->flags.backup_dir)
            st = make_directory(conf->flags.backup_dir, &who, ret_error);
        if (st == ST_OK && !become(&who, needed_for_ports(conf)))
            st = error_set(ret_error, ST_IO, "--run-as: cannot go on as %s: %s", text, strerror(errno));
    }
    free(who.name);
    return st;
}

/* ---- where it may go ---- */

static void add_sockets(struct reach *r, const struct conf_urls *urls)
{
    for (unsigned i = 0; i < urls->count; i++) {
        char *path = urls->list[i].is_unix ? mem_text(urls->list[i].path) : NULL;
        if (path)
            reach_add(r, REACH_SOCKETS, dirname(path));
        free(path);
    }
}

/* --auth-token jwt,pub-key=FILE,priv-key=FILE */
static void add_token_keys(struct reach *r, const char *token)
{
    char *words = mem_text(token), *rest = NULL;

    for (char *word = strtok_r(words, ",", &rest); word; word = strtok_r(NULL, ",", &rest)) {
        const char *key = strstr(word, "-key=");
        if (key)
            reach_add(r, REACH_READ, key + strlen("-key="));
    }
    free(words);
}

static void add_files(struct reach *r, const struct conf *conf)
{
    add_token_keys(r, conf->flags.auth_token);
    for (size_t i = 0; i < conf_options.row_count; i++) {
        const struct option_row *row = &conf_options.rows[i];
        const char *path;
        if (row->kind != OPTION_FILE)
            continue;
        memcpy(&path, (const char *)&conf->flags + row->offset, sizeof path);
        if (*path)
            reach_add(r, REACH_READ, path);
    }
}

static void tell(enum status st, const struct error *why, const char *what)
{
    if (st != ST_OK)
        log_warning("server", "%s, proceeding why=\"%s\"", what, why->text);
}

void privileges_give_up(const struct conf *conf)
{
    struct reach reach = {0}, configured = {0};
    struct error error;

    if (!conf->flags.sandbox)
        return;
    reach_add(&reach, REACH_STORE, conf->data_dir);
    add_files(&configured, conf);
    for (size_t i = 0; i < configured.count; i++)
        reach_add_renewed(&reach, configured.list[i].path);
    if (*conf->flags.backup_dir) {
        reach_add(&configured, REACH_STORE, conf->flags.backup_dir);
        reach_add(&reach, REACH_STORE, conf->flags.backup_dir);
    }
    add_sockets(&reach, &conf->listen_client);
    add_sockets(&reach, &conf->listen_peer);
    reach_add_system(&reach);
    if (!keep_capabilities(needed_for_ports(conf) | needed_for_places(&reach)))
        log_warning("server", "capabilities cannot be given up, proceeding why=\"%s\"", strerror(errno));
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    if (!IS_SANITIZED) { /* it looks for leaks as a debugger does, and reads its own memory's map: it would be refused all that */
        prctl(PR_SET_DUMPABLE, 0);
        tell(broker_start(&configured, &error), &error, "the broker did not start, so files in replaced directories will need a restart");
        tell(reach_close_the_rest(&reach, &error), &error, "files elsewhere stay within reach");
        tell(system_calls_refuse_others(&error), &error, "no system call is refused");
    }
    reach_fini(&reach);
    reach_fini(&configured);
}
