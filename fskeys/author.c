/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/author.h"

#include <arpa/inet.h>

#include "common/escape.h"

/* Appends the name as one word, percent-encoding spaces, '%' and unprintable characters. */
static void append_word(struct buf *out, const char *kind, ProtobufCBinaryData name)
{
    buf_append_text(out, kind);
    for (size_t i = 0, len; i < name.len; i += len) {
        bool is_printable = escape_classify(slice_of(name.data + i, name.len - i), &len) == CHAR_PRINTABLE;
        if (is_printable && name.data[i] != ' ' && name.data[i] != '%')
            buf_append(out, name.data + i, len);
        else
            for (size_t k = i; k < i + len; k++)
                buf_printf(out, "%%%02X", name.data[k]);
    }
}

void author_append(struct buf *out, const Mvccpb__Author *a)
{
    char address[INET6_ADDRSTRLEN] = "?";

    switch (a->who_case) {
    case MVCCPB__AUTHOR__WHO_USER:
        append_word(out, "user ", a->user);
        break;
    case MVCCPB__AUTHOR__WHO_CERTIFICATE:
        append_word(out, "certificate ", a->certificate);
        break;
    case MVCCPB__AUTHOR__WHO_UID:
        buf_printf(out, "uid %u", a->uid);
        break;
    case MVCCPB__AUTHOR__WHO_ADDRESS:
        if (a->address.len == 4 || a->address.len == 16)
            inet_ntop(a->address.len == 4 ? AF_INET : AF_INET6, a->address.data, address, sizeof address);
        buf_printf(out, "address %s", address);
        break;
    default:
        buf_append_text(out, "somebody");
        break;
    }
    if (a->acts_for.len)
        append_word(out, " for ", a->acts_for);
}
