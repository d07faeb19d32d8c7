/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/steps/messages.h"

#include <stdio.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/units.h"
#include "ctl/tree/path.h"

#define NAMES_MAX 20 /* in one note */
#define SLOW_ANSWER_NS (10 * NS_PER_S)

static void append_path(const struct participant *p, struct buf *out)
{
    CLEANUP(buf_fini) struct buf key = {0};

    buf_append_slice(&key, p->site->prefix);
    buf_append_slice(&key, p->file);
    key_to_path(slice_of(buf_text(&key), buf_len(&key) - (!p->file.len && buf_len(&key) > 1)), out);
}

void narrate_host(const struct narrator *n, const struct participant *p, struct buf *out)
{
    buf_append_text(out, "host ");
    escape_name(p->name, out);
    if (!p->file.len && slice_equal(p->site->prefix, n->roster->prefix))
        return;
    buf_append_text(out, " (");
    append_path(p, out);
    buf_append_byte(out, ')');
}

static void append_fault(const struct participant *p, const char *change, struct buf *out)
{
    static const char *const texts[] = {[FAULT_NONE] = "failed before the rollout was resumed",
                                        [FAULT_REJECTED] = "rejected ",
                                        [FAULT_UNHEALTHY] = "is unhealthy",
                                        [FAULT_MISSING] = "is missing",
                                        [FAULT_SILENT] = "did not answer within --wait-timeout",
                                        [FAULT_LEFT] = "lost the store, and went back to the proven version"};
    struct slice detail = participant_detail(p);
    enum departure left = participant_departure(p);
    /* The start of the host's error would only repeat the departure. The rest has its own punctuation. */
    bool is_shortened = left != DEPARTURE_NONE && slice_strip_prefix(&detail, slice_of_text(departure_error(left)));

    if (left != DEPARTURE_NONE)
        buf_append_text(out, left == DEPARTURE_UNHEALTHY ? "became unhealthy" : texts[FAULT_LEFT]);
    else
        buf_printf(out, "%s%s", texts[p->fault], p->fault == FAULT_REJECTED ? change : "");
    buf_append_text(out, detail.len && !is_shortened ? ": " : "");
    buf_append_slice(out, detail);
}

void narrate_fault(const struct narrator *n, const struct participant *p, const char *change, struct buf *out)
{
    narrate_host(n, p, out);
    buf_append_byte(out, ' ');
    append_fault(p, change, out);
}

void narrate_line(struct narrator *n, const char *label, const struct participant *p, const char *text)
{
    CLEANUP(buf_fini) struct buf host = {0};

    narrate_host(n, p, &host);
    status_line_end(&n->line);
    fprintf(stderr, "%s: %s %s\n", label, buf_text(&host), text);
}

/* ---- before the change ---- */

void narrate_hidden_hosts(const struct narrator *n, struct buf *out)
{
    struct slice prefix = n->roster->hidden_hosts;
    CLEANUP(buf_fini) struct buf key = {0};

    buf_append_text(out, "the hosts of the parent directory ");
    key_to_path(prefix_without_slash(prefix), out);
    buf_append_text(out, ", because this user may not read their reports. An administrator can allow that with: "
                         "etcdctl role grant-permission ROLE --prefix read ");
    report_key(prefix, slice_of(NULL, 0), &key);
    escape_shell_word(buf_slice(&key), out);
}

static bool needs_upgrade(const struct participant *p)
{
    return p->seen && p->seen->is_alive && p->seen->report.needs_upgrade;
}

/* It does not set is_named, because a failure of such a host must still be reported. */
void narrate_upgrades(struct narrator *n)
{
    if (n->has_named_upgrades)
        return;
    n->has_named_upgrades = true;
    for (const struct participant *p = n->roster->hosts; p < n->roster->hosts + n->roster->count; p++)
        if (needs_upgrade(p))
            narrate_line(n, "not covered", p, "runs a raftctl before 0.6.0; upgrade it");
}

