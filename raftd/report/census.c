/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/report/census.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "proto/directory_ranges.h"
#include "raftd/report/comparison.h"

/* The unit of work is the visit of one key in the index. Parsing two bytes takes about as long. */
#define BATCH_WORK 32768u
#define RECORD_WORK 32u
#define DIRECTORY_WORK 512u
#define COMPARISON_WORK_MAX (1u << 26) /* of a pass, a few seconds: a short report can name a large file */
#define BATCH_GAP_NS NS_PER_MS
#define ARENA_BYTES 4096u
#define STILL_READING "this member is still reading their latest reports"
#define TOO_MANY "too many directories have reports"
#define ALL_REPORTS ROLLOUT_KEY_BEGIN "/"

struct entry {
    Raftfs__DirectoryReport *directory;
    struct slice begin; /* of the keys of its reports */
    struct mvcc_mod_range reports;
};

struct result {
    struct arena arena;
    struct entry *entries; /* sorted by `begin` */
    size_t count, cap;
    Raftfs__DirectoryReport **sorted;
    mvcc_rev rev; /* at the start of the pass; 0: there has been none */
    int64_t end_ns;
    const char *gap; /* why some hosts were not examined, or NULL */
    bool has_failed; /* a read has failed or a comparison was put off, so the pass is repeated even if the store is unchanged */
};

/* A version of the whole directory that missing hosts have. */
struct compared_version {
    int64_t rev, key_count;
    bool is_same;
};

/* The steps for one directory, in order. STEP_COMPARE interrupts STEP_READ for one host. */
enum step { STEP_IDLE, STEP_FIND, STEP_SCAN_TREE, STEP_SCAN_REPORTS, STEP_READ, STEP_COMPARE };

struct census {
    struct loop *loop;
    struct node *node;
    void (*done_fn)(void *arg);
    void *arg;
    struct loop_timer timer;
    struct result last, next;
    int64_t work_ns, paused_until_ns;
    unsigned work_left;       /* in this batch */
    uint64_t comparison_work; /* in this pass */

    /* the current directory */
    enum step step;
    unsigned range;       /* in STEP_SCAN_TREE: its index in directory_ranges_of */
    struct buf from, end; /* the keys that the step has still to visit */
    struct buf prefix, begin, scratch;
    struct mvcc_mod_range files, reports;
    bool has_files;
    bool is_reusable; /* the verdict is complete, and no report has been written since the scan */
    int64_t read_count;
    struct tree_version tree;
    struct host_tally tally;
    struct arena tally_arena, report_arena;
    struct compared_version versions[CENSUS_VERSIONS_MAX];
    unsigned version_count;
    bool has_whole_budget; /* no earlier directory of this pass has compared files */

    /* the current host; its texts are in report_arena */
    struct slice name;
    struct report report;
    struct comparison comparison;
};

static void result_fini(struct result *r)
{
    arena_fini(&r->arena);
    free(r->entries);
}

static void result_init(struct result *r)
{
    *r = (struct result){0};
    arena_init_small(&r->arena, ARENA_BYTES);
}

static void spend(struct census *c, uint64_t work)
{
    c->work_left -= work < c->work_left ? (unsigned)work : c->work_left;
}

static void set_key(struct buf *key, struct slice value)
{
    buf_clear(key);
    buf_append_slice(key, value);
}

/* `prefix` ends with a slash. */
static void set_end(struct buf *end, struct slice prefix)
{
    set_key(end, slice_of(prefix.data, prefix.len - 1));
    buf_append_byte(end, '/' + 1);
}

static void begin_step(struct census *c, enum step step, struct slice prefix)
{
    c->step = step;
    set_key(&c->from, prefix);
    set_end(&c->end, prefix);
}

static struct mvcc_span rest_of_step(const struct census *c)
{
    return mvcc_span_of(buf_slice(&c->from), buf_slice(&c->end));
}

/* Calls emit_fn for the next key of the step, and moves past it. Returns false if there is none, or if the store fails. */
static bool take_key(struct census *c, mvcc_emit_fn emit_fn)
{
    struct mvcc_query query = {.span = rest_of_step(c), .limit = 1, .no_count = true, .values = c->step == STEP_READ};
    struct mvcc_range_result result = {0};

    buf_clear(&c->scratch);
    if (mvcc_range(node_store(c->node), &query, emit_fn, c, &result) != ST_OK) { /* the node reports corruption itself */
        c->next.gap = "this member cannot read their reports";
        c->next.has_failed = true;
        return false;
    }
    spend(c, RECORD_WORK + (uint64_t)result.visited + buf_len(&c->scratch) / 2);
    set_key(&c->from, buf_slice(&c->scratch));
    buf_append_byte(&c->from, 0);
    return buf_len(&c->scratch) > 0;
}

