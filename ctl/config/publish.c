/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl publish: makes a directory in the store equal to a local one, in one revision. It reads the store, computes the difference
 * and commits it, and retries if the directory was changed concurrently. What does not fit into a transaction is a staged commit.
 */
#include "ctl/config/commands.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/escape.h"
#include "ctl/config/delete_guard.h"
#include "ctl/config/revert.h"
#include "ctl/config/rollback.h"
#include "ctl/config/source.h"
#include "ctl/rollout/contested.h"
#include "ctl/rollout/driver.h"
#include "ctl/rollout/plan_store.h"
#include "ctl/rollout/wait.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/path.h"
#include "ctl/tree/undo.h"
#include "proto/pending.h"

#define WHAT_MESSAGE_BYTES 200 /* of the message, in the plan of a rollout */
#define ROLLED_BACK_BYTES 64   /* of an error message, kept free for the outcome of the rollback */
#define ROLLBACKS_MAX 8        /* of one publication, whose files other writers' rollbacks can bring back */

struct publish_conf {
    struct client_conf client;
    const char *words[2]; /* DIR, PATH */
    int64_t confirm_ns;   /* 0: no confirmation is needed */
    int64_t wait_timeout_ns;
    struct source_conf source;
    const char *message, *max_delete; /* NULL: not given */
    const char *waves, *canary;       /* NULL: not given */
    int64_t soak_ns, hold_ns, max_failed;
    bool is_dry_run, waits;
};

static const struct option_row rows[] = {
    SOURCE_OPTIONS(struct publish_conf),
    {"message", OPTION_TEXT, offsetof(struct publish_conf, message), NULL, 0, 0,
     "Why the change is made, for raftctl log. With --git, it replaces the commit's subject."},
    {"max-delete", OPTION_TEXT, offsetof(struct publish_conf, max_delete), NULL, 0, 0,
     "N|P%\tRefuse to delete more than N files, or P percent of the published files."},
    {"confirm", OPTION_DURATION, offsetof(struct publish_conf, confirm_ns), "0s", 0, PENDING_SECONDS_MAX *NS_PER_S,
     "Roll the publication back unless raftctl confirm is run within this time; 0s needs no confirmation."},
    {"wait", OPTION_BOOL, offsetof(struct publish_conf, waits), "false", 0, 0,
     "Wait until all hosts that sync PATH have applied the revision. Roll it back if one rejects it."},
    {"wait-timeout", OPTION_DURATION, offsetof(struct publish_conf, wait_timeout_ns), "5m", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "How long --wait waits for the hosts, and --waves for each answer of a host."},
    {"waves", OPTION_TEXT, offsetof(struct publish_conf, waves), NULL, 0, 0,
     "SIZES\tTry the change on growing sets of hosts, such as 1,10%,100%, and publish it only if they stay healthy."},
    {"soak", OPTION_DURATION, offsetof(struct publish_conf, soak_ns), "1m", 0, CLIENT_NS_MAX, "How long each wave must stay healthy."},
    {"canary", OPTION_TEXT, offsetof(struct publish_conf, canary), NULL, 0, 0, "HOST\tA host for the first wave. Can be repeated."},
    {"max-failed", OPTION_NUMBER, offsetof(struct publish_conf, max_failed), "0", 0, UINT32_MAX,
     "Number of hosts that may fail without stopping the waves."},
    {"hold", OPTION_DURATION, offsetof(struct publish_conf, hold_ns), "2m", NS_PER_S, PLAN_HOLD_S_MAX *NS_PER_S,
     "How long hosts keep an unproven change after publish has died, or after they have lost the store."},
    {"dry-run", OPTION_BOOL, offsetof(struct publish_conf, is_dry_run), "false", 0, 0,
     "Check and print the changes without committing them."},
};

struct publisher {
    const struct publish_conf *conf;
    struct client *client;
    struct buf prefix; /* of the directory in the store */
    struct slice top;  /* highest parent that is checked for unconfirmed publications */
    struct source source;
    struct delete_guard guard;
    struct tree tree;
    int64_t rev; /* a revision at which the directory equals the tree; 0 until then */
    bool has_changed;
    struct publication publication;
    struct wave_options waves;
    struct buf canaries;
    struct driver driver;
};

/* Rounds up to whole seconds. */
static int64_t confirm_seconds(const struct publish_conf *conf)
{
    return (conf->confirm_ns + NS_PER_S - 1) / NS_PER_S;
}

static void print_published(const struct publish_conf *conf, size_t count, int64_t rev)
{
    struct buf advice = {0};

    if (conf->confirm_ns) {
        buf_append_text(&advice, ", rolled back unless you confirm in time: raftctl confirm ");
        escape_shell_word(slice_of_text(conf->words[1]), &advice);
    }
    printf("revision %" PRId64 ": %zu change%s%s\n", rev, count, count == 1 ? "" : "s", buf_text(&advice));
    buf_fini(&advice);
}

