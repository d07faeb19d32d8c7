/* SPDX-License-Identifier: Apache-2.0 */
/* Telling the kernel of changes, and telling it again. */
#include "fsd/inode/tell.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"
#include "fsd/inode/heard_changes.h"

#define BYPASS_NS (NS_PER_S / 2)
#define BLOCKED_WAIT_NS (6 * NS_PER_S) /* by then the kernel has forgotten the absent names of the blocked directory */

struct notice_again {
    TAILQ_ENTRY(notice_again) link;
    int64_t at_ns;
    unsigned slot;
    enum notice_kind kind;
    uint64_t ino;
    size_t len;
    char name[];
};

uint64_t tell_hash(uint64_t ino, struct slice name)
{
    return hash_bytes(hash_bytes(HASH_BASIS, &ino, sizeof ino), name.data, name.len);
}

static unsigned slot_of(uint64_t hash)
{
    return (unsigned)((hash ^ hash >> 32) % TELL_SLOTS);
}

void teller_note(struct teller *t, uint64_t hash)
{
    t->slots[slot_of(hash)].replied_ns = loop_now_ns(t->loop);
}

static void schedule_bypass(struct teller *t)
{
    if (!t->bypass.heap_slot)
        loop_timer_set(t->loop, &t->bypass, loop_now_ns(t->loop) + BYPASS_NS);
}

static void on_bypass_timer(void *arg)
{
    struct teller *t = arg;

    if (!notifier_bypass(t->notifier))
        t->blocked_ns = 0;
    else if (!t->blocked_ns)
        t->blocked_ns = loop_now_ns(t->loop);
    if (t->blocked_ns || !notifier_is_done(t->notifier, t->last))
        schedule_bypass(t);
}

bool teller_allows_report(const struct teller *t, uint64_t number)
{
    if (t->blocked_ns && loop_now_ns(t->loop) - t->blocked_ns > BLOCKED_WAIT_NS)
        return notifier_has_passed(t->notifier, number);
    return notifier_is_done(t->notifier, number);
}

static uint64_t queue(struct teller *t, enum notice_kind kind, uint64_t ino, struct slice name)
{
    unsigned slot = slot_of(tell_hash(ino, name));
    int64_t now = loop_now_ns(t->loop);
    struct notice_again *n;
    uint64_t number;

    if (!t->slots[slot].again && t->slots[slot].replied_ns && now - t->slots[slot].replied_ns < LATELY_NS) {
        n = mem_alloc(sizeof *n + name.len);
        *n = (struct notice_again){.at_ns = now + LATELY_NS, .slot = slot, .kind = kind, .ino = ino, .len = name.len};
        if (name.len)
            memcpy(n->name, name.data, name.len);
        t->slots[slot].again = true;
        if (TAILQ_EMPTY(&t->waiting))
            loop_timer_set(t->loop, &t->timer, n->at_ns);
        TAILQ_INSERT_TAIL(&t->waiting, n, link);
    }
    number = notifier_queue(t->notifier, kind, ino, name);
    if (number > t->last) /* else the same one waits already */
        t->last = number;
    schedule_bypass(t);
    return number;
}

static void on_timer(void *arg)
{
    struct teller *t = arg;
    struct notice_again *n;

    while ((n = TAILQ_FIRST(&t->waiting)) && n->at_ns <= loop_now_ns(t->loop)) {
        struct ino *i = ino_by_id(t->table, n->ino);
        uint64_t number = 0;
        TAILQ_REMOVE(&t->waiting, n, link);
        t->slots[n->slot].again = false;
        if (i && n->len)
            number = notifier_queue(t->notifier, n->kind, n->ino, slice_of(n->name, n->len));
        else if (i && !i->met) /* else it has heard, and would only be disturbed while it asks for the size */
            number = i->notice = notifier_queue(t->notifier, n->kind, n->ino, slice_of(NULL, 0));
        if (number > t->last_repeated)
            t->last_repeated = number;
        free(n);
    }
    if (n)
        loop_timer_set(t->loop, &t->timer, n->at_ns);
}

void teller_init(struct teller *t, struct loop *l, struct ino_table *table)
{
    t->loop = l;
    t->table = table;
    TAILQ_INIT(&t->waiting);
    loop_timer_init(&t->timer, on_timer, t);
    loop_timer_init(&t->bypass, on_bypass_timer, t);
}

void teller_fini(struct teller *t)
{
    struct notice_again *n;

    loop_timer_cancel(t->loop, &t->timer);
    loop_timer_cancel(t->loop, &t->bypass);
    while ((n = TAILQ_FIRST(&t->waiting))) {
        TAILQ_REMOVE(&t->waiting, n, link);
        free(n);
    }
    notifier_stop(t->notifier);
}

/* The kernel then caches no attributes, and a notice would only make it ignore the size that such a reader is being told. */
static bool has_direct_reader(const struct ino *i)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, &i->readers, link)
        if (!fh->cached && fh->has_invalidated)
            return true;
    return false;
}

void tell_attr(struct teller *t, struct ino *i)
{
    if ((i->lookups || i->id == INO_ROOT) && !has_direct_reader(i) && !i->is_shrinking)
        i->notice = queue(t, NOTICE_ATTR, i->id, slice_of(NULL, 0));
}

void tell_attr_now(struct teller *t, struct ino *i)
{
    if (i->is_shrinking)
        return;
    i->direct_notices++;
    notifier_deliver(t->notifier, NOTICE_ATTR, i->id); /* it takes no lock of a page or a directory */
}

void tell_shrinking(struct teller *t, struct ino *i)
{
    if (!i->has_pages || !i->linked || ino_is_open(i)) /* a READ of an open handle may hold the lock of a page */
        return;
    i->has_pages = false;
    i->direct_notices++;
    notifier_deliver(t->notifier, NOTICE_LISTING, i->id);
}

uint64_t tell_pages(struct teller *t, struct ino *i)
{
    return i->notice = queue(t, NOTICE_LISTING, i->id, slice_of(NULL, 0));
}

uint64_t tell_extension(struct notifier *n, struct ino *i, const struct blob *value)
{
    struct notice_extension e = {.size = value->len, .last_byte = value->data[value->len - 1]};

    i->direct_notices++;
    size_range_include(&i->kernel_size, e.size);
    i->kernel_size.least = e.size;
    return notifier_queue(n, NOTICE_EXTEND, i->id, slice_of(&e, sizeof e));
}

void tell_size(struct teller *t, struct ino *i, const struct blob *value)
{
    uint64_t number = tell_extension(t->notifier, i, value);

    if (number > t->last)
        t->last = number;
}

void tell_listing(struct teller *t, struct ino *dir)
{
    listing_cache_drop(&t->table->kept, dir);
    dir->lookup_run = 0;
    dir->notice = queue(t, NOTICE_LISTING, dir->id, slice_of(NULL, 0));
}

void tell_name(struct teller *t, const struct ino *dir, struct slice name, bool is_dir)
{
    if (t->can_expire)
        queue(t, t->loses_invalidations ? NOTICE_EXPIRE_RETRIED : NOTICE_EXPIRE, dir->id, name);
    else if (!is_dir) /* such a kernel does not cache a directory's name (fs_name_timeout) */
        queue(t, NOTICE_NAME, dir->id, name);
}

void tell_name_gone(struct teller *t, uint64_t dir_id, struct slice name)
{
    uint64_t number = notifier_queue(t->notifier, NOTICE_NAME, dir_id, name);

    if (number > t->last)
        t->last = number;
    schedule_bypass(t);
}
