/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/reserved_ranges.h"

#include "proto/pending.h"

bool pending_key_concerns(struct slice key, struct slice prefix)
{
    struct slice directory;
    int64_t seconds;

    return pending_parse(key, &directory, &seconds) && (slice_has_prefix(directory, prefix) || slice_has_prefix(prefix, directory));
}
