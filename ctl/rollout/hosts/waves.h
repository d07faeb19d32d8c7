/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules of a rollout in waves. Pure: the caller supplies the reports and the time, and writes the tickets that are due (verdict.h).
 *
 *     all hosts check the candidate
 *     for each wave:  admit hosts of each group -> all run the candidate -> soak -> call the roll: all answer a new ticket
 *
 * The roll call makes the proof recent. Without it, a host that hangs would look healthy until its lease ends.
 */
#ifndef CTL_ROLLOUT_HOSTS_WAVES_H
#define CTL_ROLLOUT_HOSTS_WAVES_H

#include "ctl/rollout/hosts/verdict.h"

#define WAVES_MAX 32

struct wave_options {
    struct wave_size {
        size_t number;
        bool is_percent;
    } sizes[WAVES_MAX]; /* cumulative */
    size_t count, failed_max;
    int64_t soak_ns, answer_ns; /* answer_ns: how long a host may take to answer */
};

/* Parses the value of --waves. Fails with ST_NOT_UNDERSTOOD. */
enum status waves_parse(const char *text, struct wave_options *o, struct error *ret_error) MUST_CHECK;

enum wave_phase { WAVE_PREPARING, WAVE_PREPARED, WAVE_APPLYING, WAVE_SOAKING, WAVE_CALLING, WAVE_PROVEN, WAVE_STOPPED };

/* Set the first three fields before each call. */
struct waves {
    const struct wave_options *options;
    struct participant *hosts; /* sorted by group, and then in the order of admission */
    size_t count;
    size_t wave; /* counts from 0 */
    enum wave_phase phase;
    int64_t since_ns;                   /* of the phase */
    const struct participant *unproven; /* if it has stopped for lack of proof: a host of the group that lacks it */
};

/* The hosts that take part have ROLE_WAITING or, in a resumed rollout, the roles of their tickets. */
void waves_start(struct waves *w, int64_t now_ns);
void waves_step(struct waves *w, int64_t now_ns);

size_t waves_count(const struct waves *w, enum role role);
size_t waves_count_unanswered(const struct waves *w);

#endif