void narrate_gaps(struct narrator *n, bool has_waves)
{
    const struct roster *r = n->roster;
    CLEANUP(buf_fini) struct buf hidden = {0};

    narrate_upgrades(n);
    for (struct participant *p = r->hosts; p < r->hosts + r->count; p++) {
        p->is_named = p->before == WAS_MISSING;
        if (p->is_named)
            narrate_line(n, "not covered", p, "is missing, and is skipped");
        else if (has_waves && p->role == ROLE_BYSTANDER && !needs_upgrade(p))
            narrate_line(n, "not in the waves", p,
                         roster_is_parent(r, p->site) ? "syncs a parent directory; it gets the change when that is published"
                                                      : "may not read the plan; it gets the change when that is published");
    }
    status_line_end(&n->line);
    if (r->hidden_hosts.len) {
        narrate_hidden_hosts(n, &hidden);
        fprintf(stderr, "not covered: %s\n", buf_text(&hidden));
    } else if (r->may_hide_hosts) {
        fputs("not covered: any host that syncs a parent directory, because this user may not read its reports\n", stderr);
    }
}

static bool lacks_health_command(const struct participant *p)
{
    if (!p->seen || !p->seen->is_alive || needs_upgrade(p))
        return false;
    return p->seen->report.health == HEALTH_UNKNOWN && !p->seen->report.awaits_health;
}

void narrate_weaknesses(struct narrator *n)
{
    CLEANUP(buf_fini) struct buf names = {0};
    size_t count = 0;

    for (const struct participant *p = n->roster->hosts; p < n->roster->hosts + n->roster->count; p++)
        if (lacks_health_command(p) && count++ < NAMES_MAX) {
            buf_append_text(&names, count > 1 ? ", " : "");
            escape_name(p->name, &names);
        }
    if (count > NAMES_MAX)
        buf_printf(&names, " and %zu more", count - NAMES_MAX);
    if (count)
        fprintf(stderr, "note: without a health command, a host proves only its check and its reload: %s\n", buf_text(&names));
}

/* ---- during and after it ---- */

void narrate_losses(struct narrator *n)
{
    CLEANUP(buf_fini) struct buf text = {0};

    for (struct participant *p = n->roster->hosts; p < n->roster->hosts + n->roster->count; p++) {
        buf_clear(&text);
        if (p->is_named)
            continue;
        if (p->role == ROLE_FAILED)
            append_fault(p, "the change", &text);
        else if (p->role == ROLE_GONE)
            buf_append_text(&text, "has left the list of hosts");
        else if (participant_is_judged(p) && participant_state(p) == HOST_MODIFIED)
            buf_printf(&text, "has files that were %.*s", (int)p->seen->report.error.len, (const char *)p->seen->report.error.data);
        else if (participant_is_judged(p) && participant_state(p) == HOST_REJECTED)
            buf_printf(&text, "has the files, but has not loaded them: %.*s", (int)p->seen->report.error.len,
                       (const char *)p->seen->report.error.data);
        p->is_named = buf_len(&text) > 0;
        if (p->is_named)
            narrate_line(n, n->is_revert && p->role == ROLE_FAILED ? "failed" : "not covered", p, buf_text(&text));
    }
}

void narrate_second_attempts(struct narrator *n)
{
    for (const struct participant *p = n->roster->hosts; p < n->roster->hosts + n->roster->count; p++)
        if (p->role == ROLE_FAILED)
            narrate_line(n, "warning", p,
                         "failed in the waves, and tries the change again now that it is published; it is not judged, so check it with "
                         "raftctl rollout");
}

void narrate_slow_host(const struct narrator *n, int64_t waited_ns, bool needs_final_health, struct buf *out)
{
    for (const struct participant *p = n->roster->hosts; waited_ns >= SLOW_ANSWER_NS && p < n->roster->hosts + n->roster->count; p++)
        if (participant_is_judged(p) && !participant_has_answered(p, needs_final_health)) {
            buf_append_text(out, ", no answer from ");
            narrate_host(n, p, out);
            return;
        }
}

static const char *activity_of(const struct waves *w)
{
    if (w->phase == WAVE_APPLYING)
        return "applying";
    if (w->phase == WAVE_SOAKING)
        return "soaking";
    for (size_t i = 0; i < w->count; i++)
        if (w->hosts[i].role == ROLE_ADMITTED && w->hosts[i].seen && w->hosts[i].seen->report.health != HEALTH_UNKNOWN)
            return "checking health";
    return "calling the roll";
}