/* ---- the steps ---- */

static bool copy_key(const struct mvcc_kv *kv, void *arg)
{
    struct census *c = arg;

    set_key(&c->scratch, kv->key);
    return true;
}

/* The reports of a directory with an empty component lie among those of its parent. */
static bool is_supported(struct census *c, struct slice prefix)
{
    if (prefix.len <= CENSUS_PREFIX_BYTES_MAX && !memmem(prefix.data, prefix.len, "//", 2))
        return true;
    c->next.gap = "the path of their directory is too long, or has an empty component";
    return false;
}

/* Scans one range of the directory, or the reports after the last one. */
static void begin_range(struct census *c, unsigned index)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_of(buf_slice(&c->prefix));

    if (index && ranges.list[index - 1].part == DIRECTORY_FILES)
        c->has_files = c->files.keys > 0;
    if (index == ranges.count) {
        begin_step(c, STEP_SCAN_REPORTS, buf_slice(&c->begin));
        return;
    }
    c->step = STEP_SCAN_TREE;
    c->range = index;
    set_key(&c->from, buf_slice(&ranges.list[index].from));
    set_key(&c->end, buf_slice(&ranges.list[index].end));
}

static void find_directory(struct census *c)
{
    struct slice prefix, host;

    if (!take_key(c, copy_key)) {
        c->step = STEP_IDLE;
        return;
    }
    if (!report_key_parse(buf_slice(&c->scratch), &prefix, &host) || !is_supported(c, prefix))
        return;
    if (arena_bytes(&c->next.arena) > CENSUS_BYTES_MAX) {
        c->next.gap = TOO_MANY;
        c->step = STEP_IDLE;
        return;
    }
    set_key(&c->prefix, prefix);
    buf_clear(&c->begin);
    report_key(prefix, slice_of(NULL, 0), &c->begin);
    c->files = c->reports = (struct mvcc_mod_range){0};
    begin_range(c, 0);
}

/* Returns whether the step is complete. */
static bool scan(struct census *c, struct mvcc_mod_range *range)
{
    struct mvcc_span span = rest_of_step(c);

    if (mvcc_scan_mod_range(node_store(c->node), &span, &c->work_left, range, &c->scratch))
        return true;
    set_key(&c->from, buf_slice(&c->scratch));
    return false;
}

/* Copies a verdict into the next result, and goes on to the next directory. */
static void keep_verdict(struct census *c, Raftfs__DirectoryReport d)
{
    struct result *r = &c->next;

    if (arena_bytes(&r->arena) > CENSUS_BYTES_MAX / 2)
        d.n_hosts = 0;
    if (arena_bytes(&r->arena) > CENSUS_BYTES_MAX - CENSUS_RESERVE_BYTES && report_directory_severity(&d) < SEVERITY_WARNING) {
        r->gap = TOO_MANY;
    } else if (d.host_count) {
        r->entries = mem_grow(r->entries, &r->cap, r->count + 1, sizeof *r->entries);
        r->entries[r->count++] = (struct entry){.directory = directory_copy(&r->arena, &d),
                                                .begin = arena_copy(&r->arena, buf_slice(&c->begin)),
                                                .reports = c->is_reusable ? c->reports : (struct mvcc_mod_range){0}};
    }
    spend(c, DIRECTORY_WORK + raftfs__directory_report__get_packed_size(&d) / 2);
    begin_step(c, STEP_FIND, slice_of_text(ALL_REPORTS));
    set_end(&c->from, buf_slice(&c->begin));
}

static int compare_entries(const void *left, const void *right)
{
    return slice_compare(((const struct entry *)left)->begin, ((const struct entry *)right)->begin);
}

/* Returns the last verdict on the directory if it still holds, and otherwise NULL. */
static const Raftfs__DirectoryReport *find_unchanged(const struct census *c)
{
    const struct entry wanted = {.begin = buf_slice(&c->begin)};
    const struct entry *e = c->last.count ? bsearch(&wanted, c->last.entries, c->last.count, sizeof *e, compare_entries) : NULL;

    if (!e || !e->reports.keys)
        return NULL;
    if (e->reports.keys != c->reports.keys || e->reports.max != c->reports.max)
        return NULL;
    if (!e->directory->n_hosts && arena_bytes(&c->next.arena) <= CENSUS_BYTES_MAX / 2)
        return NULL;
    return e->directory->revision == c->files.max && e->directory->key_count == c->files.keys ? e->directory : NULL;
}