static struct note note_of(const struct publisher *p)
{
    const struct git_commit *commit = &p->source.commit;
    struct note n = {p->conf->message ? slice_of_text(p->conf->message) : buf_slice(&commit->subject), buf_slice(&commit->id)};

    if (n.message.len > NOTE_MESSAGE_BYTES_MAX) /* only a subject can be longer */
        n.message.len = NOTE_MESSAGE_BYTES_MAX;
    return n;
}

/* It reads the old values, so it must come before the waves, during which their revision can be compacted. */
static enum status prepare_rollback(struct publisher *p, struct key_set *current, struct tree_diff *d, struct changes *ch,
                                    struct error *ret_error)
{
    enum status st = p->conf->confirm_ns ? rollback_check_supported(p->client, current, ret_error) : ST_OK;

    rollback_add_conditions(ch, p->top);
    ch->confirm_seconds = confirm_seconds(p->conf);
    return st == ST_OK && ch->confirm_seconds ? undo_build_rollback(d, current, p->client, ch, ret_error) : st;
}

/* p->rev stays 0 after a conflict with a concurrent change. */
static enum status commit_diff(struct publisher *p, struct tree_diff *d, struct changes *ch, struct error *ret_error)
{
    struct note note = note_of(p);
    enum status st;

    note_add(&note, ch);
    st = changes_commit(ch, p->client, &p->rev, ret_error);
    p->has_changed = p->rev != 0;
    if (p->rev && p->conf->waits)
        publication_of_summary(&p->publication, &d->summary, p->rev);
    if (p->rev && p->conf->is_dry_run)
        summary_print(&d->summary);
    else if (p->rev)
        print_published(p->conf, d->summary.count, p->rev);
    return st;
}

/* The publication is the promotion, so the directory keeps the proven version until the last wave has soaked. */
static enum status commit_in_waves(struct publisher *p, struct listing *current, struct tree_diff *d, struct changes *ch,
                                   struct error *ret_error)
{
    struct slice message = note_of(p).message;
    struct buf what = {0};
    enum status st;

    buf_printf(&what, "%zu change%s", d->summary.count, d->summary.count == 1 ? "" : "s");
    if (message.len) {
        buf_append_text(&what, " (");
        escape_name(slice_of(message.data, message.len < WHAT_MESSAGE_BYTES ? message.len : WHAT_MESSAGE_BYTES), &what);
        buf_append_text(&what, ")");
    }
    p->driver = (struct driver){.client = p->client,
                                .prefix = buf_slice(&p->prefix),
                                .options = &p->waves,
                                .canaries = buf_slice(&p->canaries),
                                .what = buf_slice(&what),
                                .hold_s = (p->conf->hold_ns + NS_PER_S - 1) / NS_PER_S};
    st = driver_prove(&p->driver, &current->version, &ch->steps, p->conf->is_dry_run, ret_error);
    buf_fini(&what);
    if (st != ST_OK)
        return st;
    if (!p->conf->is_dry_run)
        driver_add_promotion(&p->driver, ch);
    st = commit_diff(p, d, ch, ret_error);
    if (st != ST_OK && !p->conf->is_dry_run && !poll_can_retry(st))
        driver_abandon(&p->driver);
    if (st == ST_OK && p->conf->is_dry_run && !p->rev)
        return error_set(ret_error, ST_BUSY, "another client has just changed the directory; run the command again");
    return st == ST_OK && !p->conf->is_dry_run ? driver_end(&p->driver, p->rev != 0, ret_error) : st;
}

static enum status try_publish(struct publisher *p, struct error *ret_error)
{
    struct listing current;
    struct tree_diff d = {0};
    struct changes ch;
    enum status st = listing_read_comparable(&current, p->client, buf_slice(&p->prefix), 0, ret_error);

    changes_init(&ch, buf_slice(&p->prefix), p->conf->is_dry_run);
    if (st == ST_OK) {
        tree_diff_compute(&d, &current.keys, &p->tree, &ch);
        st = delete_guard_check(&p->guard, &current, &p->tree, &d, ret_error);
    }
    if (st == ST_OK) {
        /* Even if there is no difference: the files may be about to be rolled back. */
        st = rollback_check_none_pending(p->client, buf_slice(&p->prefix), p->conf->is_dry_run, &p->top, ret_error);
    }
    if (st == ST_OK && !(p->conf->waves && d.summary.count))
        st = plan_check_none(p->client, buf_slice(&p->prefix), &current.version, ret_error);
    if (st == ST_OK && d.summary.count)
        st = prepare_rollback(p, &current.keys, &d, &ch, ret_error);
    if (st == ST_OK && d.summary.count && p->conf->waves) {
        st = commit_in_waves(p, &current, &d, &ch, ret_error);
    } else if (st == ST_OK && d.summary.count) {
        st = commit_diff(p, &d, &ch, ret_error);
    } else if (st == ST_OK) {
        p->rev = current.keys.rev;
        publication_of_listing(&p->publication, &current);
        if (!p->conf->is_dry_run)
            printf("revision %" PRId64 ": nothing to change\n", p->rev);
        p->driver = (struct driver){.client = p->client, .prefix = buf_slice(&p->prefix)};
        if (p->conf->waves)
            st = driver_skip_missing(&p->driver, &current.version, ret_error);
    }
    changes_fini(&ch);
    tree_diff_fini(&d);
    listing_fini(&current);
    return st;
}