void narrate_waves(struct narrator *n, const struct waves *w, int64_t now_ns, int64_t soak_left_s)
{
    size_t admitted = waves_count(w, ROLE_ADMITTED), count = admitted + waves_count(w, ROLE_WAITING);
    CLEANUP(buf_fini) struct buf text = {0}, detail = {0};

    if (w->phase == WAVE_PREPARING)
        buf_append_text(&text, "the hosts check the change");
    else
        buf_printf(&text, "wave %zu of %zu: %zu of %zu hosts, %s", w->wave + 1, w->options->count, admitted, count, activity_of(w));
    if (w->phase != WAVE_SOAKING)
        narrate_slow_host(n, now_ns - w->since_ns, w->phase == WAVE_CALLING, &text);
    if (w->phase == WAVE_SOAKING)
        buf_printf(&detail, ", %s left", units_format_seconds(soak_left_s).text);
    else
        buf_printf(&detail, ", waiting for %zu", waves_count_unanswered(w));
    status_line_show(&n->line, buf_text(&text), buf_text(&detail));
}

size_t narrate_return(struct narrator *n, int64_t published_rev, int64_t rollback_rev)
{
    size_t count = 0;

    for (const struct participant *p = n->roster->hosts; p < n->roster->hosts + n->roster->count; p++) {
        const struct report *r = p->seen && p->seen->is_alive ? &p->seen->report : NULL;
        bool is_rejecting = r && !r->candidate && r->error.len && !r->is_modified;
        if (participant_return_state(p, published_rev, rollback_rev) != RETURN_DONE) {
            count++;
            if (!r)
                narrate_line(n, "not returned", p, "is missing, and may still have the change");
            else if (is_rejecting)
                narrate_line(n, "not returned", p, "reports an error, and may still have the change");
            else
                narrate_line(n, "not returned", p, "has not answered, and may still have the change");
        } else if (r && p->before == WAS_HEALTHY && r->health == HEALTH_FAILING) {
            narrate_line(n, "warning", p, "has the proven files, but is unhealthy; check its service");
        } else if (r && p->was_modified && !r->is_modified && !is_rejecting) {
            narrate_line(n, "warning", p, "has the proven files, but has lost its local changes");
        } else if (is_rejecting && !p->was_rejecting && (p->is_exposed || published_rev)) {
            narrate_line(n, "warning", p, "does not have the change, but still reports an error; check its service");
        }
    }
    return count;
}

static const char *explain_unchecked(const struct narrator *n, const struct participant *p)
{
    return roster_is_parent(n->roster, p->site) ? "syncs a parent directory" : "may not read the plan";
}

void narrate_answers(struct narrator *n)
{
    size_t changed = 0, rejecting = 0, unchanged = 0;
    CLEANUP(buf_fini) struct buf line = {0};

    for (struct participant *p = n->roster->hosts; p < n->roster->hosts + n->roster->count; p++) {
        bool is_rejecting = p->fault == FAULT_REJECTED, is_changed = p->role == ROLE_WAITING && p->ticket_rev;
        changed += is_changed;
        rejecting += is_rejecting;
        unchanged += p->role == ROLE_UNCHANGED;
        if (!p->is_named && participant_is_judged(p) && !p->ticket_rev && !needs_upgrade(p))
            narrate_line(n, "not covered", p, explain_unchecked(n, p));
        if (!is_changed && !is_rejecting)
            continue;
        p->is_named = true;
        buf_append_text(&line, is_changed ? "change  " : "reject  ");
        escape_name(p->name, &line);
        buf_append_text(&line, "  ");
        append_path(p, &line);
        buf_append_text(&line, is_rejecting ? "  " : "");
        buf_append_slice(&line, participant_detail(p));
        buf_append_byte(&line, '\n');
    }
    narrate_losses(n);
    status_line_end(&n->line);
    printf("%s%zu host%s would change, %zu would reject the change, and %zu would stay the same\n", buf_text(&line), changed,
           changed == 1 ? "" : "s", rejecting, unchanged);
    fflush(stdout);
}
