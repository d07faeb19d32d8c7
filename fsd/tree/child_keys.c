/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/child_keys.h"

void child_keys_set(struct slice prefix, struct slice component, struct buf *key, struct buf *end)
{
    buf_clear(key);
    buf_clear(end);
    buf_append_slice(key, prefix);
    buf_append_slice(key, component);
    buf_append_slice(end, buf_slice(key));
    buf_append_byte(end, '/');
}

bool child_keys_follow(struct slice prefix, struct slice component, struct buf *key, struct buf *end)
{
    if (!buf_len(end)) { /* %value */
        struct slice own = slice_of(prefix.data, prefix.len - 1);

        if (slice_equal(own, buf_slice(key)))
            return false;
        buf_clear(key);
        buf_append_slice(key, own);
        return true;
    }
    if (buf_len(key) == prefix.len + component.len && slice_has_prefix(buf_slice(key), prefix))
        return false;
    child_keys_set(prefix, component, key, end);
    return true;
}
