/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a store from the fuzzer's input. */
#include "tests/fuzz/drawn_store.h"

/* With step_bytes of 1, some deltas become shortcuts or full values. This consumes no input, so the corpus keeps its meaning. */
static void put_and_patch(struct mvcc *s, struct slice key, struct slice value, unsigned patches)
{
    INVARIANT(mvcc_put(s, key, value, 0) == ST_OK);
    for (unsigned i = 0; i < patches; i++)
        INVARIANT(mvcc_patch(s, key,
                             &(struct patch){.offset = value.len + i / 4, .replaced = i % 4 > 0, .bytes = slice_of(&"abcd"[i % 4], 1)},
                             0) == ST_OK);
}

struct mvcc *drawn_store_open(const struct mvcc_options *o, struct reader *in)
{
    struct error error = {0};
    struct mvcc *s;

    INVARIANT(mvcc_open(o, &s, &error) == ST_OK);
    for (uint64_t i = 1, n = 1 + draw_below(in, 6); i <= n; i++) {
        mvcc_begin(s, i, 1, (int64_t)draw_number(in));
        for (uint64_t k = draw_below(in, 4); k; k--) {
            struct slice key = draw_bytes(in, 1 + draw_below(in, 3));
            struct mvcc_span span = mvcc_span_of(key, slice_of(NULL, 0));
            if (draw_below(in, 3))
                put_and_patch(s, key, draw_bytes(in, draw_below(in, 20)), o->step_bytes ? 12 : 0);
            else
                mvcc_delete(s, &span);
        }
        mvcc_end(s);
    }
    return s;
}
