/* SPDX-License-Identifier: Apache-2.0 */
#include "common/progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"

void progress_append(struct progress *p, int64_t now_ns, const char *what, uint64_t done, uint64_t total, struct buf *out)
{
    unsigned columns = p->columns;
    size_t before = buf_len(out);

    if (!p->start_ns)
        p->start_ns = now_ns;
    if (now_ns - p->start_ns < PROGRESS_AFTER_NS || now_ns - p->shown_ns < PROGRESS_EVERY_NS)
        return;
    p->shown_ns = now_ns;
    if (!total)
        buf_printf(out, "\r%s: %" PRIu64 " MiB", what, done >> 20);
    else if (p->in_percent)
        buf_printf(out, "\r%s: %" PRIu64 " %%", what, done * 100 / total);
    else
        buf_printf(out, "\r%s: %" PRIu64 " of %" PRIu64 " MiB", what, done >> 20, total >> 20);
    p->columns = (unsigned)(buf_len(out) - before - 1);
    if (p->columns < columns)
        buf_printf(out, "%*s", (int)(columns - p->columns), "");
}

void progress_update(struct progress *p, const char *what, uint64_t done, uint64_t total)
{
    static int is_terminal = -1; /* cached, because isatty is a system call and some callers report every record */
    CLEANUP(buf_fini) struct buf line = {0};

    if (p->is_hidden)
        return;
    if (is_terminal < 0)
        is_terminal = isatty(STDERR_FILENO);
    if (!is_terminal)
        return;
    progress_append(p, clock_monotonic_ns(), what, done, total, &line);
    fputs(buf_text(&line), stderr);
}

void progress_end(struct progress *p)
{
    if (p->columns)
        fprintf(stderr, "\r%*s\r", (int)p->columns, "");
    *p = (struct progress){.is_hidden = p->is_hidden, .in_percent = p->in_percent};
}
