/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/report/hosts.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/invariant.h"
#include "common/mem.h"
#include "proto/fields.h"

#define NAME_BYTES_SHOWN 128u
#define ERROR_BYTES_SHOWN 768u
#define DELETED_REMEDY "The directory does not exist. To forget its hosts, add --forget-missing to: raftctl rollout"
#define NO_PROBLEM PROBLEM_COUNT

static const struct {
    const char *name;
    enum problem_id problem;
} states[TALLY_STATE_COUNT] = {
    [TALLY_UNHEALTHY] = {"unhealthy", PROBLEM_HOSTS_UNHEALTHY},
    [TALLY_REJECTED] = {"rejected", PROBLEM_HOSTS_REJECTING},
    [TALLY_MODIFIED] = {"modified", PROBLEM_HOSTS_MODIFIED},
    [TALLY_MISSING] = {"missing", PROBLEM_HOSTS_MISSING},
    [TALLY_CANDIDATE] = {"candidate", NO_PROBLEM},
    [TALLY_PENDING] = {"pending", NO_PROBLEM},
    [TALLY_UNKNOWN] = {"unknown", NO_PROBLEM},
    [TALLY_APPLIED] = {"applied", NO_PROBLEM},
};

/* ---- texts ---- */

static char *copy_escaped(struct arena *a, struct slice name, size_t bytes_max)
{
    CLEANUP(buf_fini) struct buf text = {0};

    escape_name(slice_of(name.data, MIN(name.len, bytes_max)), &text);
    return report_text(a, buf_text(&text));
}

/* The error is escaped already. escape_message cuts it between characters. */
static char *copy_error(struct arena *a, struct slice error)
{
    char shown[ERROR_BYTES_SHOWN];
    CLEANUP(buf_fini) struct buf text = {0};

    buf_append_slice(&text, error);
    escape_message(buf_text(&text), shown, sizeof shown);
    return report_text(a, shown);
}

static struct slice path_of(const Raftfs__DirectoryReport *d)
{
    return slice_of(d->prefix.data, d->prefix.len - (d->prefix.len > 1));
}

/* ---- hosts ---- */

void host_tally_init(struct host_tally *t, struct arena *a, struct slice prefix, const struct tree_version *tree)
{
    Raftfs__DirectoryReport *d = arena_alloc(a, sizeof *d);

    *t = (struct host_tally){.arena = a, .tree = tree, .directory = d};
    raftfs__directory_report__init(d);
    d->prefix = field_of_slice(arena_copy(a, prefix));
    d->path = copy_escaped(a, path_of(d), prefix.len);
    d->health = report_text(a, severity_name(SEVERITY_OK));
    d->revision = tree ? tree->changed_rev : 0;
    d->key_count = tree ? tree->key_count : 0;
}

static Raftfs__HostReport *describe_host(struct arena *a, struct slice name, const struct report *r, bool is_alive)
{
    Raftfs__HostReport *h = arena_alloc(a, sizeof *h);

    raftfs__host_report__init(h);
    h->name = copy_escaped(a, name, NAME_BYTES_SHOWN);
    h->revision = r->rev;
    h->time = r->time_s > 0 && r->time_s <= UINT32_MAX ? r->time_s : 0;
    h->error = copy_error(a, r->error);
    if (is_alive && r->health != HEALTH_UNKNOWN)
        h->health = report_text(a, health_name(r->health));
    if (is_alive && r->health == HEALTH_FAILING)
        h->health_error = copy_error(a, r->health_error);
    if (r->answer == ANSWER_REJECTED) {
        h->rejected_plan = r->prepared;
        h->plan_error = copy_error(a, r->answer_error);
    }
    return h;
}

static void add_affected(struct arena *a, struct affected_hosts *hosts, struct slice name)
{
    if (hosts->count < HOSTS_NAMED_MAX)
        hosts->names[hosts->count] = copy_escaped(a, name, NAME_BYTES_SHOWN);
    hosts->count++;
}

static bool was_failing(const struct report *r)
{
    return r->health == HEALTH_FAILING || (r->error.len && !r->is_modified);
}

static bool is_outdated(const struct host_tally *t, const struct report *r)
{
    return was_failing(r) || (t->tree && !report_has_seen(r, t->tree));
}

bool host_tally_needs_files(const struct host_tally *t, const struct report *r)
{
    if (!t->tree || t->is_deleted)
        return false;
    if (was_failing(r) || r->candidate)
        return false;
    if (r->cluster_id && r->cluster_id != t->tree->cluster_id) /* its revisions mean nothing here */
        return false;
    return r->seen_rev > 0 && !report_has_seen(r, t->tree);
}

void host_tally_add(struct host_tally *t, struct slice name, const struct report *r, bool is_alive, bool has_same_files)
{
    /* A missing host may be retired, so it does not count as failing. The error of a modified host only names the files. */
    const bool applies[TALLY_STATE_COUNT] = {
        [TALLY_UNHEALTHY] = is_alive && r->health == HEALTH_FAILING,
        [TALLY_REJECTED] = is_alive && r->error.len && !r->is_modified,
        [TALLY_MODIFIED] = is_alive && r->is_modified,
        [TALLY_MISSING] = !is_alive,
        [TALLY_CANDIDATE] = r->candidate != 0,
        [TALLY_PENDING] = t->tree && !report_has_seen(r, t->tree),
        [TALLY_UNKNOWN] = !t->tree,
    };
    struct host_group *worst = &t->groups[TALLY_APPLIED];
    bool may_lack_files = !t->is_deleted && !has_same_files;

    for (unsigned state = TALLY_APPLIED; state-- > 0;) {
        if (!applies[state])
            continue;
        worst = &t->groups[state];
        add_affected(t->arena, &worst->affected, name);
    }
    if (!is_alive && may_lack_files && is_outdated(t, r))
        add_affected(t->arena, &t->outdated, name);
    if (worst->count < HOSTS_LISTED_MAX)
        worst->listed[worst->count] = describe_host(t->arena, name, r, is_alive);
    worst->count++;
    t->directory->host_count++;
}