static void begin_reading(struct census *c)
{
    const Raftfs__DirectoryReport *unchanged = find_unchanged(c);
    struct slice prefix = buf_slice(&c->prefix);
    struct kv_header header;

    arena_reset(&c->tally_arena);
    c->is_reusable = true;
    c->read_count = 0;
    c->version_count = 0;
    c->has_whole_budget = !c->comparison_work;
    if (unchanged) {
        keep_verdict(c, *unchanged);
        return;
    }
    node_get_header(c->node, &header);
    c->tree = (struct tree_version){.read_rev = mvcc_revision(node_store(c->node)),
                                    .changed_rev = c->files.max,
                                    .key_count = c->files.keys,
                                    .cluster_id = header.cluster_id};
    if (c->tree.read_rev < c->tree.changed_rev) /* a large commit is being applied */
        c->tree.read_rev = c->tree.changed_rev;
    /* With a NUL in the prefix, an older host may have counted the attributes of another directory (proto/directory_ranges.h). */
    host_tally_init(&c->tally, &c->tally_arena, prefix, memchr(prefix.data, 0, prefix.len) ? NULL : &c->tree);
    c->tally.is_deleted = !c->has_files;
    begin_step(c, STEP_READ, buf_slice(&c->begin));
}

static void add_missing_host(struct census *c)
{
    const struct report *r = &c->report;
    bool is_exhausted = c->comparison_work > COMPARISON_WORK_MAX;

    for (const struct compared_version *v = c->versions; !r->file.len && v < c->versions + c->version_count; v++)
        if (v->rev == r->rev && v->key_count == r->key_count) {
            host_tally_add(&c->tally, c->name, r, false, v->is_same);
            return;
        }
    if (is_exhausted && !c->has_whole_budget) { /* the next pass reuses the earlier verdicts, and so gets further */
        c->is_reusable = false;
        c->next.has_failed = true;
    }
    if (is_exhausted || (r->file.len ? slice_ends_with_slash(r->file) : c->version_count == CENSUS_VERSIONS_MAX)) {
        host_tally_add(&c->tally, c->name, r, false, false);
        return;
    }
    comparison_start(&c->comparison, node_store(c->node), buf_slice(&c->prefix), r);
    c->step = STEP_COMPARE;
}

static void compare_files(struct census *c)
{
    uint64_t work = comparison_step(&c->comparison, node_store(c->node));
    bool is_same;

    spend(c, work);
    c->comparison_work += work;
    if (c->comparison.result == COMPARISON_RUNNING)
        return;
    is_same = c->comparison.result == COMPARISON_SAME;
    if (!c->report.file.len)
        c->versions[c->version_count++] = (struct compared_version){c->report.rev, c->report.key_count, is_same};
    c->is_reusable &= c->comparison.old_rev >= mvcc_compact_revision(node_store(c->node));
    host_tally_add(&c->tally, c->name, &c->report, false, is_same);
    c->step = STEP_READ;
}

static void add_host(struct census *c, const struct mvcc_kv *kv, struct slice name)
{
    mvcc_rev created, modified;
    bool is_alive;

    arena_reset(&c->report_arena);
    c->name = arena_copy(&c->report_arena, name);
    c->report = (struct report){0}; /* a malformed report counts as that of a host that has seen nothing */
    if (kv->value.len <= REPORT_BYTES_MAX)
        (void)report_decode(kv->value, &c->report_arena, &c->report);
    set_key(&c->scratch, kv->key);
    buf_append_text(&c->scratch, ROLLOUT_ALIVE_SUFFIX);
    is_alive = mvcc_revisions(node_store(c->node), buf_slice(&c->scratch), &created, &modified);
    if (!is_alive && host_tally_needs_files(&c->tally, &c->report))
        add_missing_host(c);
    else
        host_tally_add(&c->tally, name, &c->report, is_alive, false);
}

static bool read_key(const struct mvcc_kv *kv, void *arg)
{
    struct census *c = arg;
    struct slice prefix, name;

    if (report_key_parse(kv->key, &prefix, &name)) {
        if (is_supported(c, prefix))
            add_host(c, kv, name);
        else
            c->is_reusable = false;
    }
    c->is_reusable &= kv->mod_rev <= c->reports.max;
    c->read_count++;
    spend(c, kv->value.len / 2);
    return copy_key(kv, c);
}

