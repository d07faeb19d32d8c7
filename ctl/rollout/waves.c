/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/waves.h"

#define PERCENT 100u
#define SIZE_MAX_HOSTS 10000000u

static bool parse_size(struct slice text, struct wave_size *ret_size)
{
    struct wave_size size = {0, text.len && text.data[text.len - 1] == '%'};

    text.len -= size.is_percent;
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] < '0' || text.data[i] > '9' || size.number > SIZE_MAX_HOSTS)
            return false;
        size.number = 10 * size.number + (size_t)(text.data[i] - '0');
    }
    *ret_size = size;
    return size.number && size.number <= (size.is_percent ? PERCENT : SIZE_MAX_HOSTS);
}

enum status waves_parse(const char *text, struct wave_options *o, struct error *ret_error)
{
    struct slice rest = slice_of_text(text);
    size_t last[2] = {0}; /* the last count, and the last percentage */

    o->count = 0;
    do {
        struct wave_size size;
        if (!parse_size(slice_trim(slice_cut_at(&rest, ',')), &size) || o->count == WAVES_MAX)
            return error_set(ret_error, ST_NOT_UNDERSTOOD,
                             "--waves \"%.80s\": give up to %d numbers of hosts or whole percentages, such as 1,10%%,100%%", text,
                             WAVES_MAX);
        if (size.number <= last[size.is_percent] || last[1] == PERCENT)
            return error_set(ret_error, ST_NOT_UNDERSTOOD,
                             "--waves \"%.80s\": each size includes the earlier waves, so the sizes must grow, as in 1,10%%,100%%", text);
        last[size.is_percent] = size.number;
        o->sizes[o->count++] = size;
    } while (rest.len);
    return ST_OK;
}

/* ---- hosts ---- */

enum wave_fault waves_obstacle(const struct host *h)
{
    if (!h || !h->is_alive)
        return FAULT_MISSING;
    if (h->state == HOST_REJECTED)
        return FAULT_REJECTED;
    if (h->report.health == HEALTH_FAILING)
        return FAULT_UNHEALTHY;
    return h->report.joins_waves ? FAULT_NONE : FAULT_OLD;
}

static bool has_answered(const struct waves *w, const struct wave_host *h)
{
    return h->seen && !h->needs_ticket && h->seen->report.candidate == w->id && h->seen->report.ticket_rev >= h->ticket_rev;
}

static enum wave_fault find_fault(const struct waves *w, const struct wave_host *h, int64_t now_ns)
{
    bool has_candidate = h->seen && h->seen->report.candidate == w->id;

    if (has_candidate && h->seen->report.error.len)
        return FAULT_REJECTED;
    if (has_candidate && h->seen->report.health == HEALTH_FAILING)
        return FAULT_UNHEALTHY;
    if (!h->seen || !h->seen->is_alive)
        return FAULT_MISSING;
    if (h->has_joined && !has_candidate)
        return FAULT_LEFT;
    return !has_answered(w, h) && now_ns - w->since_ns > w->options->answer_ns ? FAULT_SILENT : FAULT_NONE;
}

size_t waves_count(const struct waves *w, enum wave_role role)
{
    size_t count = 0;

    for (size_t i = 0; i < w->count; i++)
        count += w->hosts[i].role == role;
    return count;
}

size_t waves_count_answered(const struct waves *w)
{
    size_t count = 0;

    for (size_t i = 0; i < w->count; i++)
        count += w->hosts[i].role == ROLE_ADMITTED && has_answered(w, &w->hosts[i]);
    return count;
}

/* ---- waves ---- */

static size_t count_with_ticket(const struct waves *w)
{
    return waves_count(w, ROLE_ADMITTED) + waves_count(w, ROLE_FAILED);
}

/* A percentage is rounded up. */
static size_t wave_size(const struct waves *w)
{
    struct wave_size size = w->options->sizes[w->wave];

    return size.is_percent ? (size.number * w->eligible_count + PERCENT - 1) / PERCENT : size.number;
}

static void skip_if_unfit(struct wave_host *h)
{
    h->fault = waves_obstacle(h->seen);
    if (h->fault != FAULT_NONE)
        h->role = ROLE_SKIPPED;
}

/* Admits all canaries, and then other hosts up to the size of the wave. Returns whether it admitted any. */
static bool admit(struct waves *w)
{
    size_t before = count_with_ticket(w), count = before;

    for (int pass = 0; pass < 2; pass++)
        for (struct wave_host *h = w->hosts; h < w->hosts + w->count; h++) {
            if (h->role != ROLE_WAITING || (pass ? count >= wave_size(w) : !h->is_canary))
                continue;
            skip_if_unfit(h);
            if (h->role == ROLE_SKIPPED)
                continue;
            h->role = ROLE_ADMITTED;
            h->needs_ticket = true;
            count++;
        }
    return count > before;
}

static void enter(struct waves *w, enum wave_phase phase, int64_t now_ns)
{
    w->phase = phase;
    w->since_ns = now_ns;
}

static void call_roll(struct waves *w)
{
    for (size_t i = 0; i < w->count; i++)
        w->hosts[i].needs_ticket |= w->hosts[i].role == ROLE_ADMITTED;
}

/* A resumed rollout repeats the soak of the hosts that have tickets, before it admits any other. */
void waves_start(struct waves *w, int64_t now_ns)
{
    for (size_t i = 0; i < w->count; i++)
        if (w->hosts[i].role == ROLE_WAITING)
            skip_if_unfit(&w->hosts[i]);
    w->eligible_count = w->count - waves_count(w, ROLE_SKIPPED);
    w->wave = 0;
    while (w->wave + 1 < w->options->count && wave_size(w) < count_with_ticket(w))
        w->wave++;
    if (count_with_ticket(w))
        call_roll(w);
    else
        admit(w);
    enter(w, WAVE_APPLYING, now_ns);
}

/* Passes over waves that would add no host. The current one is not full if a publisher died while it wrote the tickets. */
static enum wave_phase begin_next_wave(struct waves *w)
{
    while (!admit(w)) {
        if (w->wave + 1 == w->options->count)
            return WAVE_PROVEN;
        w->wave++;
    }
    return WAVE_APPLYING;
}

void waves_step(struct waves *w, int64_t now_ns)
{
    for (struct wave_host *h = w->hosts; h < w->hosts + w->count; h++) {
        if (h->role != ROLE_ADMITTED)
            continue;
        h->fault = find_fault(w, h, now_ns);
        h->has_joined |= has_answered(w, h);
        if (h->fault != FAULT_NONE) {
            h->role = ROLE_FAILED;
            h->needs_ticket = true;
        }
    }
    if (waves_count(w, ROLE_FAILED) > w->options->failed_max || !waves_count(w, ROLE_ADMITTED)) {
        enter(w, WAVE_STOPPED, now_ns);
    } else if (waves_count_answered(w) < waves_count(w, ROLE_ADMITTED)) {
        return;
    } else if (w->phase == WAVE_APPLYING) {
        enter(w, WAVE_SOAKING, now_ns);
    } else if (w->phase == WAVE_SOAKING && now_ns - w->since_ns >= w->options->soak_ns) {
        call_roll(w);
        enter(w, WAVE_CALLING, now_ns);
    } else if (w->phase == WAVE_CALLING) {
        enter(w, begin_next_wave(w), now_ns);
    }
}
