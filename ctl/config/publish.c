/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl publish: makes a directory in the store equal to a local one, in one revision. It reads the store, computes the difference
 * and commits it, and retries if the directory was changed concurrently. What does not fit into a transaction is a staged commit.
 */
#include "ctl/config/commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "ctl/config/delete_guard.h"
#include "ctl/config/mode_guard.h"
#include "ctl/config/publish_checks.h"
#include "ctl/config/repository_guard.h"
#include "ctl/config/rollback.h"
#include "ctl/config/source.h"
#include "ctl/rollout/hosts/hidden_parents.h"
#include "ctl/rollout/hosts/host_notes.h"
#include "ctl/rollout/plan/keep_lease.h"
#include "ctl/rollout/steps/procedure.h"
#include "ctl/rollout/steps/return_check.h"
#include "ctl/sign/signing.h"
#include "ctl/tree/listing.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "ctl/tree/undo.h"
#include "proto/directory_ranges.h"
#include "proto/pending.h"

struct publish_conf {
    struct client_conf client;
    const char *words[2]; /* DIR, PATH */
    int64_t confirm_ns;   /* 0: no confirmation is needed */
    int64_t wait_timeout_ns;
    struct source_conf source;
    const char *message, *waves, *key; /* NULL: not given */
    struct slice canaries, delete_limits;
    int64_t soak_ns, hold_ns, max_failed;
    bool is_dry_run, waits, is_check_only, is_ff_only;
};

static const struct option_row rows[] = {
    SOURCE_OPTIONS(struct publish_conf),
    {"ff-only", OPTION_BOOL, offsetof(struct publish_conf, is_ff_only), "false", 0, 0,
     "With --git, refuse any commit that does not contain the live one. --ff-only=false allows even an outdated one."},
    {"message", OPTION_TEXT, offsetof(struct publish_conf, message), NULL, 0, 0,
     "Why the change is made, for raftctl log. With --git, it replaces the commit's subject."},
    {"sign", OPTION_TEXT, offsetof(struct publish_conf, key), NULL, 0, 0,
     "KEY\tThe signing key, an SSH key that sync --allowed-signers checks. For a key in ssh-agent, give its public file."},
    {"max-delete", OPTION_VALUES, offsetof(struct publish_conf, delete_limits), NULL, 0, 0,
     "N|P%\tRefuse to delete more than N files, or P percent of the published files."},
    {"confirm", OPTION_DURATION, offsetof(struct publish_conf, confirm_ns), "0s", 0, PENDING_SECONDS_MAX *NS_PER_S,
     "Roll the publication back unless raftctl confirm is run within this time; 0s needs no confirmation."},
    {"wait", OPTION_BOOL, offsetof(struct publish_conf, waits), "false", 0, 0,
     "Wait until all hosts that use a changed file run it. Roll it back if one rejects it or becomes unhealthy."},
    {"wait-timeout", OPTION_DURATION, offsetof(struct publish_conf, wait_timeout_ns), "5m", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "How long to wait for another rollout to end, and for each answer of a host."},
    {"check-only", OPTION_BOOL, offsetof(struct publish_conf, is_check_only), "false", 0, 0,
     "Let the hosts render and check the change, list those that would change or reject it, and publish nothing."},
    {"waves", OPTION_TEXT, offsetof(struct publish_conf, waves), NULL, 0, 0,
     "SIZES\tTry the change on growing sets of hosts, such as 1,10%,100%, and publish it only if they stay healthy."},
    {"soak", OPTION_DURATION, offsetof(struct publish_conf, soak_ns), "1m", 0, CLIENT_NS_MAX, "How long each wave must stay healthy."},
    {"canary", OPTION_VALUES, offsetof(struct publish_conf, canaries), NULL, 0, 0, "HOST\tA host for the first wave."},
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
    struct pending_check pending;
    struct source source;
    struct delete_guard guard;
    struct tree tree;
    struct listing base; /* that a large source was compared with, until the first attempt takes it */
    bool has_base;
    bool is_done, has_checked_signatures;
    struct publish_checks checks;
    struct recording recording;
    struct rollout_options options;
    struct rollout rollout; /* used if conf->waits */
    struct preview preview; /* used otherwise */
    bool is_first_version;
};

static void publisher_fini(struct publisher *p)
{
    if (p->rollout.client)
        rollout_fini(&p->rollout);
    preview_fini(&p->preview);
    publish_checks_fini(&p->checks);
    listing_fini(&p->base);
    tree_fini(&p->tree);
    source_close(&p->source);
    buf_fini(&p->prefix);
}

