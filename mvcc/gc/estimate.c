/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the dead bytes of a segment from a sample of its dead records, which avoids reading the whole file. */
#include <stdlib.h>

#include "common/mem.h"
#include "mvcc/store/internal.h"
#include "mvcc/gc/gc.h"

#define LONG_RECORDS_BYTES 1024u /* average size; for shorter records, the dead count is a good enough estimate */
#define SAMPLE_RECORDS 32768u    /* enough to include dozens of long records even if they are rare */
#define BATCH_RECORDS 4096u

struct mvcc_weighing {
    size_t dead_count;
    struct mvcc_position *sample;
    size_t count, at;
    struct segment *segment; /* referenced */
    uint64_t bytes;
};

static bool needs_estimate(const struct mvcc *s, struct segment *seg)
{
    const struct segment_garbage *w = segment_get_garbage(seg);

    return seg != s->checkpoint && w->dead.count > w->weighed + w->weighed / 8 &&
           segment_file_bytes(seg) / segment_meta(seg)->record_count >= LONG_RECORDS_BYTES;
}

static size_t find_unweighed(const struct mvcc *s)
{
    size_t i = 0;

    while (i < s->segments.count && !needs_estimate(s, s->segments.list[i]))
        i++;
    return i;
}

bool store_awaits_weighing(const struct mvcc *s)
{
    return find_unweighed(s) < s->segments.count;
}

struct mvcc_weighing *mvcc_weigh_begin(struct mvcc *s)
{
    size_t i = find_unweighed(s);
    struct mvcc_weighing *w;
    struct segment *seg;

    if (i == s->segments.count)
        return NULL;
    seg = s->segments.list[i];
    w = mem_zero(sizeof *w);
    w->segment = segment_ref(seg);
    w->dead_count = segment_get_garbage(seg)->dead.count;
    w->sample = mem_alloc(SAMPLE_RECORDS * sizeof *w->sample);
    w->count = dead_set_sample(&segment_get_garbage(seg)->dead, SAMPLE_RECORDS, w->sample);
    return w;
}

bool mvcc_weigh(struct mvcc_weighing *w)
{
    size_t end = w->count - w->at > BATCH_RECORDS ? w->at + BATCH_RECORDS : w->count;

    for (; w->at < end; w->at++)
        w->bytes += segment_record_bytes(w->segment, w->sample[w->at]);
    segment_release_file(w->segment);
    return w->at == w->count;
}

void mvcc_weigh_end(struct mvcc *s, struct mvcc_weighing *w)
{
    for (size_t i = 0; i < s->segments.count; i++) { /* the segment or the whole store may have been replaced meanwhile */
        struct segment_garbage *garbage = segment_get_garbage(s->segments.list[i]);
        if (s->segments.list[i] != w->segment)
            continue;
        garbage->weighed = w->dead_count;
        garbage->bytes = w->count ? (uint64_t)((double)w->bytes * (double)w->dead_count / (double)w->count) : 0;
    }
    mvcc_weigh_free(w);
}

void mvcc_weigh_free(struct mvcc_weighing *w)
{
    if (!w)
        return;
    segment_unref(w->segment);
    free(w->sample);
    free(w);
}
