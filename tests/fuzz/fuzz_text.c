/* SPDX-License-Identifier: Apache-2.0 */
/* Texts from outside: URLs, gRPC frames, timeouts and messages, names of files, locked bytes, small text files. */
#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"
#include "common/text_file.h"
#include "fsd/client/credentials.h"
#include "fsd/views/lease_owner.h"
#include "fskeys/holder.h"
#include "fskeys/ns.h"
#include "fskeys/ranges.h"
#include "fskeys/wait_queue.h"
#include "net/grpc/grpc_text.h"
#include "net/socket/url.h"
#include "proto/fields.h"
#include "proto/lock_keys.h"
#include "tests/fuzz/fuzz.h"

/* What was understood is spelled in one way, and that spelling means the same. */
static void try_url(const char *text)
{
    struct url list[4], u, again;
    struct error error = {0};
    char canonical[512], second[512];
    unsigned count;

    if (url_parse(text, &u, &error) == ST_OK) {
        url_format(&u, canonical, sizeof canonical);
        INVARIANT(url_parse(canonical, &again, &error) == ST_OK);
        url_format(&again, second, sizeof second);
        INVARIANT(strcmp(canonical, second) == 0);
    }
    if (url_parse_list(text, list, 4, &count, &error) == ST_OK)
        INVARIANT(count <= 4);
}

static void try_grpc(struct slice in)
{
    struct slice message;
    struct buf b = {0};
    uint32_t len;
    char text[16];

    if (grpc_frame_next(in, 1000, &message, &len) == ST_OK)
        INVARIANT(message.len == len && len <= 1000 && message.data + len <= in.data + in.len);
    if (grpc_timeout_parse(in) > 0)
        grpc_timeout_format(grpc_timeout_parse(in), text);
    grpc_message_decode(&b, in);
    INVARIANT(buf_len(&b) <= in.len);
    buf_fini(&b);
}

/* Names and components are one to one, but for components too long for any name. */
static void try_name(struct slice in, bool top)
{
    struct buf name = {0}, component = {0};
    enum ns_kind kind;

    /* What the kernel gives: never one of these. */
    if (!in.len || memchr(in.data, '/', in.len) || slice_equal(in, slice_of_text(".")) || slice_equal(in, slice_of_text("..")))
        return;
    if (!memchr(in.data, 0, in.len) && ns_parse(in, top, &kind, &component) == ST_OK && kind == NS_COMPONENT) {
        ns_name_of(buf_slice(&component), top, &name);
        INVARIANT(slice_equal(buf_slice(&name), in));
        buf_clear(&name);
    }
    ns_name_of(in, top, &name);
    INVARIANT(ns_parse(buf_slice(&name), top, &kind, &component) == ST_OK);
    INVARIANT(kind == NS_LONG || (kind == NS_COMPONENT && slice_equal(buf_slice(&component), in)));
    buf_fini(&name);
    buf_fini(&component);
}

/* Whatever somebody has written there, something is locked, in order, and is spelled so that it is read again. */
static void try_ranges(struct slice in)
{
    struct ranges r = {0}, again = {0};
    struct buf text = {0}, second = {0};

    ranges_read(&r, in);
    INVARIANT(r.count > 0);
    for (size_t i = 0; i < r.count; i++)
        INVARIANT(r.list[i].from <= r.list[i].to && (!i || r.list[i - 1].to < r.list[i].from));
    if (lock_value_is_shared(in) && !slice_has_prefix(in, slice_of_text(LOCK_VALUE_HELD))) /* raftd accepts it from a reader */
        INVARIANT(ranges_find_conflict(&r, &ALL_BYTES(RANGE_SHARED)) == NULL);
    ranges_write(&r, &text);
    ranges_read(&again, buf_slice(&text));
    ranges_write(&again, &second);
    INVARIANT(slice_equal(buf_slice(&text), buf_slice(&second)));
    ranges_fini(&r);
    ranges_fini(&again);
    buf_fini(&text);
    buf_fini(&second);
}