/* A file that another publisher has overwritten comes back if that publication is rolled back too. *ret_rev is the last revert. */
static enum status revert_live_files(struct publisher *p, int64_t *ret_rev, struct error *ret_error)
{
    struct publication *published = &p->publication;
    struct revert_request request = {.key = buf_slice(&p->prefix), .rev = p->rev, .publication = published};
    struct error ignored;
    bool is_rejected = true;
    enum status st = ST_OK;

    for (unsigned i = 0; is_rejected && i < ROLLBACKS_MAX; i++) {
        st = revert_run(&request, p->client, ret_rev, ret_error);
        if (published->live_count == published->count || (st != ST_OK && published->live_count))
            break;
        (void)!rollout_wait(p->client, published, p->conf->wait_timeout_ns, &is_rejected, &ignored);
    }
    return st;
}

/* Reverts the live files of the contested publications that came after the revision that a host runs. Updates undone->rev. */
static enum status revert_contested(struct publisher *p, struct publication *undone, struct error *ret_error)
{
    struct contested list = {0};
    enum status st = contested_read(p->client, undone->prefix, &list, ret_error);

    for (size_t i = 0; st == ST_OK && i < list.count && undone->accepted_rev && list.revs[i] > undone->accepted_rev; i++) {
        struct publication other;
        publication_init(&other, undone->prefix);
        st = publication_read(&other, p->client, list.revs[i], ret_error);
        if (st == ST_OK)
            st = revert_run(&(struct revert_request){.key = other.prefix, .rev = other.rev, .publication = &other}, p->client, &undone->rev,
                            ret_error);
        if (st == ST_OK)
            fprintf(stderr, "also rolled back revision %" PRId64 ", which was rejected earlier\n", other.rev);
        else if (st == ST_STALE && !other.live_count)
            st = ST_OK;
        publication_fini(&other);
    }
    return st;
}

static enum status wait_for_rollback(struct publisher *p, int64_t rev, struct error *ret_error)
{
    struct publication undone;
    struct error failure;
    bool is_rejected;
    enum status st;

    publication_init(&undone, buf_slice(&p->prefix)); /* without files, so that any later tree will do */
    undone.rev = rev;
    undone.ignored_hosts = p->driver.ignored;
    undone.ignored_count = p->driver.ignored_count;
    st = rollout_wait(p->client, &undone, p->conf->wait_timeout_ns, &is_rejected, ret_error);
    if (is_rejected && revert_contested(p, &undone, &failure) != ST_OK)
        fprintf(stderr, "raftctl: warning: cannot roll back earlier rejected publications: %s\n", failure.text);
    if (undone.rev != rev)
        st = rollout_wait(p->client, &undone, p->conf->wait_timeout_ns, &is_rejected, ret_error);
    publication_fini(&undone);
    return st;
}

/* Reverts a rejected publication and waits for the hosts again. Adds the outcome to the error, which names the host. */
static void roll_back(struct publisher *p, struct error *error)
{
    struct error rejection = *error, failure;
    int64_t rev = 0;

    if (revert_live_files(p, &rev, &failure) != ST_OK) {
        error_set(error, ST_STALE, "the rollback of revision %" PRId64 " failed (%s) after a rejection: %s", p->rev, failure.text,
                  rejection.text);
        return;
    }
    fflush(stdout);
    /* This cancels the automatic rollback, which is obsolete now. Otherwise the next publication does that. */
    if (p->conf->confirm_ns)
        (void)!rollback_check_none_pending(p->client, buf_slice(&p->prefix), false, &p->top, &failure);
    if (wait_for_rollback(p, rev, &failure) != ST_OK)
        fprintf(stderr, "raftctl: warning: after the rollback: %s\n", failure.text);
    error_set(error, ST_STALE, "%.*s; rolled back in revision %" PRId64, (int)sizeof rejection.text - ROLLED_BACK_BYTES, rejection.text,
              rev);
}

static enum status wait_for_hosts(struct publisher *p, struct error *ret_error)
{
    bool is_rejected = false;
    enum status st;

