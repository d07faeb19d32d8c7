/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/poll.h"

#include <stdio.h>
#include <unistd.h>

#include "common/clock.h"

#define PAUSE_MAX_NS (1 * NS_PER_S)
#define PAUSE_FACTOR 3

void poll_pause(struct client *c, int64_t start_ns, int64_t min_ns)
{
    int64_t pause_ns = min_ns + PAUSE_FACTOR * (loop_now_ns(c->loop) - start_ns);
    int64_t end_ns = loop_now_ns(c->loop) + (pause_ns < PAUSE_MAX_NS ? pause_ns : PAUSE_MAX_NS);

    while (loop_now_ns(c->loop) < end_ns)
        loop_run_once(c->loop, (int)((end_ns - loop_now_ns(c->loop)) / NS_PER_MS) + 1);
}

bool poll_can_retry(enum status st)
{
    return status_has_rule(st, RETRY_LATER) || st == ST_COMPACTED;
}

void status_line_show(struct status_line *l, const char *text, const char *detail)
{
    int rest = l->columns - (int)strlen(text);

    if (isatty(STDERR_FILENO))
        l->columns = fprintf(stderr, "\r%s%-*s", text, rest > 0 ? rest : 0, detail) - 1;
    else if (!slice_is(buf_slice(&l->shown), text))
        fprintf(stderr, "%s%s\n", text, detail);
    buf_clear(&l->shown);
    buf_append_text(&l->shown, text);
}

void status_line_end(struct status_line *l)
{
    if (l->columns > 0)
        fprintf(stderr, "\r%*s\r", l->columns, "");
    buf_fini(&l->shown);
    *l = (struct status_line){0};
}