/* Each line is an entry: one byte for its owner and create revision, then its value. A queue that is not empty has a holder. */
static void try_wait_queue(struct slice in)
{
    enum { ENTRIES_MAX = 8, OWNERS = 4 };
    Etcdserverpb__RangeResponse response = ETCDSERVERPB__RANGE_RESPONSE__INIT;
    Mvccpb__KeyValue kvs[ENTRIES_MAX], *list[ENTRIES_MAX];
    struct buf prefix = {0}, keys[ENTRIES_MAX] = {0};
    const struct wait_queue_entry *holder;
    struct wait_queue queue;
    size_t count = 0;

    wait_queue_prefix(slice_of_text("/file"), true, &prefix);
    for (; in.len && count < ENTRIES_MAX; count++) {
        const uint8_t *end = memchr(in.data + 1, '\n', in.len - 1);
        size_t len = end ? (size_t)(end - in.data) : in.len;
        wait_queue_entry_key(buf_slice(&prefix), 1, in.data[0] % OWNERS, count, &keys[count]);
        mvccpb__key_value__init(&kvs[count]);
        kvs[count].key = field_of_slice(buf_slice(&keys[count]));
        kvs[count].value = field_of_slice(slice_of(in.data + 1, len - 1));
        kvs[count].create_revision = in.data[0] / OWNERS;
        list[count] = &kvs[count];
        in = end ? slice_of(end + 1, in.len - len - 1) : slice_of(NULL, 0);
    }
    response.kvs = list;
    response.n_kvs = count;
    wait_queue_read(&queue, &response, buf_slice(&prefix));
    INVARIANT(queue.count == count);
    for (size_t i = 0; i < count; i++) {
        const struct wait_queue_entry *blocker = wait_queue_blocker(&queue, &queue.list[i]);
        INVARIANT(!blocker || blocker->is_held || blocker->create_rev <= queue.list[i].create_rev);
    }
    holder = wait_queue_find_holder(&queue, slice_of(NULL, 0), &ALL_BYTES(RANGE_EXCLUSIVE));
    INVARIANT((holder != NULL) == (count > 0));
    wait_queue_fini(&queue);
    for (size_t i = 0; i < count; i++)
        buf_fini(&keys[i]);
    buf_fini(&prefix);
}

/* A holder that was decoded has the same process after it is encoded again. */
static void try_holder(struct slice in)
{
    struct holder h = {.user = in, .host = in, .command = in, .pid = 1}, again;
    struct buf text = {0};

    holder_decode(in, &h);
    holder_encode(&h, &text);
    INVARIANT(buf_len(&text) <= AUTHOR_NAME_BYTES_MAX && holder_decode(buf_slice(&text), &again) && again.pid == h.pid);
    buf_fini(&text);
}

static void try_lease_owner(struct slice in)
{
    static struct fs fs;
    Mvccpb__KeyValue name_key = MVCCPB__KEY_VALUE__INIT;
    struct lease_owner owner;

    arena_init(&fs.arena);
    name_key.value = field_of_slice(in);
    lease_owner_decode(&fs, &name_key, &owner);
    INVARIANT(owner.store_user_len <= sizeof owner.store_user);
    arena_fini(&fs.arena);
}

/* Decoded text has no NUL and fits its one allocation, and every part that is parsed out of a line lies within it. */
static void try_text_file(struct slice in)
{
    struct buf text = {0};
    struct error error = {0};
    struct text_lines lines = {0};
    struct slice line, name, value;
    int64_t number;

    if (text_decode("file", in, &text, &error) == ST_OK)
        lines.rest = buf_slice(&text);
    INVARIANT(buf_len(&text) <= in.len + in.len / 2 && strlen(buf_text(&text)) == buf_len(&text));
    while (text_next_line(&lines, &line)) {
        value = line;
        if (text_setting(line, &name, &value))
            INVARIANT(name.len && name.len + value.len < line.len);
        if (text_value(value, &value) && value.len)
            INVARIANT(value.data >= line.data && value.data + value.len <= line.data + line.len);
    }
    if (text_parse_number("file", in, 1000, &number, &error) == ST_OK)
        INVARIANT(number >= 1 && number <= 1000);
    buf_fini(&text);
}

/* A first line without a NUL is always the first candidate, byte for byte. */
static void try_credentials(struct slice in, const char *text)
{
    struct credentials c = {0};
    struct error error = {0};
    size_t len = strcspn(text, "\r\n");
    enum status st;

    buf_append_slice(&c.bytes, in);
    st = credentials_parse(&c, "file", &error);
    if (len && len < CREDENTIALS_BYTES_MAX && (len == in.len || text[len]))
        INVARIANT(st == ST_OK && slice_equal(c.candidates[0], slice_of(text, len)));
    credentials_find_token(&c);
    credentials_fini(&c);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = mem_alloc(size + 1);
    int64_t session;

    if (size)
        memcpy(text, data, size);
    text[size] = 0;
    try_url(text);
    try_credentials(slice_of(data, size), text);
    free(text);
    try_grpc(slice_of(data, size));
    try_name(slice_of(data, size), false);
    try_name(slice_of(data, size), true);
    try_ranges(slice_of(data, size));
    try_wait_queue(slice_of(data, size));
    try_holder(slice_of(data, size));
    try_lease_owner(slice_of(data, size));
    try_text_file(slice_of(data, size));
    lock_key_parse(slice_of(data, size), &session);
    return 0;
}
