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
#include "ctl/config/revert.h"
#include "ctl/config/rollback.h"
#include "ctl/rollout/wait.h"
#include "proto/pending.h"

#define ROLLED_BACK_BYTES 64 /* of an error message, kept free for the outcome of the rollback */

struct publish_conf {
    struct client_conf client;
    const char *words[2]; /* DIR, PATH */
    int64_t confirm_ns;   /* 0: no confirmation is needed */
    int64_t wait_timeout_ns;
    bool is_dry_run, waits;
};

static const struct option_row rows[] = {
    {"confirm", OPTION_DURATION, offsetof(struct publish_conf, confirm_ns), "0s", 0, PENDING_SECONDS_MAX *NS_PER_S,
     "Roll the publication back unless raftctl confirm is run within this time; 0s needs no confirmation."},
    {"wait", OPTION_BOOL, offsetof(struct publish_conf, waits), "false", 0, 0,
     "Wait until all hosts that sync PATH have applied the revision. Roll it back if one rejects it."},
    {"wait-timeout", OPTION_DURATION, offsetof(struct publish_conf, wait_timeout_ns), "5m", CLIENT_NS_MIN, CLIENT_NS_MAX,
     "How long --wait waits for the hosts."},
    {"dry-run", OPTION_BOOL, offsetof(struct publish_conf, is_dry_run), "false", 0, 0,
     "Check and print the changes without committing them."},
};

struct publisher {
    const struct publish_conf *conf;
    struct client *client;
    struct buf prefix; /* of the directory in the store */
    struct slice top;  /* highest parent that is checked for unconfirmed publications */
    struct diff_ranges ranges;
    struct local_tree tree;
    int64_t rev; /* a revision at which the directory equals the tree; 0 until then */
    bool has_changed;
};

/* Adds the writes of the difference, and the conditions that what it was computed from is unchanged. */
static void add_changes(const struct publisher *p, const struct key_set *current, const struct tree_diff *d, struct txn_batch *c)
{
    const struct diff_ranges *r = &p->ranges;
    const Mvccpb__KeyValue *own = key_set_find(current, buf_slice(&r->own));
    struct buf end = {0};

    txn_batch_if_rev(c, buf_slice(&r->own), own ? own->mod_revision : 0);
    txn_batch_if_none_newer(c, buf_slice(&r->below), buf_slice(&r->below_end), current->rev);
    txn_batch_if_none_newer(c, buf_slice(&r->content), buf_slice(&r->content_end), current->rev);
    for (size_t i = 0; i < d->target_count; i++) {
        const struct target_key *w = &d->targets[i];
        if (!w->is_stamp && key_set_find(current, w->key))
            txn_batch_if_exists(c, w->key);
        if (w->is_written)
            txn_batch_put(c, w->key, w->value);
    }
    for (size_t i = 0; i < d->removed_count; i++) {
        buf_clear(&end);
        buf_append_slice(&end, d->removed[i].last);
        buf_append_byte(&end, 0);
        txn_batch_delete(c, d->removed[i].from, buf_slice(&end));
    }
    buf_fini(&end);
}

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

static enum status commit_txn(struct publisher *p, const struct key_set *current, const struct tree_diff *d, int64_t *ret_rev,
                              struct error *ret_error)
{
    struct txn_batch c;
    enum status st = ST_OK;

    txn_batch_init(&c, 2 * d->target_count + d->removed_count + 5 + buf_len(&p->prefix) / 2, buf_slice(&p->prefix));
    if (p->conf->is_dry_run)
        txn_batch_set_dry_run(&c);
    add_changes(p, current, d, &c);
    rollback_add_conditions(&c, buf_slice(&p->prefix), p->top);
    if (p->conf->confirm_ns)
        st = rollback_add(&c, buf_slice(&p->prefix), confirm_seconds(p->conf), d, current, ret_error);
    if (st == ST_OK)
        st = txn_batch_commit(&c, p->client, ret_rev, ret_error);
    txn_batch_fini(&c);
    return st;
}

static void stage_if_unchanged(const struct key_set *current, const struct buf *from, const struct buf *end, struct step_list *steps)
{
    size_t keys = key_set_lower_bound(current, buf_slice(end)) - key_set_lower_bound(current, buf_slice(from));

    step_list_if_unchanged(steps, buf_slice(from), buf_slice(end), current->rev, keys);
}