static void run_step(struct census *c)
{
    if (c->step == STEP_FIND) {
        find_directory(c);
    } else if (c->step == STEP_SCAN_TREE && scan(c, &c->files)) {
        begin_range(c, c->range + 1);
    } else if (c->step == STEP_SCAN_REPORTS && scan(c, &c->reports)) {
        begin_reading(c);
    } else if (c->step == STEP_COMPARE) {
        compare_files(c);
    } else if (c->step == STEP_READ && !take_key(c, read_key)) {
        c->is_reusable &= c->read_count == c->reports.keys;
        keep_verdict(c, *host_tally_finish(&c->tally));
    }
}

/* ---- a pass ---- */

static void end_pass(struct census *c)
{
    struct result *r = &c->last;

    result_fini(r);
    *r = c->next;
    result_init(&c->next);
    r->end_ns = loop_now_ns(c->loop);
    r->sorted = arena_alloc(&r->arena, (r->count + 1) * sizeof(Raftfs__DirectoryReport *));
    for (size_t i = 0; i < r->count; i++)
        r->sorted[i] = r->entries[i].directory;
    directories_sort(r->sorted, r->count);
}

static void run_batch(struct census *c)
{
    int64_t start_ns = clock_thread_ns();

    for (c->work_left = BATCH_WORK; c->work_left && census_is_running(c);)
        run_step(c);
    if (census_is_running(c))
        loop_timer_set(c->loop, &c->timer, loop_now_ns(c->loop) + BATCH_GAP_NS);
    else
        end_pass(c);
    c->work_ns += clock_thread_ns() - start_ns;
    c->paused_until_ns = loop_now_ns(c->loop) + node_pause_ns(c->work_ns);
}

static void on_timer(void *arg)
{
    struct census *c = arg;

    run_batch(c);
    if (!census_is_running(c))
        c->done_fn(c->arg);
}

void census_request(struct census *c)
{
    mvcc_rev rev = mvcc_revision(node_store(c->node));

    if (census_is_running(c) || loop_now_ns(c->loop) < c->paused_until_ns || node_refuses_reads(c->node))
        return;
    if (rev == c->last.rev && !c->last.has_failed) {
        c->last.end_ns = loop_now_ns(c->loop);
        return;
    }
    c->next.rev = rev;
    c->work_ns = 0;
    c->comparison_work = 0;
    begin_step(c, STEP_FIND, slice_of_text(ALL_REPORTS));
    run_batch(c);
}

bool census_is_running(const struct census *c)
{
    return c->step != STEP_IDLE;
}

static bool reporter_has_leader(const Raftfs__ClusterReport *r)
{
    const Raftfs__MemberReport *self = report_find_member(r, r->reporter);

    return r->has_quorum && self && *self->summary->leader;
}

void census_add_to_report(const struct census *c, struct arena *a, Raftfs__ClusterReport *r)
{
    const char *gap = census_is_running(c) ? STILL_READING : c->last.gap;

    if (node_refuses_reads(c->node)) /* the report has the alarm */
        return;
    if (!c->last.rev || loop_now_ns(c->loop) - c->last.end_ns > REPORT_AGE_NS_MAX) {
        report_add_problem(a, r, PROBLEM_HOSTS_UNKNOWN, STILL_READING);
        return;
    }
    r->directories = c->last.sorted;
    r->n_directories = c->last.count;
    if (r->n_directories && !reporter_has_leader(r))
        gap = "this member has no leader, so it has only their earlier reports";
    if (gap)
        report_add_problem(a, r, PROBLEM_HOSTS_UNKNOWN, gap);
}

struct census *census_new(struct loop *loop, struct node *node, void (*done_fn)(void *arg), void *arg)
{
    struct census *c = mem_alloc(sizeof *c);

    *c = (struct census){.loop = loop, .node = node, .done_fn = done_fn, .arg = arg};
    loop_timer_init(&c->timer, on_timer, c);
    result_init(&c->last);
    result_init(&c->next);
    arena_init_small(&c->tally_arena, ARENA_BYTES);
    arena_init_small(&c->report_arena, ARENA_BYTES);
    return c;
}

void census_free(struct census *c)
{
    loop_timer_cancel(c->loop, &c->timer);
    result_fini(&c->last);
    result_fini(&c->next);
    arena_fini(&c->tally_arena);
    arena_fini(&c->report_arena);
    comparison_fini(&c->comparison);
    buf_fini(&c->from);
    buf_fini(&c->end);
    buf_fini(&c->prefix);
    buf_fini(&c->begin);
    buf_fini(&c->scratch);
    free(c);
}
