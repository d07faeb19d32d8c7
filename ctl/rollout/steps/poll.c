/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/steps/poll.h"

#include <stdio.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/client/retry.h"

#define PAUSE_MIN_NS (50 * NS_PER_MS)
#define PAUSE_MAX_NS (1 * NS_PER_S)

enum status poll_until(struct client *c, int64_t patience_ns, poll_fn fn, void *arg, struct error *ret_error)
{
    loop_run_once(c->loop, 0); /* updates the loop's time */
    for (int64_t contact_ns = loop_now_ns(c->loop);;) {
        struct poll_round p = {.start_ns = loop_now_ns(c->loop), .pause_ns = PAUSE_MIN_NS};
        enum status st = fn(arg, &p, ret_error);
        bool is_transient = status_has_rule(st, RETRY_LATER) || st == ST_COMPACTED;

        if (st == ST_OK && p.is_done)
            return ST_OK;
        if (st == ST_OK)
            contact_ns = p.start_ns;
        else if (!is_transient || p.start_ns - contact_ns > patience_ns)
            return st;
        p.pause_ns += loop_now_ns(c->loop) - p.start_ns;
        retry_pause(c->loop, p.pause_ns < PAUSE_MAX_NS ? p.pause_ns : PAUSE_MAX_NS);
    }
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