/* Has the effect of add_changes, but needs no condition per file. */
static void stage_changes(const struct publisher *p, const struct key_set *current, const struct tree_diff *d, struct staged_commit *s)
{
    const struct diff_ranges *r = &p->ranges;
    const Mvccpb__KeyValue *own = key_set_find(current, buf_slice(&r->own));

    step_list_if_rev(&s->head, buf_slice(&r->own), slice_of(NULL, 0), own ? own->mod_revision : 0);
    stage_if_unchanged(current, &r->below, &r->below_end, &s->head);
    stage_if_unchanged(current, &r->content, &r->content_end, &s->head);
    for (size_t i = 0; i < d->removed_count; i++)
        for (size_t k = key_set_lower_bound(current, d->removed[i].from);
             k < current->count && slice_compare(key_of(current->list[k]), d->removed[i].last) <= 0; k++) {
            step_list_begin(&s->changes, false);
            step_list_delete(&s->changes, key_of(current->list[k]));
        }
    for (size_t i = 0; i < d->target_count; i++)
        if (d->targets[i].is_written) {
            step_list_begin(&s->changes, false);
            step_list_put(&s->changes, d->targets[i].key, d->targets[i].value);
        }
}

static enum status commit_staged(struct publisher *p, const struct key_set *current, const struct tree_diff *d, int64_t *ret_rev,
                                 struct error *ret_error)
{
    struct staged_commit s;
    enum status st;

    staged_commit_init(&s, buf_slice(&p->prefix));
    s.is_dry_run = p->conf->is_dry_run;
    stage_changes(p, current, d, &s);
    rollback_stage(&s, p->top, confirm_seconds(p->conf), d, current);
    st = staged_commit_run(&s, p->client, ret_rev, ret_error);
    staged_commit_fini(&s);
    return st;
}

/* Returns the size of the values that a transaction would carry: the new ones, and with --confirm the old ones too. */
static size_t txn_value_bytes(const struct publisher *p, const struct key_set *current, const struct tree_diff *d)
{
    size_t bytes = 0, old_bytes = 0;

    for (size_t i = 0; i < current->count; i++)
        old_bytes += current->list[i]->value.len;
    for (size_t i = 0; i < d->target_count; i++) {
        const Mvccpb__KeyValue *kept = d->targets[i].is_written ? NULL : key_set_find(current, d->targets[i].key);
        bytes += d->targets[i].is_written ? d->targets[i].value.len : 0;
        old_bytes -= kept ? kept->value.len : 0;
    }
    return bytes + (p->conf->confirm_ns ? old_bytes : 0);
}

/* *ret_rev is 0 after a conflict with a concurrent change. */
static enum status commit_diff(struct publisher *p, const struct key_set *current, const struct tree_diff *d, int64_t *ret_rev,
                               struct error *ret_error)
{
    enum status st;

    if (staged_commit_is_needed(d->target_count, txn_value_bytes(p, current, d)) && staged_commit_is_supported(p->client))
        return commit_staged(p, current, d, ret_rev, ret_error);
    st = commit_txn(p, current, d, ret_rev, ret_error);
    return status_is_size_limit(st) && staged_commit_is_supported(p->client) ? commit_staged(p, current, d, ret_rev, ret_error) : st;
}

static enum status try_publish(struct publisher *p, struct error *ret_error)
{
    struct key_set current;
    struct tree_diff d = {0};
    int64_t rev = 0;
    enum status st;

    key_set_init(&current);
    st = diff_ranges_read(&p->ranges, p->client, &current, ret_error);
    if (st == ST_OK) {
        tree_diff_compute(&d, &p->ranges, &current, &p->tree);
        /* Even if there is no difference: the files may be about to be rolled back. */
        st = rollback_check_none_pending(p->client, buf_slice(&p->prefix), p->conf->is_dry_run, &p->top, ret_error);
    }
    if (st == ST_OK && !d.summary.count) {
        if (!p->conf->is_dry_run)
            printf("revision %" PRId64 ": nothing to change\n", current.rev);
        p->rev = current.rev;
    }
    if (st == ST_OK && !p->rev && p->conf->confirm_ns)
        st = rollback_check_supported(p->client, &current, ret_error);
    if (st == ST_OK && !p->rev) {
        st = commit_diff(p, &current, &d, &rev, ret_error);
        p->rev = rev;
        p->has_changed = rev != 0;
    }
    if (rev && p->conf->is_dry_run)
        change_list_print(&d.summary);
    else if (rev)
        print_published(p->conf, d.summary.count, rev);
    tree_diff_fini(&d);
    key_set_fini(&current);
    return st;
}

