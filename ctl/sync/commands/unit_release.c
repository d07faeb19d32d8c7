/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/commands/unit_release.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "ctl/admin/runner.h"
#include "ctl/certs/identity.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/sync/follow/trial.h"
#include "ctl/sync/state/kept_edits.h"
#include "ctl/sync/switch/install.h"
#include "ctl/sync/store/reporter.h"
#include "ctl/tree/path.h"
#include "proto/certificates.h"

/* ---- the report ---- */

static bool is_other_machine(struct slice user)
{
    CLEANUP(buf_fini) struct buf certificate = {0};
    struct identity own;
    struct error ignored;

    return slice_has_prefix(user, slice_of_text(CERT_USER_BEGIN)) && machine_read(MACHINE_MOUNT_CERT, &certificate, &ignored) == ST_OK &&
           identity_read(buf_slice(&certificate), &own) && !slice_is(user, own.common_name);
}

/* A report has the name HOST or HOST:FILE, and ~USER after it if another machine has that name. An alias is a displaced process's. */
bool unit_owns_report(const struct host *h, struct slice host, struct slice file)
{
    struct slice rest = h->name;

    if (!slice_strip_prefix(&rest, host) || (rest.len && rest.data[0] != ':' && rest.data[0] != '~'))
        return false;
    if (slice_strip_prefix(&rest, slice_of_text(":")))
        slice_strip_prefix(&rest, file);
    return !reporter_is_alias_suffix(rest, h->user) && slice_equal(h->report.file, file) && !is_other_machine(h->user);
}

/* Another sync on this host may have the same name, so the report must also have the target, if that is known. */
static enum status forget_in(struct client *c, const struct mirror *m, struct slice host, struct slice prefix, struct slice file,
                             struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf dir = {0};
    CLEANUP(fleet_fini) struct fleet f = {0};

    RETURN_IF_ERROR(fleet_read(&f, c, prefix, FLEET_EXACT, ret_error));
    escape_name(buf_slice(&m->path), &dir);
    for (size_t i = 0; i < f.count; i++)
        if (unit_owns_report(&f.hosts[i], host, file) && (!buf_len(&dir) || slice_equal(f.hosts[i].report.dir, buf_slice(&dir))))
            RETURN_IF_ERROR(fleet_forget(c, prefix, f.hosts[i].name, ret_error));
    return ST_OK;
}

static enum status forget(const struct mirror *m, struct slice host, const struct command_call *call, struct error *ret_error)
{
    struct slice prefix = m->options.prefix, key = slice_of(prefix.data, prefix.len - 1), file;
    enum status st;

    RETURN_IF_ERROR(client_open(call->client, call->conf, ret_error));
    RETURN_IF_ERROR(forget_in(call->client, m, host, prefix, slice_of(NULL, 0), ret_error));
    if (!key.len)
        return ST_OK;
    file = slice_behind(key, parent_prefix(key).len);
    st = forget_in(call->client, m, host, parent_prefix(key), file, ret_error);
    return st == ST_PERMISSION_DENIED && file.len ? ST_OK : st; /* the user has rights only on PATH, so that is a directory */
}

/* ---- the state directory ---- */

static bool remove_unless_foreign(void *arg, int dir_fd, const char *name)
{
    return slice_has_prefix(slice_of_text(name), slice_of_text(MIRROR_ORIGINAL)) || strcmp(name, MIRROR_ADDED) == 0 ||
           strcmp(name, MIRROR_EDITS) == 0 || walk_remove(dir_fd, name, arg);
}

static void warn_of_trial(struct mirror *m)
{
    CLEANUP(buf_fini) struct buf path = {0};
    struct trial t;

    trial_load(&t, m);
    if (!t.id || m->current.rev == t.proven_rev)
        return;
    escape_name(buf_slice(&m->path), &path);
    fprintf(stderr,
            "raftctl: warning: %s keeps %s, even if that is taken back; to get the published files afterwards, run the sync command "
            "with --once --force\n",
            buf_text(&path), t.is_candidate ? "the unpublished version of a rollout in waves" : "an unconfirmed publication");
}

static enum status remove_state(struct mirror *m, const struct hook *reload, struct error *ret_error)
{
    enum status st = m->machine.phase == PHASE_IDLE ? ST_OK : install_resume(m, reload, ret_error);

    if (st != ST_OK && m->machine.phase != PHASE_IDLE) /* the target may have half of a version */
        return st;
    warn_of_trial(m);
    kept_edits_expire(m);
    if (!walk_each(m->state_fd, ".", remove_unless_foreign, &m->yield))
        return mirror_fail(m, "empty", "", ret_error);
    admin_print("%s stays as it is, and is no longer synced; to sync it again, pass --force", buf_text(&m->path));
    if (rmdir(buf_text(&m->state_path)) < 0)
        admin_print("the files that sync had replaced are in %s", buf_text(&m->state_path));
    return ST_OK;
}

enum status unit_release(const struct mirror_options *options, struct slice host, const struct hook *reload,
                         const struct command_call *call, struct error *ret_error)
{
    struct mirror_options forced = *options;
    CLEANUP(mirror_close) struct mirror m = {.state_fd = -1};
    struct error why;
    enum status st;

    forced.is_forced = true; /* the target may have foreign files, and nothing is installed */
    st = mirror_open(&m, &forced, ret_error);
    if (st == ST_OK)
        st = remove_state(&m, reload, ret_error);
    else if (st == ST_BUSY || !walk_exists(AT_FDCWD, buf_text(&m.state_path))) /* another sync has taken it over, or there is none */
        st = ST_OK;
    if (forget(&m, host, call, &why) != ST_OK)
        fprintf(stderr, "raftctl: warning: this host may still be listed; remove it with raftctl rollout --forget: %s\n", why.text);
    return st;
}