/* Rounds up to whole seconds. */
static int64_t confirm_seconds(const struct publish_conf *conf)
{
    return (conf->confirm_ns + NS_PER_S - 1) / NS_PER_S;
}

static void print_published(const struct publish_conf *conf, size_t count, int64_t rev)
{
    CLEANUP(buf_fini) struct buf advice = {0};

    if (conf->confirm_ns) {
        buf_append_text(&advice, ", rolled back unless you confirm in time: raftctl confirm ");
        escape_shell_word(slice_of_text(conf->words[1]), &advice);
    }
    printf("revision %" PRId64 ": %zu change%s%s\n", rev, count, count == 1 ? "" : "s", buf_text(&advice));
}

/* A host keeps a plain publication even if its health command fails. undo refuses the first version of a directory. */
static void mention_hosts(struct publisher *p, int64_t rev)
{
    size_t count = p->preview.running_count;
    CLEANUP(buf_fini) struct buf text = {0};

    if (!count || !isatty(STDERR_FILENO))
        return;
    buf_printf(&text, "note: raftctl has not waited for the %zu host%s that this reaches; check with raftctl rollout ", count,
               count == 1 ? "" : "s");
    key_to_shell_path(buf_slice(&p->preview.directory), &text);
    if (p->is_first_version)
        buf_printf(&text, " ; undo with raftctl revert %" PRId64 " ", rev);
    else
        buf_append_text(&text, " ; undo with raftctl undo ");
    key_to_shell_path(buf_slice(&p->prefix), &text);
    fflush(stdout);
    fprintf(stderr, "%s\n", buf_text(&text));
}

static struct note note_of(const struct publisher *p)
{
    const struct git_commit *commit = &p->source.commit;
    struct note n = {.message = p->conf->message ? slice_of_text(p->conf->message) : buf_slice(&commit->subject),
                     .commit = buf_slice(&commit->id)};

    if (n.message.len > NOTE_MESSAGE_BYTES_MAX) /* only a subject can be longer */
        n.message.len = NOTE_MESSAGE_BYTES_MAX;
    return n;
}

/* It reads the old values, so it must come before the waves, during which their revision can be compacted. */
static enum status prepare_rollback(struct publisher *p, struct key_set *current, struct tree_diff *d, struct changes *ch,
                                    struct error *ret_error)
{
    rollback_add_conditions(ch, &p->pending);
    if (!ch->confirm_seconds)
        return ST_OK;
    RETURN_IF_ERROR(rollback_check_supported(p->client, current, ret_error));
    return undo_build_rollback(d, current, p->client, ch, ret_error);
}

/* A rollback makes the automatic one obsolete. If that is not canceled here, the next publication does it. */
static enum status conclude(struct publisher *p, struct error *ret_error)
{
    struct error ignored;
    enum status st;

    if (!p->conf->waits || p->conf->is_dry_run)
        return ST_OK;
    st = rollout_conclude(&p->rollout, ret_error);
    if (p->rollout.rollback_rev && p->conf->confirm_ns)
        (void)!rollback_check_none_pending(p->client, buf_slice(&p->prefix), false, &p->pending, &ignored);
    return st;
}

/* A rollout has checked the return already. */
static enum status protect_hosts(struct publisher *p, struct changes *ch, struct error *ret_error)
{
    enum status st = p->conf->waits ? ST_OK : return_check_unconfirmed(p->client, ch, &p->preview, ret_error);

    host_notes_add_pending(&p->tree, ch);
    if (st != ST_PERMISSION_DENIED)
        return st;
    fputs("note: this user may not read the reports, so raftctl cannot check whether each host could roll back\n", stderr);
    return ST_OK;
}

/* p->is_done stays false after a conflict with a concurrent change. */
static enum status commit(struct publisher *p, struct tree_diff *d, struct changes *ch, struct error *ret_error)
{
    struct note note = note_of(p);
    int64_t rev = 0;
    enum status st;

    if (!p->conf->waits && !ch->confirm_seconds)
        preview_changes(&p->preview, p->client, ch);
    if (ch->confirm_seconds)
        RETURN_IF_ERROR(protect_hosts(p, ch, ret_error)); /* it adds its own notes */
    else
        host_notes_add_for_editor_names(&note, ch);
    note_add(&note, ch->directory, ch);
    st = p->conf->waits ? rollout_commit(&p->rollout, ch, &rev, ret_error) : recording_commit(&p->recording, ch, &rev, ret_error);
    p->is_done = rev != 0;
    if (!rev)
        return st;
    if (p->conf->is_dry_run) {
        summary_print(&d->summary);
        return ST_OK;
    }
    print_published(p->conf, d->summary.count, rev);
    mention_hosts(p, rev);
    return conclude(p, ret_error);
}

