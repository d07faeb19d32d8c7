/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/store/scrub.h"

#include <sys/param.h>

#include "mvcc/record/record.h"
#include "mvcc/store/internal.h"

/* Starts at the revision of the empty store, so that a store without records gets one step too. */
struct mvcc_scrub mvcc_scrub_begin(const struct mvcc *s)
{
    return (struct mvcc_scrub){.at.main = 1, .last_rev = memtable_first_main(s->frozen ? s->frozen : s->memtable) - 1};
}

static void check_structure(struct mvcc *s, struct segment *seg, struct mvcc_position at)
{
    if (seg && segment_set_open_file(&s->segments, seg) == ST_OK && !segment_verify_share(seg, at))
        segment_get_garbage(seg)->is_flawed = true;
}

/* The walk over the records never reaches these. */
static void check_empty_segments(struct mvcc *s)
{
    for (size_t i = 0; i < s->segments.count; i++)
        if (!segment_meta(s->segments.list[i])->record_count)
            check_structure(s, s->segments.list[i], (struct mvcc_position){0});
}

enum status mvcc_scrub_step(struct mvcc *s, struct mvcc_scrub *walk, mvcc_rev upto)
{
    size_t bytes = 0;

    if (walk->at.main == 1) {
        check_empty_segments(s);
        walk->at.main++;
    }
    for (unsigned i = 0; i < HASH_SLICE_RECORDS && bytes < HASH_SLICE_BYTES; i++) {
        struct change c;
        struct mvcc_position at;
        enum status st = store_next(s, &walk->at, MIN(upto, walk->last_rev), s->base, &c);
        if (st != ST_OK)
            return st == ST_NOT_FOUND ? ST_OK : st;
        at = (struct mvcc_position){c.kv.mod_rev, c.sub};
        if (c.is_corrupt && !s->gc.is_trimming && delta_chains_find(&s->chains, c.kv.key, at)) { /* a readable version builds on it */
            store_note_damage(s, at.main, at.sub);
            return ST_CORRUPT;
        }
        bytes += record_len(c.record);
        check_structure(s, segment_set_find(&s->segments, at.main), at);
    }
    return ST_OK;
}
