/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/reserved_ranges.h"

#include "fskeys/ns.h"
#include "proto/attributes.h"
#include "proto/pending.h"

void attribute_ranges_init(struct attribute_ranges *r, struct slice prefix)
{
    struct slice directory, component;
    struct buf other = {0};

    *r = (struct attribute_ranges){.count = 1};
    attributes_below(prefix, &r->from[0]);
    if (!attributes_owner(buf_slice(&r->from[0]), &directory, &component)) {
        ns_prefix_end(buf_slice(&r->from[0]), &r->end[0]);
        return;
    }
    /* The common prefix is itself the attribute key of another directory. The ranges start after that key, and after its stamp. */
    r->count = 2;
    ns_prefix_end(buf_slice(&r->from[0]), &r->end[1]);
    buf_append_slice(&other, directory);
    buf_append_slice(&other, component);
    attributes_stamp_key(buf_slice(&other), &r->end[0]);
    buf_append_byte(&r->from[0], 0);
    buf_append_slice(&r->from[1], buf_slice(&r->end[0]));
    buf_append_byte(&r->from[1], 0);
    buf_fini(&other);
}

void attribute_ranges_fini(struct attribute_ranges *r)
{
    for (unsigned i = 0; i < ATTRIBUTE_RANGES_MAX; i++) {
        buf_fini(&r->from[i]);
        buf_fini(&r->end[i]);
    }
}

bool pending_key_concerns(struct slice key, struct slice prefix)
{
    struct slice directory;
    int64_t seconds;

    return pending_parse(key, &directory, &seconds) && (slice_has_prefix(directory, prefix) || slice_has_prefix(prefix, directory));
}
