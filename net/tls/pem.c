/* SPDX-License-Identifier: Apache-2.0 */
#include "net/tls/pem.h"

#include <string.h>

#include "common/base64.h"
#include "common/secret.h"
#include "common/text_file.h"

#define DASHES "-----"
#define BEGIN DASHES "BEGIN "
#define END DASHES "END "
#define SPACE " \t\r\n\xc2\xa0" /* with the no-break space, which a copy from a web page can have */

/* Returns the offset of the first match, or text.len. */
static size_t find(struct slice text, const char *word)
{
    const uint8_t *at = text.len ? memmem(text.data, text.len, word, strlen(word)) : NULL;

    return at ? (size_t)(at - text.data) : text.len;
}

static struct slice skip(struct slice text, size_t len)
{
    return len < text.len ? slice_of(text.data + len, text.len - len) : slice_of(NULL, 0);
}

static bool is_one_of(uint8_t byte, const char *set)
{
    return byte && strchr(set, byte);
}

static bool starts_line(struct slice text, size_t at)
{
    while (at && text.data[at - 1] != '\n' && is_one_of(text.data[at - 1], SPACE TEXT_BOM_UTF8))
        at--;
    return !at || text.data[at - 1] == '\n';
}

static bool decode_body(struct slice body, struct tls_pem_block *block)
{
    struct buf digits = {0};
    bool is_decoded;

    (void)buf_reserve(&digits, body.len + 1); /* growing would leave copies of a key in freed memory */
    while (body.len) {
        struct slice line = slice_cut_at(&body, '\n');
        bool is_header = find(line, ":") < line.len;
        block->is_encrypted |= is_header && find(line, "ENCRYPTED") < line.len;
        for (size_t i = 0; !is_header && i < line.len; i++)
            if (!is_one_of(line.data[i], SPACE))
                buf_append_byte(&digits, line.data[i]);
    }
    is_decoded = buf_len(&digits) && base64_decode(buf_slice(&digits), &block->der);
    secret_fini(&digits);
    return is_decoded;
}

bool tls_pem_next(struct slice *text, struct tls_pem_block *ret_block)
{
    struct tls_pem_block block = {.is_damaged = true};
    size_t at = find(*text, BEGIN);
    struct slice whole, body, end;

    while (at < text->len && !starts_line(*text, at))
        at += 1 + find(skip(*text, at + 1), BEGIN);
    if (at >= text->len)
        return false;
    whole = skip(*text, at);
    *text = skip(whole, strlen(BEGIN));
    block.label = slice_of(text->data, find(*text, DASHES));
    block.is_encrypted = find(block.label, "ENCRYPTED") < block.label.len;
    body = skip(*text, block.label.len + strlen(DASHES));
    end = skip(body, find(body, DASHES));
    body.len -= end.len;
    if (slice_strip_prefix(&end, slice_of_text(END)) && slice_strip_prefix(&end, block.label) &&
        slice_strip_prefix(&end, slice_of_text(DASHES))) {
        block.is_damaged = !decode_body(body, &block);
        block.text = slice_of(whole.data, whole.len - end.len);
        *text = end;
    }
    *ret_block = block;
    return true;
}

void tls_pem_block_fini(struct tls_pem_block *block)
{
    secret_fini(&block->der);
}
