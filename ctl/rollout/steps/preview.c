/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/steps/preview.h"

#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/rollout/hosts/report.h"
#include "ctl/rollout/steps/messages.h"

#define HOSTS_NAMED_MAX 20
/* A part of a report's error, as sync writes it. */
#define ADDED_FILE_TEXT " was not created by raftctl sync; move it away, pass --in-place"

void preview_fini(struct preview *v)
{
    buf_fini(&v->directory);
    buf_fini(&v->warning);
}

static const uint8_t *find_text(struct slice s, const char *text)
{
    return s.len ? memmem(s.data, s.len, text, strlen(text)) : NULL;
}

/* Such a host rejects every revision. */
static bool rejects_added_file(const struct report *r)
{
    return find_text(r->error, ADDED_FILE_TEXT) || find_text(r->error, REPORT_WILL_REJECT_TEXT);
}

/* Returns the list of the changed files that an update would overwrite, or nothing. A host that rejects a tree appends it to that error. */
static struct slice find_local_changes(const struct report *r)
{
    const char *lead = r->is_modified ? REPORT_MODIFIED_TEXT : "; " REPORT_MODIFIED_TEXT;
    const uint8_t *found = find_text(r->error, lead);

    if (!found || rejects_added_file(r))
        return slice_of(NULL, 0);
    return slice_behind(r->error, (size_t)(found - r->error.data) + strlen(lead));
}

static void append_host(const struct preview *v, const struct roster *r, const struct participant *p, struct buf *out)
{
    buf_printf(out, "raftctl: warning: %s overwrites the local changes on ", v->is_revert ? "reverting" : "publishing");
    narrate_host(&(struct narrator){.roster = r}, p, out);
    buf_append_text(out, " in ");
    buf_append_slice(out, p->seen->report.dir);
    buf_append_text(out, ": ");
    buf_append_slice(out, find_local_changes(&p->seen->report));
    buf_append_byte(out, '\n');
}

/* A report names neither the state directory nor the mode of the sync. `dir` is the local directory of a host. */
static void append_advice(struct slice dir, struct buf *out)
{
    size_t parent_len = dir.len;

    while (parent_len && dir.data[parent_len - 1] != '/')
        parent_len--;
    buf_append_text(out,
                    "note: to keep local changes, add them to the source. sync keeps the replaced files for 30 days in edits/ or, "
                    "before 0.12.0, only until the next change in previous/, displaced/ or added/ in its state directory, by default ");
    buf_append(out, dir.data, parent_len);
    buf_append_byte(out, '.');
    buf_append_slice(out, slice_behind(dir, parent_len));
    buf_append_text(out, ".sync*\n");
}

/* A missing host is left out, because its sync overwrites local changes when it starts, whatever is published. */
static bool is_reached(const struct participant *p)
{
    return p->seen && p->seen->is_alive && !p->keeps_files;
}

static void describe_local_changes(const struct preview *v, const struct roster *r, struct buf *out)
{
    const struct report *example = NULL;
    size_t count = 0;

    for (const struct participant *p = r->hosts; p < r->hosts + r->count; p++) {
        if (!is_reached(p) || !find_local_changes(&p->seen->report).len)
            continue;
        if (count++ < HOSTS_NAMED_MAX)
            append_host(v, r, p, out);
        if (!example)
            example = &p->seen->report;
    }
    if (count > HOSTS_NAMED_MAX)
        buf_printf(out, "raftctl: warning: %zu more of the hosts lose local changes\n", count - HOSTS_NAMED_MAX);
    if (example)
        append_advice(example->dir, out);
}

void preview_roster(struct preview *v, const struct roster *r)
{
    CLEANUP(buf_fini) struct buf warning = {0};

    v->running_count = 0;
    for (const struct participant *p = r->hosts; p < r->hosts + r->count; p++) {
        if (!is_reached(p))
            continue;
        if (!v->running_count || p->site->prefix.len < buf_len(&v->directory)) {
            buf_clear(&v->directory);
            buf_append_slice(&v->directory, p->site->prefix);
        }
        v->running_count++;
    }
    describe_local_changes(v, r, &warning);
    if (!slice_equal(buf_slice(&warning), buf_slice(&v->warning)))
        fputs(buf_text(&warning), stderr);
    buf_fini(&v->warning);
    v->warning = TAKE(warning);
}

void preview_changes(struct preview *v, struct client *c, const struct changes *ch)
{
    CLEANUP(publication_fini) struct publication changed = {0};
    CLEANUP(roster_fini) struct roster roster = {0};
    struct error ignored; /* the commit meets the same failure, if that matters */

    if (!ch->is_dry_run && !isatty(STDERR_FILENO))
        return;
    publication_of_changes(&changed, ch);
    roster_init(&roster, ch->directory, &changed);
    if (roster_poll(&roster, c, &ignored) == ST_OK)
        preview_roster(v, &roster);
}
