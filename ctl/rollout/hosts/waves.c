/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/hosts/waves.h"

#include "common/decimal.h"

#define PERCENT 100u
#define SIZE_MAX_HOSTS 10000000u

static bool parse_size(struct slice text, struct wave_size *ret_size)
{
    bool is_percent = text.len && text.data[text.len - 1] == '%';
    uint64_t number;

    text.len -= is_percent;
    if (!decimal_parse(text, is_percent ? PERCENT : SIZE_MAX_HOSTS, &number) || !number)
        return false;
    *ret_size = (struct wave_size){(size_t)number, is_percent};
    return true;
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

/* ---- counting ---- */

size_t waves_count(const struct waves *w, enum role role)
{
    return participants_count(w->hosts, w->count, role);
}

/* The soak begins with the first health check after the reload, and ends only after the second. */
size_t waves_count_unanswered(const struct waves *w)
{
    size_t count = 0;

    for (size_t i = 0; i < w->count; i++)
        count += participant_is_judged(&w->hosts[i]) && !participant_has_answered(&w->hosts[i], w->phase == WAVE_CALLING);
    return count;
}

struct group {
    struct participant *begin, *end;
    size_t exposed_count, waiting_count;
};

/* Moves to the next group, from a group of zeros to the first. Returns false after the last. */
static bool next_group(const struct waves *w, struct group *g)
{
    struct participant *begin = g->end ? g->end : w->hosts;

    for (*g = (struct group){begin, begin, 0, 0}; g->end < w->hosts + w->count && participant_has_same_group(begin, g->end); g->end++) {
        g->exposed_count += g->end->is_exposed;
        g->waiting_count += g->end->role == ROLE_WAITING;
    }
    return g->end > begin;
}

/* A percentage is rounded up. */
static size_t wave_size(const struct waves *w, size_t wave, const struct group *g)
{
    struct wave_size size = w->options->sizes[wave];

    return size.is_percent ? (size.number * (g->exposed_count + g->waiting_count) + PERCENT - 1) / PERCENT : size.number;
}

/* ---- admitting ---- */

/* The best proof goes first. A host without a health command sees less. */
enum rank { RANK_CANARY, RANK_HEALTHY, RANK_UNCHECKED, RANK_UNHEALTHY, RANK_COUNT };

static enum rank rank_of(const struct participant *p)
{
    const struct report *r = &p->seen->report;

    if (p->is_canary || !participant_is_well(p))
        return p->is_canary ? RANK_CANARY : RANK_UNHEALTHY;
    return r->health == HEALTH_OK || r->awaits_health ? RANK_HEALTHY : RANK_UNCHECKED;
}

/* Admits all canaries, and then other hosts up to the size of the wave. Returns whether it admitted any. */
static bool admit(struct waves *w, size_t wave)
{
    bool has_admitted = false;

    for (struct group g = {0}; next_group(w, &g);) {
        size_t size = wave_size(w, wave, &g);
        for (enum rank rank = RANK_CANARY; rank < RANK_COUNT; rank++)
            for (struct participant *p = g.begin; p < g.end && (rank == RANK_CANARY || g.exposed_count < size); p++) {
                if (p->role != ROLE_WAITING || rank_of(p) != rank)
                    continue;
                p->role = ROLE_ADMITTED;
                p->due = TICKET_ADMITTED;
                p->is_exposed = has_admitted = true;
                g.exposed_count++;
            }
    }
    return has_admitted;
}

/* A resumed rollout repeats the soak of the hosts that are admitted, before it admits more than a first wave. */
static void begin_first_wave(struct waves *w)
{
    for (struct group g = {0}; next_group(w, &g);)
        while (w->wave + 1 < w->options->count && wave_size(w, w->wave, &g) < g.exposed_count)
            w->wave++;
    admit(w, 0);
}

/* Passes over waves that would add no host. The current one is not full if a publisher died while it wrote the tickets. */
static enum wave_phase begin_next_wave(struct waves *w)
{
    while (!admit(w, w->wave)) {
        if (w->wave + 1 == w->options->count)
            return WAVE_PROVEN;
        w->wave++;
    }
    return WAVE_APPLYING;
}

/* ---- proving ---- */

/* A group needs proof before more of its hosts get the change, and the publication needs some unless no host's files change. */
static const struct participant *find_unproven(const struct waves *w, bool is_soak_over)
{
    const struct participant *culprit = NULL;
    bool has_any_proof = false;

    for (struct group g = {0}; next_group(w, &g);) {
        const struct participant *tried = NULL;
        bool has_proof = false;
        for (const struct participant *p = g.begin; p < g.end; p++) {
            has_proof |= p->role == ROLE_ADMITTED && (!is_soak_over || participant_is_well(p));
            if (p->is_exposed || (!tried && p->role != ROLE_UNCHANGED && p->role != ROLE_GONE && p->before != WAS_MISSING))
                tried = p;
        }
        if (!has_proof && g.waiting_count)
            return tried;
        if (g.begin->only_verifies)
            continue;
        has_any_proof |= has_proof;
        culprit = tried ? tried : culprit;
    }
    return has_any_proof ? NULL : culprit;
}

/* Any other host is called too if it has a health command, because an admitted neighbour can harm it. */
static void call_roll(struct waves *w, bool calls_all)
{
    for (struct participant *p = w->hosts; p < w->hosts + w->count; p++)
        if (p->role == ROLE_ADMITTED)
            p->due = TICKET_ADMITTED;
        else if ((p->role == ROLE_WAITING || p->role == ROLE_UNCHANGED) && p->seen &&
                 (calls_all || p->seen->report.health != HEALTH_UNKNOWN))
            p->due = TICKET_PREPARE;
}

static void enter(struct waves *w, enum wave_phase phase, int64_t now_ns)
{
    w->phase = phase;
    w->since_ns = now_ns;
}

void waves_start(struct waves *w, int64_t now_ns)
{
    call_roll(w, true);
    enter(w, WAVE_PREPARING, now_ns);
}

static void judge(struct waves *w, int64_t now_ns)
{
    for (struct participant *p = w->hosts; p < w->hosts + w->count; p++) {
        bool was_admitted = p->role == ROLE_ADMITTED;
        participant_judge(p, w->phase != WAVE_SOAKING && now_ns - w->since_ns > w->options->answer_ns);
        if (was_admitted && p->role == ROLE_FAILED)
            p->due = TICKET_WITHDRAWN;
        if (w->phase == WAVE_PREPARING && p->role == ROLE_WAITING && p->ticket_rev && participant_has_answered(p, false) &&
            p->seen->report.answer == ANSWER_UNCHANGED)
            p->role = ROLE_UNCHANGED;
    }
}

void waves_step(struct waves *w, int64_t now_ns)
{
    bool have_all_answered;

    judge(w, now_ns);
    have_all_answered = !waves_count_unanswered(w);
    w->unproven = w->phase >= WAVE_APPLYING ? find_unproven(w, w->phase == WAVE_CALLING && have_all_answered) : NULL;
    if (waves_count(w, ROLE_FAILED) > w->options->failed_max || w->unproven) {
        w->phase = WAVE_STOPPED;
    } else if (w->phase == WAVE_SOAKING) {
        if (now_ns - w->since_ns >= w->options->soak_ns) {
            call_roll(w, false);
            enter(w, WAVE_CALLING, now_ns);
        }
    } else if (w->phase == WAVE_PREPARED) {
        begin_first_wave(w);
        enter(w, WAVE_APPLYING, now_ns);
    } else if (w->phase == WAVE_APPLYING && !waves_count(w, ROLE_ADMITTED)) {
        enter(w, WAVE_PROVEN, now_ns);
    } else if (have_all_answered && w->phase == WAVE_PREPARING) {
        enter(w, WAVE_PREPARED, now_ns);
    } else if (have_all_answered && w->phase == WAVE_APPLYING) {
        enter(w, WAVE_SOAKING, now_ns);
    } else if (have_all_answered) {
        enter(w, begin_next_wave(w), now_ns);
    }
}