/* ---- the directory ---- */

/* Adds a problem, and returns its severity. */
static enum severity add_problem(struct host_tally *t, enum problem_id id, const struct affected_hosts *g)
{
    const struct problem_type *type = &problem_types[id];
    bool is_missing = problem_is_of_missing_hosts(type->code);
    Raftfs__DirectoryReport *d = t->directory;
    unsigned total = d->host_count - (is_missing ? 0 : t->groups[TALLY_MISSING].count);
    enum severity severity = g->count == total && !(is_missing && t->is_deleted) ? problem_severity_max(id) : type->severity;
    CLEANUP(buf_fini) struct buf text = {0};
    Raftfs__Problem *p;

    buf_printf(&text, "%s %s %u of %u %shost%s", d->path, type->title, g->count, total, is_missing ? "" : "running ",
               total == 1 ? "" : "s");
    for (unsigned i = 0; i < g->count && i < HOSTS_NAMED_MAX; i++)
        buf_printf(&text, "%s %s", i ? "," : ":", g->names[i]);
    if (g->count > HOSTS_NAMED_MAX)
        buf_printf(&text, " and %u more", g->count - HOSTS_NAMED_MAX);
    p = report_new_problem(t->arena, id, buf_text(&text));
    buf_clear(&text);
    if (id == PROBLEM_HOSTS_REJECTING || id == PROBLEM_HOSTS_UNHEALTHY) {
        buf_append_text(&text, "If an edit is the cause, raftctl undo ");
        escape_shell_word(path_of(d), &text);
        buf_append_text(&text, " --edits takes it back. ");
    }
    buf_printf(&text, "%s ", is_missing && t->is_deleted ? DELETED_REMEDY : type->remedy);
    escape_shell_word(path_of(d), &text);
    p->remedy = report_text(t->arena, buf_text(&text));
    p->severity = report_text(t->arena, severity_name(severity));
    p->path = d->path;
    report_merge_problems(t->arena, &d->problems, &d->n_problems, &p, 1);
    if (id != PROBLEM_HOSTS_OUTDATED) /* `health` leaves it out; see report.proto */
        report_worsen(t->arena, &d->health, severity);
    return severity;
}

static void add_group(struct host_tally *t, enum tally_state state, enum severity severity)
{
    const struct host_group *g = &t->groups[state];
    Raftfs__DirectoryReport *d = t->directory;
    Raftfs__HostCount *c = arena_alloc(t->arena, sizeof *c);

    raftfs__host_count__init(c);
    c->state = report_text(t->arena, states[state].name);
    c->severity = report_text(t->arena, severity_name(severity));
    c->count = g->count;
    d->states = field_grow(t->arena, d->states, d->n_states);
    d->states[d->n_states++] = c;
    for (unsigned i = 0; i < g->count && d->n_hosts < HOSTS_LISTED_MAX; i++) {
        g->listed[i]->state = c->state;
        g->listed[i]->severity = c->severity;
        d->hosts = field_grow(t->arena, d->hosts, d->n_hosts);
        d->hosts[d->n_hosts++] = g->listed[i];
    }
}

Raftfs__DirectoryReport *host_tally_finish(struct host_tally *t)
{
    for (enum tally_state state = 0; state < TALLY_STATE_COUNT; state++) {
        enum severity severity = state == TALLY_APPLIED ? SEVERITY_OK : SEVERITY_NOTICE;
        if (states[state].problem != NO_PROBLEM && t->groups[state].affected.count)
            severity = add_problem(t, states[state].problem, &t->groups[state].affected);
        if (state == TALLY_MISSING && t->outdated.count)
            severity = add_problem(t, PROBLEM_HOSTS_OUTDATED, &t->outdated);
        if (t->groups[state].count)
            add_group(t, state, severity);
    }
    return t->directory;
}

Raftfs__DirectoryReport *directory_copy(struct arena *a, const Raftfs__DirectoryReport *d)
{
    uint8_t *bytes = mem_alloc(raftfs__directory_report__get_packed_size(d));
    Raftfs__DirectoryReport *copy = raftfs__directory_report__unpack(&a->allocator, raftfs__directory_report__pack(d, bytes), bytes);

    INVARIANT(copy);
    free(bytes);
    return copy;
}

static int compare_directories(const void *left, const void *right)
{
    const Raftfs__DirectoryReport *l = *(void *const *)left, *r = *(void *const *)right;
    int order = (int)report_directory_severity(r) - (int)report_directory_severity(l);

    return order ? order : slice_compare(slice_of_field(l->prefix), slice_of_field(r->prefix));
}

void directories_sort(Raftfs__DirectoryReport **list, size_t count)
{
    if (count)
        qsort(list, count, sizeof(Raftfs__DirectoryReport *), compare_directories);
}
