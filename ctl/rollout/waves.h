/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules of a rollout in waves. Pure: the caller supplies the reports and the time, and writes the tickets (plan.h).
 *
 *     for each wave:  admit hosts -> all run the candidate -> soak -> call the roll: all answer a new ticket, and are healthy
 *
 * The roll call makes the proof recent. Without it, a host that hangs would look healthy until its lease ends.
 */
#ifndef CTL_ROLLOUT_WAVES_H
#define CTL_ROLLOUT_WAVES_H

#include "ctl/rollout/fleet.h"
#include "ctl/rollout/plan.h"

#define WAVES_MAX 32

struct wave_options {
    struct wave_size {
        size_t number;
        bool is_percent;
    } sizes[WAVES_MAX]; /* cumulative */
    size_t count, failed_max;
    int64_t soak_ns, answer_ns; /* answer_ns: how long a host may take to answer a ticket */
};

/* Parses the value of --waves. Fails with ST_NOT_UNDERSTOOD. */
enum status waves_parse(const char *text, struct wave_options *o, struct error *ret_error) MUST_CHECK;

enum wave_role { ROLE_WAITING, ROLE_ADMITTED, ROLE_FAILED, ROLE_SKIPPED };
/* Why a host has failed or is skipped. */
enum wave_fault { FAULT_NONE, FAULT_MISSING, FAULT_REJECTED, FAULT_UNHEALTHY, FAULT_OLD, FAULT_SILENT, FAULT_LEFT };

struct wave_host {
    struct slice name;
    bool is_canary;
    const struct host *seen; /* the caller sets it before each call; NULL: there is no report */
    enum wave_role role;
    enum wave_fault fault;
    bool needs_ticket; /* the caller writes it, sets ticket_rev and clears this */
    int64_t ticket_rev;
    bool has_joined; /* it has reported the candidate */
};

enum wave_phase { WAVE_APPLYING, WAVE_SOAKING, WAVE_CALLING, WAVE_PROVEN, WAVE_STOPPED };

/* Set the first four fields. To resume a rollout, also give the hosts that have tickets their roles. */
struct waves {
    const struct wave_options *options;
    int64_t id;
    struct wave_host *hosts; /* in the order of admission, apart from the canaries */
    size_t count;
    size_t eligible_count; /* of which the percentages are taken */
    size_t wave;           /* counts from 0 */
    enum wave_phase phase;
    int64_t since_ns; /* of the phase */
};

/* Returns why a host cannot take part, or FAULT_NONE. `h` may be NULL. */
enum wave_fault waves_obstacle(const struct host *h);
void waves_start(struct waves *w, int64_t now_ns);
void waves_step(struct waves *w, int64_t now_ns);

size_t waves_count(const struct waves *w, enum wave_role role);
/* Returns how many admitted hosts have answered their last ticket. */
size_t waves_count_answered(const struct waves *w);

#endif