/*
 * The source has caught up with the edits. Without a record the directory would stay edited, and undo --edits would remove them.
 * *ret_rev is 0 after a conflict.
 */
static enum status accept_edits(struct publisher *p, const struct listing *current, int64_t *ret_rev, struct error *ret_error)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_in_key_order(buf_slice(&p->prefix));
    CLEANUP(changes_fini) struct changes ch = {0};
    int64_t rev = 0;
    enum status st;

    changes_init(&ch, buf_slice(&p->prefix), false);
    for (unsigned i = 0; i < ranges.count; i++)
        step_list_if_unchanged(&ch.head, buf_slice(&ranges.list[i].from), buf_slice(&ranges.list[i].end), current->keys.rev, 0);
    p->recording.record.confirm_s = 0; /* there is nothing to roll back */
    p->recording.record.accepts_edits = true;
    st = recording_commit(&p->recording, &ch, &rev, ret_error);
    p->recording.record.accepts_edits = false;
    p->recording.record.confirm_s = confirm_seconds(p->conf);
    if (st == ST_PERMISSION_DENIED || st == ST_NO_SPACE || st == ST_INDEX_FULL) { /* equal files have never needed a write */
        fprintf(stderr, "raftctl: warning: the directory still counts as edited: %s\n", ret_error->text);
        rev = current->keys.rev;
    } else if (st != ST_OK) {
        return st;
    }
    *ret_rev = rev;
    return ST_OK;
}

static enum status conclude_unchanged(struct publisher *p, const struct listing *current, bool is_edited, struct error *ret_error)
{
    const struct publish_conf *conf = p->conf;
    int64_t rev = current->keys.rev;

    if (is_edited && !conf->is_dry_run && !conf->is_check_only)
        RETURN_IF_ERROR(accept_edits(p, current, &rev, ret_error));
    p->is_done = rev != 0;
    if (!p->is_done)
        return ST_OK;
    if (!conf->is_dry_run)
        printf("revision %" PRId64 ": nothing to change\n", rev);
    return conf->is_check_only ? ST_OK : conclude(p, ret_error);
}

static enum status publish_diff(struct publisher *p, struct listing *current, struct tree_diff *d, struct changes *ch,
                                struct error *ret_error)
{
    const struct publish_conf *conf = p->conf;
    bool has_writes = d->summary.count || d->has_touched;
    const struct rollout_change change = {has_writes ? ch : NULL, current, d->summary.count, note_of(p).message};
    bool is_ready = true, is_edited;

    /* Even if there is no difference: the files may be about to be rolled back. */
    RETURN_IF_ERROR(rollback_check_none_pending(p->client, buf_slice(&p->prefix), ch->is_dry_run, &p->pending, ret_error));
    if (has_writes && conf->source.ref)
        RETURN_IF_ERROR(publish_check_commit(&p->checks, current, ch, ret_error));
    is_edited = publish_check_edits(&p->checks, current, ch);
    if (has_writes && !p->has_checked_signatures) {
        RETURN_IF_ERROR(signing_warn(ch, conf->key != NULL, p->client, ret_error));
        RETURN_IF_ERROR(hidden_warn(p->client, p->pending.top, ret_error));
        p->has_checked_signatures = true;
    }
    if (has_writes)
        RETURN_IF_ERROR(prepare_rollback(p, &current->keys, d, ch, ret_error));
    if (!conf->waits || conf->is_dry_run)
        RETURN_IF_ERROR(plan_check_none(p->client, buf_slice(&p->prefix), ret_error));
    if (conf->waits && (has_writes || !conf->is_check_only))
        RETURN_IF_ERROR(rollout_prepare(&p->rollout, &change, &is_ready, ret_error));
    if (!is_ready)
        return ST_OK;
    if (has_writes && !conf->is_check_only)
        return commit(p, d, ch, ret_error);
    p->is_done = true;
    return has_writes ? ST_OK : conclude_unchanged(p, current, is_edited, ret_error);
}

