/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/renumbering.h"

#include <sys/param.h>

#include "common/clock.h"
#include "fsd/inode/ino.h"

#define READER_NS NS_PER_S
#define VISIT_NS (100 * NS_PER_MS) /* between two calls of a program, from its stat(2) to its fstat(2) */
#define VISITS_WAIT_NS_MAX NS_PER_S
#define NEVER INT64_MAX

/* ---- stranded readers ---- */

static bool is_stranded(const struct fh *fh, const struct ino *named)
{
    if (fh->ino->follows || fh->rev >= named->mod_rev)
        return false;
    return fh->generation == named->generation && !fh->drop_locks;
}

struct stranded {
    int64_t due_ns;  /* from when the first of them calls for a new number; NEVER: there is none */
    bool has_caller; /* the caller has had one of them for a second, so it is waiting for the new number */
};

static struct stranded find_stranded(const struct ino *named, int32_t pid, int64_t now_ns)
{
    struct stranded s = {.due_ns = NEVER};
    const struct ino *old;
    const struct fh *fh;

    TAILQ_FOREACH (old, &named->retirees, retiree)
        TAILQ_FOREACH (fh, &old->readers, link) {
            int64_t due_ns = MAX(fh->opened_ns + READER_NS, old->frozen_ns + VISIT_NS);
            if (!is_stranded(fh, named))
                continue;
            s.due_ns = MIN(s.due_ns, due_ns);
            s.has_caller |= pid && fh->pid == pid && now_ns - fh->opened_ns >= READER_NS;
        }
    return s;
}

bool renumbering_is_pending(const struct ino *i)
{
    return find_stranded(i, 0, 0).due_ns != NEVER;
}

/* ---- programs that rely on the number ---- */

static bool is_written_or_locked(const struct ino_table *t, const struct ino *named)
{
    const struct file *f = file_find(&t->files, ino_key(named));
    const struct fh *fh;

    for (const struct ino *i = named; i; i = ino_next_of_file(named, i))
        TAILQ_FOREACH (fh, &i->readers, link)
            if (fh->drop_locks)
                return true;
    return f && !TAILQ_EMPTY(&f->handles);
}

static bool has_visitor(const struct visitors *v, int64_t now_ns)
{
    for (unsigned n = 0; n < VISITORS_MAX; n++)
        if (v->list[n].until_ns > now_ns)
            return true;
    return false;
}

static void add_visitor(struct visitors *v, int32_t pid)
{
    struct visitor *oldest = v->list;

    renumbering_note_close(v, pid);
    for (unsigned n = 0; n < VISITORS_MAX; n++)
        if (v->list[n].until_ns < oldest->until_ns)
            oldest = &v->list[n];
    *oldest = (struct visitor){pid, NEVER};
}

static void move_end_of_visit(struct visitors *v, int32_t pid, int64_t now_ns, int64_t until_ns)
{
    for (unsigned n = 0; n < VISITORS_MAX; n++)
        if (v->list[n].pid == pid && v->list[n].until_ns > now_ns)
            v->list[n].until_ns = until_ns;
}

void renumbering_begin_call(struct visitors *v, int32_t pid, int64_t now_ns)
{
    move_end_of_visit(v, pid, now_ns, NEVER);
}

void renumbering_end_call(struct visitors *v, int32_t pid, int64_t now_ns)
{
    move_end_of_visit(v, pid, now_ns, now_ns + VISIT_NS);
}

void renumbering_note_close(struct visitors *v, int32_t pid)
{
    for (unsigned n = 0; n < VISITORS_MAX; n++)
        if (v->list[n].pid == pid)
            v->list[n].until_ns = 0;
}

/* ---- the decision ---- */

static bool is_due(const struct visitors *v, int64_t due_ns, int64_t now_ns)
{
    if (now_ns < due_ns)
        return false;
    return !has_visitor(v, now_ns) || now_ns - due_ns >= VISITS_WAIT_NS_MAX;
}

enum renumbering renumbering_apply(struct ino_table *t, struct ino *i, int32_t pid, int64_t now_ns)
{
    struct stranded s = find_stranded(i, pid, now_ns);
    bool keeps_number;

    if (s.due_ns == NEVER)
        return RENUMBERING_NONE;
    keeps_number = is_written_or_locked(t, i);
    if (s.has_caller)
        renumbering_note_close(&t->visitors, pid); /* it must not wait for its own visit of another file */
    if (!keeps_number && is_due(&t->visitors, s.due_ns, now_ns)) {
        i->generation++;
        return RENUMBERING_DONE;
    }
    if (s.has_caller)
        return keeps_number ? RENUMBERING_NONE : RENUMBERING_SOON;
    add_visitor(&t->visitors, pid);
    return RENUMBERING_NONE;
}
