/* SPDX-License-Identifier: Apache-2.0 */
/* The line, and the terminal. */
#include "ctl/client/progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/clock.h"

void progress_append(struct progress *p, int64_t now_ns, const char *what, uint64_t done, uint64_t whole, struct buf *out)
{
    unsigned columns = p->columns;
    size_t before = buf_len(out);

    if (!p->begun_ns)
        p->begun_ns = now_ns;
    if (now_ns - p->begun_ns < PROGRESS_AFTER_NS || now_ns - p->told_ns < PROGRESS_EVERY_NS)
        return;
    p->told_ns = now_ns;
    if (!whole)
        buf_printf(out, "\r%s: %" PRIu64 " MiB", what, done >> 20);
    else if (p->in_percent)
        buf_printf(out, "\r%s: %" PRIu64 " %%", what, done * 100 / whole);
    else
        buf_printf(out, "\r%s: %" PRIu64 " of %" PRIu64 " MiB", what, done >> 20, whole >> 20);
    p->columns = (unsigned)(buf_len(out) - before - 1);
    if (p->columns < columns)
        buf_printf(out, "%*s", (int)(columns - p->columns), "");
}

void progress_tell(struct progress *p, const char *what, uint64_t done, uint64_t whole)
{
    static int is_seen = -1; /* asked once: it is a system call, and some tell of each record */
    struct buf line = {0};

    if (is_seen < 0)
        is_seen = isatty(STDERR_FILENO);
    if (!is_seen)
        return;
    progress_append(p, clock_monotonic_ns(), what, done, whole, &line);
    fputs(buf_text(&line), stderr);
    buf_fini(&line);
}

void progress_end(struct progress *p)
{
    if (p->columns)
        fprintf(stderr, "\r%*s\r", (int)p->columns, "");
    *p = (struct progress){.in_percent = p->in_percent};
}