/* The deletions come before the modes, because a wrong PATH or a failed build explains both. */
static enum status check_guards(struct publisher *p, const struct listing *current, struct tree_diff *d, struct error *ret_error)
{
    enum status st = repository_guard_check(&p->source, p->client, current, &p->tree, &d->summary, ret_error);

    if (st == ST_OK) {
        RETURN_IF_ERROR(delete_guard_check(&p->guard, p->client, current, &p->tree, d, ret_error));
        st = mode_guard_check(current, &p->tree, &d->summary, &p->source.chmod, ret_error);
    }
    if (st == ST_BAD_ARGUMENT && p->conf->is_dry_run) /* the list shows all that the message sums up */
        summary_print(&d->summary);
    return st;
}

/* The store may have changed a file whose content the tree has dropped. */
static enum status read_current(struct publisher *p, struct listing *current, struct error *ret_error)
{
    if (p->has_base) {
        p->has_base = false;
        listing_take(current, &p->base);
        return ST_OK;
    }
    RETURN_IF_ERROR(listing_read_comparable(current, p->client, buf_slice(&p->prefix), 0, ret_error));
    return source_values_reload(&p->source.origin, &p->tree, &current->keys, ret_error);
}

static enum status try_publish(struct publisher *p, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing current = {0};
    CLEANUP(tree_diff_fini) struct tree_diff d = {0};
    CLEANUP(changes_fini) struct changes ch = {0};
    int64_t keep_rev = 0;

    RETURN_IF_ERROR(read_current(p, &current, ret_error));
    p->is_first_version = !listing_has_files(&current);
    if (p->conf->key)
        RETURN_IF_ERROR(signing_keep_stored(&p->tree, &current, p->client, ret_error));
    changes_init(&ch, buf_slice(&p->prefix), p->conf->is_dry_run || p->conf->is_check_only);
    ch.confirm_seconds = confirm_seconds(p->conf);
    /* After a restore, a host keeps its own files until the store writes one of them, so equal files need a write too. */
    if (current.keys.is_raftd && !p->is_first_version)
        RETURN_IF_ERROR(keep_lease_read(p->client, 0, &keep_rev, ret_error));
    tree_diff_compute(&d, &current.keys, &p->tree, keep_rev, &ch);
    RETURN_IF_ERROR(check_guards(p, &current, &d, ret_error));
    return publish_diff(p, &current, &d, &ch, ret_error);
}

static enum status open_client(struct publisher *p, struct error *ret_error)
{
    RETURN_IF_ERROR(client_open(p->client, &p->conf->client, ret_error));
    p->client->scope = buf_slice(&p->prefix);
    return ST_OK;
}

static enum status read_base(void *arg, const struct key_set **ret_keys, struct error *ret_error)
{
    struct publisher *p = arg;

    RETURN_IF_ERROR(open_client(p, ret_error));
    RETURN_IF_ERROR(listing_read_comparable(&p->base, p->client, buf_slice(&p->prefix), 0, ret_error));
    p->has_base = true;
    *ret_keys = &p->base.keys;
    return ST_OK;
}

static enum status read_source(struct publisher *p, struct error *ret_error)
{
    const struct publish_conf *conf = p->conf;
    const struct source_base base = {SOURCE_FOR_PUBLISH, read_base, p};

    RETURN_IF_ERROR(source_open(&p->source, &conf->source, ret_error));
    RETURN_IF_ERROR(source_read(&p->source, conf->words[0], &base, &p->tree, ret_error));
    source_warn(&p->source, &p->tree);
    return conf->key ? signing_sign(&p->tree, conf->key, conf->is_check_only || conf->is_dry_run, ret_error) : ST_OK;
}

static enum status publish(struct publisher *p, enum commit_policy policy, struct error *ret_error)
{
    int64_t deadline_ns;

    p->checks = (struct publish_checks){.client = p->client,
                                        .source = p->conf->words[0],
                                        .commit = buf_text(&p->source.commit.id),
                                        .commit_time_s = p->source.commit.time_s,
                                        .policy = policy};
    p->recording = (struct recording){.client = p->client, .prefix = buf_slice(&p->prefix), .record = record_begin(ACTION_PUBLISH)};
    p->recording.record.message = note_of(p).message;
    p->recording.record.commit = note_of(p).commit;
    p->recording.record.commit_time_s = p->source.commit.time_s;
    p->recording.record.confirm_s = confirm_seconds(p->conf);
    if (p->conf->waits)
        rollout_init(&p->rollout, p->client, buf_slice(&p->prefix), &p->options, &p->recording);
    RETURN_IF_ERROR(try_publish(p, ret_error)); /* the first attempt may wait for the user, or for its turn */
    deadline_ns = loop_now_ns(p->client->loop) + p->conf->client.timeout_ns;
    while (!p->is_done && loop_now_ns(p->client->loop) < deadline_ns)
        RETURN_IF_ERROR(try_publish(p, ret_error));
    if (!p->is_done)
        return error_set(ret_error, ST_BUSY,
                         "%s: other clients kept changing these keys, so nothing was published; retry, or raise --command-timeout",
                         p->conf->words[1]);
    return ST_OK;
}

