/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/holder.h"

#include "common/decimal.h"

#define FIELD_BYTES_MAX 64u /* so that the text fits into AUTHOR_NAME_BYTES_MAX */

static void append_field(struct slice field, const char *separators, struct buf *out)
{
    for (size_t i = 0; i < field.len && i < FIELD_BYTES_MAX; i++) {
        uint8_t b = field.data[i];
        bool is_unsafe = b <= ' ' || b > '~' || strchr(separators, b);
        buf_append_byte(out, is_unsafe ? '_' : b);
    }
}

void holder_encode(const struct holder *h, struct buf *out)
{
    append_field(h->user, ":", out);
    buf_append_byte(out, '@');
    append_field(h->host, ":@", out);
    buf_printf(out, ":%d:", h->pid > 0 ? (int)h->pid : 0);
    append_field(h->command, "", out);
}

bool holder_decode(struct slice text, struct holder *ret_holder)
{
    struct slice account = slice_cut_at(&text, ':'), pid = slice_cut_at(&text, ':');
    const uint8_t *at = account.len ? memrchr(account.data, '@', account.len) : NULL;
    struct holder h = {.command = text};
    uint64_t number;

    if (!at || !decimal_parse(pid, INT32_MAX, &number))
        return false;
    h.pid = (int32_t)number;
    h.user = slice_of(account.data, (size_t)(at - account.data));
    h.host = slice_behind(account, h.user.len + 1);
    *ret_holder = h;
    return true;
}