/* Reverts a rejected publication and waits for the hosts again. Adds the outcome to the error, which names the host. */
static void roll_back(struct publisher *p, struct error *error)
{
    struct error rejection = *error, failure;
    struct revert_request request = {.key = buf_slice(&p->prefix), .rev = p->rev};
    int64_t rev;
    bool is_rejected;

    if (revert_run(&request, p->client, &rev, &failure) != ST_OK) {
        error_set(error, ST_STALE, "the rollback of revision %" PRId64 " failed (%s) after a rejection: %s", p->rev, failure.text,
                  rejection.text);
        return;
    }
    fflush(stdout);
    /* This cancels the automatic rollback, which is obsolete now. Otherwise the next publication does that. */
    if (p->conf->confirm_ns)
        (void)!rollback_check_none_pending(p->client, request.key, false, &p->top, &failure);
    if (rollout_wait(p->client, request.key, rev, p->conf->wait_timeout_ns, &is_rejected, &failure) != ST_OK)
        fprintf(stderr, "raftctl: warning: after the rollback: %s\n", failure.text);
    error_set(error, ST_STALE, "%.*s; rolled back in revision %" PRId64, (int)sizeof rejection.text - ROLLED_BACK_BYTES, rejection.text,
              rev);
}

static enum status wait_for_hosts(struct publisher *p, struct error *ret_error)
{
    bool is_rejected = false;
    enum status st;

    fflush(stdout);
    st = rollout_wait(p->client, buf_slice(&p->prefix), p->rev, p->conf->wait_timeout_ns, &is_rejected, ret_error);
    if (st != ST_OK && is_rejected && p->has_changed)
        roll_back(p, ret_error);
    return st;
}

static enum status publish(const struct publish_conf *conf, struct client *client, struct error *ret_error)
{
    struct publisher p = {.conf = conf, .client = client};
    int64_t deadline_ns;
    enum status st = path_to_prefix(conf->words[1], &p.prefix, ret_error);

    if (st != ST_OK) {
        buf_fini(&p.prefix);
        return st;
    }
    diff_ranges_init(&p.ranges, buf_slice(&p.prefix));
    st = local_tree_read(&p.tree, conf->words[0], buf_slice(&p.prefix), ret_error);
    if (st == ST_OK)
        st = client_open(client, &conf->client, ret_error);
    client->scope = buf_slice(&p.prefix);
    if (st == ST_OK && conf->waits)
        st = rollout_check_hosts(client, buf_slice(&p.prefix), ret_error);
    deadline_ns = st == ST_OK ? loop_now_ns(client->loop) + conf->client.timeout_ns : 0;
    do
        st = st == ST_OK ? try_publish(&p, ret_error) : st;
    while (st == ST_OK && !p.rev && loop_now_ns(client->loop) < deadline_ns);
    if (st == ST_OK && !p.rev)
        st = error_set(ret_error, ST_BUSY,
                       "%s: other clients kept changing these keys, so nothing was published; retry, or raise --command-timeout",
                       conf->words[1]);
    local_tree_fini(&p.tree);
    if (st == ST_OK && conf->waits && !conf->is_dry_run)
        st = wait_for_hosts(&p, ret_error);
    diff_ranges_fini(&p.ranges);
    buf_fini(&p.prefix);
    return st;
}

static enum status run_publish(struct command_call *call, struct error *ret_error)
{
    const struct publish_conf *conf = call->conf;

    if (!conf->waits && command_has_option(call, "wait-timeout"))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--wait-timeout needs --wait; add it to wait for the hosts");
    return publish(conf, call->client, ret_error);
}

const struct command publish_command = {
    .name = "publish",
    .arguments = "DIR PATH",
    .summary = "Replace the keys below PATH with the files in DIR, in one revision.",
    .example = "raftctl publish ./app /app --wait",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct publish_conf),
    COMMAND_ROWS(rows),
    .run_fn = run_publish,
};
