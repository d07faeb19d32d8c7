/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/signature.h"

#include "common/cleanup.h"

#define FIRST_LINE "raftfs tree 1"
#define PATH_LABEL "path "
#define LISTING_LABEL "listing "
#define DELETE_CHARACTER 0x7f

struct slice signature_key(struct slice prefix, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_append_slice(ret_key, prefix);
    buf_append_text(ret_key, SIGNATURE_NAME);
    return buf_slice(ret_key);
}

/* escape_name is not used, because the characters that it escapes may change between releases. */
static void append_path(struct slice prefix, struct buf *out)
{
    for (const uint8_t *c = prefix.data; c < prefix.data + prefix.len; c++)
        if (*c < ' ' || *c == DELETE_CHARACTER || *c == '\\')
            buf_printf(out, "\\%03o", *c);
        else
            buf_append_byte(out, *c);
}

/* It runs for each file, so it avoids the printf of escape_hex. */
static void append_digest(const uint8_t sha256[DIGEST_SHA256_BYTES], struct buf *out)
{
    static const uint8_t digits[] = "0123456789abcdef";
    uint8_t *text = buf_reserve(out, 2 * DIGEST_SHA256_BYTES);

    for (size_t i = 0; i < DIGEST_SHA256_BYTES; i++) {
        text[2 * i] = digits[sha256[i] / 16];
        text[2 * i + 1] = digits[sha256[i] % 16];
    }
    buf_commit(out, 2 * DIGEST_SHA256_BYTES);
}

static char type_letter(mode_t mode)
{
    if (S_ISDIR(mode))
        return 'd';
    return S_ISLNK(mode) ? 'l' : 'f';
}

static void append_mode(mode_t mode, struct buf *out)
{
    buf_printf(out, "%c %o ", type_letter(mode), mode & ALLPERMS);
}

static void append_digest_and_path(const struct manifest_entry *e, bool is_root, struct buf *out)
{
    if (S_ISDIR(e->mode))
        buf_append_byte(out, '-');
    else
        append_digest(e->sha256, out);
    buf_append_text(out, is_root ? " " : " ./");
    buf_append(out, e->path, strlen(e->path) + 1);
}

void signature_write_statement(const struct manifest *m, struct buf *out)
{
    struct digest *listing = digest_new_sha256();
    uint8_t sha256[DIGEST_SHA256_BYTES];
    CLEANUP(buf_fini) struct buf record = {0};

    for (size_t i = 0, mode_end = 0; i < m->count; i++) {
        if (!i || m->entries[i].mode != m->entries[i - 1].mode) { /* formatting takes as long as hashing */
            buf_clear(&record);
            append_mode(m->entries[i].mode, &record);
            mode_end = record.end;
        }
        record.end = mode_end;
        append_digest_and_path(&m->entries[i], i == 0, &record);
        digest_add(listing, buf_slice(&record));
    }
    digest_end(listing, sha256);
    buf_append_text(out, FIRST_LINE "\n" PATH_LABEL);
    append_path(m->prefix, out);
    buf_append_text(out, "\n" LISTING_LABEL);
    append_digest(sha256, out);
    buf_append_byte(out, '\n');
    digest_free(listing);
}

bool signature_parse(struct slice file, struct signature *ret_signature)
{
    struct slice rest = file, first = slice_cut_at(&rest, '\n'), path = slice_cut_at(&rest, '\n'), listing = slice_cut_at(&rest, '\n');

    if (file.len > SIGNATURE_BYTES_MAX || !rest.len || !slice_is(first, FIRST_LINE) ||
        !slice_strip_prefix(&path, slice_of_text(PATH_LABEL)) || !slice_has_prefix(listing, slice_of_text(LISTING_LABEL)))
        return false;
    *ret_signature = (struct signature){slice_of(file.data, file.len - rest.len), path, rest};
    return true;
}

bool signature_is_for(const struct signature *s, struct slice prefix)
{
    CLEANUP(buf_fini) struct buf path = {0};

    append_path(prefix, &path);
    return slice_equal(buf_slice(&path), s->path);
}

bool signature_covers(const struct signature *s, const struct manifest *m)
{
    CLEANUP(buf_fini) struct buf statement = {0};

    signature_write_statement(m, &statement);
    return slice_equal(buf_slice(&statement), s->statement);
}