    fflush(stdout);
    p->publication.ignored_hosts = p->driver.ignored;
    p->publication.ignored_count = p->driver.ignored_count;
    st = rollout_wait(p->client, &p->publication, p->conf->wait_timeout_ns, &is_rejected, ret_error);
    if (st != ST_OK && is_rejected && p->has_changed)
        roll_back(p, ret_error);
    return st;
}

static void warn_of_git_dir(const struct publisher *p)
{
    struct buf path = {0};

    escape_name(slice_of_text(p->conf->words[0]), &path);
    buf_append_byte(&path, '/');
    escape_name(buf_slice(&p->source.git_dir), &path);
    fprintf(stderr,
            "raftctl: warning: %s is published too, with the repository's history and any credentials in it; use --git HEAD, or "
            "--exclude .git\n",
            buf_text(&path));
    buf_fini(&path);
}

static enum status publish(struct publisher *p, struct error *ret_error)
{
    int64_t deadline_ns = 0;
    enum status st = source_read(&p->source, p->conf->words[0], &p->tree, ret_error);

    if (st == ST_OK && buf_len(&p->source.git_dir))
        warn_of_git_dir(p);
    if (st == ST_OK)
        st = client_open(p->client, &p->conf->client, ret_error);
    p->client->scope = buf_slice(&p->prefix);
    if (st == ST_OK && p->conf->waits)
        st = rollout_check_hosts(p->client, buf_slice(&p->prefix), ret_error);
    while (st == ST_OK && !p->rev && (!deadline_ns || loop_now_ns(p->client->loop) < deadline_ns)) {
        st = try_publish(p, ret_error);
        if (!deadline_ns) /* the first attempt may have waited for the user */
            deadline_ns = loop_now_ns(p->client->loop) + p->conf->client.timeout_ns;
    }
    if (st == ST_OK && !p->rev)
        st = error_set(ret_error, ST_BUSY,
                       "%s: other clients kept changing these keys, so nothing was published; retry, or raise --command-timeout",
                       p->conf->words[1]);
    return st;
}

static enum status parse_waves(struct publisher *p, const struct command_call *call, struct error *ret_error)
{
    static const char *const dependent[] = {"soak", "canary", "max-failed", "hold"};
    const struct publish_conf *conf = p->conf;
    struct option_scanner scanner;
    struct option_argument a;

    for (size_t i = 0; !conf->waves && i < sizeof dependent / sizeof *dependent; i++)
        if (command_has_option(call, dependent[i]))
            return error_set(ret_error, ST_NOT_UNDERSTOOD, "--%s needs --waves; add it, for example --waves 1,10%%,100%%", dependent[i]);
    option_scanner_init(&scanner, call->table, call->argc, call->argv);
    while (option_scanner_next(&scanner, &a))
        if (slice_is(a.name, "canary")) {
            buf_append_text(&p->canaries, a.value);
            buf_append_byte(&p->canaries, 0);
        }
    p->waves = (struct wave_options){.failed_max = (size_t)conf->max_failed, .soak_ns = conf->soak_ns, .answer_ns = conf->wait_timeout_ns};
    return conf->waves ? waves_parse(conf->waves, &p->waves, ret_error) : ST_OK;
}

static enum status run_publish(struct command_call *call, struct error *ret_error)
{
    struct publish_conf *conf = call->conf;
    struct publisher p = {.conf = conf, .client = call->client};
    enum status st;

    conf->waits |= conf->waves != NULL;
    if (!conf->waits && command_has_option(call, "wait-timeout"))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--wait-timeout needs --wait; add it to wait for the hosts");
    st = path_to_prefix(conf->words[1], &p.prefix, ret_error);
    tree_init(&p.tree, buf_slice(&p.prefix));
    publication_init(&p.publication, buf_slice(&p.prefix));
    if (st == ST_OK)
        st = parse_waves(&p, call, ret_error);
    if (st == ST_OK)
        st = note_check_message(conf->message, ret_error);
    if (st == ST_OK)
        st = delete_guard_init(&p.guard, conf->max_delete, conf->is_dry_run, ret_error);
    if (st == ST_OK)
        st = source_open(&p.source, &conf->source, call, ret_error);
    if (st == ST_OK)
        st = publish(&p, ret_error);
    tree_fini(&p.tree);
    source_close(&p.source);
    if (st == ST_OK && conf->waits && !conf->is_dry_run)
        st = wait_for_hosts(&p, ret_error);
    publication_fini(&p.publication);
    driver_fini(&p.driver);
    buf_fini(&p.canaries);
    buf_fini(&p.prefix);
    return st;
}

const struct command publish_command = {
    .name = "publish",
    .arguments = "DIR PATH",
    .summary = "Replace the keys below PATH with the files in DIR, in one revision.",
    .example = "raftctl publish ./app /app --git HEAD --max-delete 20% --wait",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct publish_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_publish,
};