static enum rollout_mode mode_of(const struct publish_conf *conf)
{
    if (conf->is_check_only)
        return ROLLOUT_CHECK;
    return conf->waves ? ROLLOUT_WAVES : ROLLOUT_WAIT;
}

/* --check-only replaces nothing, and the branch of a merge request is often older than the live commit. */
static enum commit_policy policy_of(const struct command_call *call)
{
    const struct publish_conf *conf = call->conf;

    if (conf->is_ff_only)
        return REFUSE_UNMERGED;
    return conf->is_check_only || command_has_option(call, "ff-only") ? REFUSE_NONE : REFUSE_OUTDATED;
}

static enum status parse_waves(struct publisher *p, const struct command_call *call, struct error *ret_error)
{
    static const char *const dependent[] = {"soak", "canary", "max-failed", "hold"};
    const struct publish_conf *conf = p->conf;

    for (size_t i = 0; !conf->waves && i < COUNT_OF(dependent); i++)
        if (command_has_option(call, dependent[i]))
            return error_set(ret_error, ST_NOT_UNDERSTOOD, "--%s needs --waves; add it, for example --waves 1,10%%,100%%", dependent[i]);
    p->options = (struct rollout_options){.mode = mode_of(conf),
                                          .waves = {.failed_max = conf->is_check_only ? SIZE_MAX : (size_t)conf->max_failed,
                                                    .soak_ns = conf->soak_ns,
                                                    .answer_ns = conf->wait_timeout_ns},
                                          .canaries = conf->canaries,
                                          .hold_s = (conf->hold_ns + NS_PER_S - 1) / NS_PER_S,
                                          .is_signed = conf->key != NULL,
                                          .is_dry_run = conf->is_dry_run};
    return conf->waves ? waves_parse(conf->waves, &p->options.waves, ret_error) : ST_OK;
}

static enum status run_publish(struct command_call *call, struct error *ret_error)
{
    struct publish_conf *conf = call->conf;
    CLEANUP(publisher_fini) struct publisher p = {.conf = conf, .client = call->client};

    conf->waits |= conf->waves || conf->is_check_only;
    if (conf->is_check_only && conf->is_dry_run)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--check-only asks the hosts, and --dry-run does not; give one of them");
    if (!conf->waits && command_has_option(call, "wait-timeout"))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--wait-timeout needs --wait; add it to wait for the hosts");
    if (conf->is_ff_only && !conf->source.ref)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--ff-only compares commits, so it needs --git; add --git HEAD");
    if (conf->key && !*conf->key) /* probably an unset variable */
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--sign is empty; give the file of an SSH key");
    RETURN_IF_ERROR(path_to_prefix(conf->words[1], &p.prefix, ret_error));
    tree_init(&p.tree, buf_slice(&p.prefix));
    RETURN_IF_ERROR(parse_waves(&p, call, ret_error));
    RETURN_IF_ERROR(note_check_message(conf->message, ret_error));
    RETURN_IF_ERROR(delete_guard_init(&p.guard, conf->delete_limits, conf->is_dry_run, conf->is_check_only, ret_error));
    RETURN_IF_ERROR(read_source(&p, ret_error));
    if (p.has_base) /* signing may have waited for the user */
        p.has_base = listing_renew(&p.base, p.client, buf_slice(&p.prefix));
    else
        RETURN_IF_ERROR(open_client(&p, ret_error));
    return publish(&p, policy_of(call), ret_error);
}

const struct command publish_command = {
    .name = "publish",
    .arguments = "DIR PATH",
    .summary = "Replace the keys below PATH with the files in DIR, in one revision.",
    .details = "Use it to release a configuration: mounts see all new files at once, and each machine that runs raftctl sync installs\n"
               "them. With --wait or --waves, the command follows those machines, and undoes the change if one of them fails.",
    .example = "raftctl publish ./app /app --git HEAD --max-delete 20% --wait",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct publish_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_publish,
};
