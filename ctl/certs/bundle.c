/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/certs/bundle.h"

#include "net/tls/pem.h"

bool bundle_next(struct slice *rest, struct bundle_entry *ret_entry)
{
    struct tls_pem_block block;

    while (tls_pem_next(rest, &block)) {
        struct slice text = block.text;
        size_t len = rest->len;

        tls_pem_block_fini(&block);
        slice_strip_prefix(rest, slice_of_text("\r"));
        slice_strip_prefix(rest, slice_of_text("\n"));
        text.len += len - rest->len;
        if (!block.is_damaged && slice_is(block.label, TLS_PEM_CERTIFICATE) && tls_get_key_id(text, ret_entry->id)) {
            ret_entry->certificate = text;
            return true;
        }
    }
    return false;
}

struct slice bundle_find(struct slice bundle, const char *id)
{
    struct bundle_entry entry;

    while (bundle_next(&bundle, &entry))
        if (strcmp(entry.id, id) == 0)
            return entry.certificate;
    return slice_of(NULL, 0);
}

struct slice bundle_find_for_key(struct slice bundle, struct slice key)
{
    char id[TLS_KEY_ID_BYTES];

    return tls_get_key_id(key, id) ? bundle_find(bundle, id) : slice_of(NULL, 0);
}

char **bundle_list_ids(struct slice bundle, struct arena *arena, size_t *ret_count)
{
    struct bundle_entry ca;
    char **list = NULL;
    size_t count = 0;

    while (bundle_next(&bundle, &ca)) {
        list = field_grow(arena, list, count);
        list[count++] = memcpy(arena_alloc(arena, sizeof ca.id), ca.id, sizeof ca.id);
    }
    *ret_count = count;
    return list;
}

bool bundle_overlaps(struct slice a, struct slice b)
{
    struct bundle_entry entry;

    while (bundle_next(&a, &entry))
        if (bundle_find(b, entry.id).len)
            return true;
    return false;
}

bool bundle_add(struct buf *bundle, struct slice certificate)
{
    struct slice text = buf_slice(bundle);

    if (!certificate.len || bundle_overlaps(certificate, text))
        return false;
    if (text.len && text.data[text.len - 1] != '\n')
        buf_append_byte(bundle, '\n');
    buf_append_slice(bundle, certificate);
    return true;
}

bool bundle_remove(struct buf *bundle, const char *id)
{
    for (bool has_changed = false;; has_changed = true) {
        struct slice text = buf_slice(bundle), found = bundle_find(text, id);
        struct buf kept = {0};
        if (!found.len)
            return has_changed;
        buf_append(&kept, text.data, (size_t)(found.data - text.data));
        buf_append_slice(&kept, slice_behind(text, buf_len(&kept) + found.len));
        buf_fini(bundle);
        *bundle = kept;
    }
}
