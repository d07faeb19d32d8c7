/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/http/kv_request.h"

#include "common/cleanup.h"
#include "common/decimal.h"
#include "common/limits.h"
#include "proto/fields.h"
#include "proto/rpc.pb-c.h"
#include "raftd/api/http/write_headers.h"

/* ---- parsing ---- */

/* Accepts 1 to INT64_MAX - 1, so that the next revision can be computed. */
static bool parse_positive(struct slice text, int64_t *ret_number)
{
    uint64_t number;

    if (!decimal_parse(text, INT64_MAX - 1, &number) || !number)
        return false;
    *ret_number = (int64_t)number;
    return true;
}

/*
 * Removes the first ETag and its comma from a list. The quotes around a revision are optional, because shells remove them. Proxies that
 * compress a response mark its ETag as weak.
 */
static bool parse_tag(struct slice *list, struct kv_tags *tags)
{
    struct slice tag;
    bool is_quoted;
    int64_t revision;

    (void)slice_strip_prefix(list, slice_of_text("W/"));
    is_quoted = slice_strip_prefix(list, slice_of_text("\""));
    if (is_quoted && !memchr(list->data, '"', list->len))
        return false;
    tag = is_quoted ? slice_cut_at(list, '"') : slice_trim(slice_cut_at(list, ','));
    if (is_quoted && slice_trim(slice_cut_at(list, ',')).len)
        return false;
    if (slice_is(tag, "*")) /* as an ordinary ETag, it would let a write replace the key that it was meant to protect */
        return false;
    if (!parse_positive(tag, &revision))
        return is_quoted || !tag.len;
    if (tags->count == KV_TAGS_MAX)
        return false;
    tags->revisions[tags->count++] = revision;
    return true;
}

/* A write must not have an empty header, which usually comes from an unset variable. */
static bool parse_tags(struct slice list, bool is_write, struct kv_tags *tags)
{
    bool is_valid = !list.data || list.len || !is_write;

    tags->is_present = list.data != NULL;
    tags->is_any = slice_is(list, "*");
    for (; is_valid && !tags->is_any && list.len; list = slice_trim(list))
        is_valid = parse_tag(&list, tags);
    return is_valid;
}

bool kv_tags_match(const struct kv_tags *tags, int64_t revision)
{
    for (unsigned i = 0; i < tags->count; i++)
        if (tags->revisions[i] == revision)
            return true;
    return tags->is_any;
}

static bool is_write(const struct kv_request *r)
{
    return r->action == KV_ACTION_PUT || r->action == KV_ACTION_DELETE;
}

static bool parse_switch(struct slice text, bool *ret_is_on)
{
    *ret_is_on = !text.len || slice_is(text, "true");
    return *ret_is_on || slice_is(text, "false");
}

/* Returns NULL, or what is wrong with the parameter. */
static const char *parse_parameter(struct kv_request *r, struct slice name, struct slice value, bool *ret_names_revision)
{
    if (slice_is(name, "wait")) {
        r->action = KV_ACTION_WAIT;
        return !value.len || parse_positive(value, &r->revision) ? NULL : "wait must be a revision, or have no value";
    }
    if (slice_is(name, "revision")) {
        *ret_names_revision = true;
        return parse_positive(value, &r->revision) ? NULL : "revision must be a positive number";
    }
    if (slice_is(name, "timeout"))
        return parse_positive(value, &r->timeout_s) ? NULL : "timeout must be a positive number of seconds";
    if (slice_is(name, "recursive"))
        return parse_switch(value, &r->is_recursive) ? NULL : "recursive must be true or false";
    if (slice_is(name, "serializable"))
        return parse_switch(value, &r->is_serializable) ? NULL : "serializable must be true or false";
    return "unknown query parameter; use recursive, revision, serializable, timeout or wait";
}

static const char *parse_query(struct kv_request *r, struct slice query)
{
    struct buf name = {0}, value = {0};
    bool names_revision = false;
    const char *why = NULL;

    if (query.len && is_write(r))
        return "PUT and DELETE take no query parameters; write a question mark in a key as %3F";
    while (query.len && !why) {
        struct slice parameter = slice_cut_at(&query, '&');
        if (parameter.len && !http_query_next(&parameter, &name, &value))
            why = "malformed query parameter";
        else if (buf_len(&name))
            why = parse_parameter(r, buf_slice(&name), buf_slice(&value), &names_revision);
    }
    buf_fini(&name);
    buf_fini(&value);
    if (!why && r->action == KV_ACTION_WAIT && names_revision)
        return "wait and revision exclude each other; use wait=REVISION";
    if (!why && r->action != KV_ACTION_WAIT && r->timeout_s)
        return "timeout applies only to wait";
    if (!why && r->is_recursive && !r->is_directory)
        return "recursive applies only to a directory; end the path with a slash";
    return why;
}

static bool parse_method(struct kv_request *r, struct slice method)
{
    if (slice_is(method, "GET") || slice_is(method, "HEAD")) {
        r->action = r->is_directory ? KV_ACTION_LIST : KV_ACTION_GET;
        return true;
    }
    r->action = slice_is(method, "PUT") ? KV_ACTION_PUT : KV_ACTION_DELETE;
    return !r->is_directory && (slice_is(method, "PUT") || slice_is(method, "DELETE"));
}

enum http_status kv_request_parse(struct kv_request *r, const struct http_request *request, struct slice key, struct error *ret_error)
{
    const char *why;

    *r = (struct kv_request){.is_directory = slice_ends_with_slash(key), .range_bytes = write_headers_range_bytes(request)};
    buf_append_slice(&r->key, key);
    if (!parse_method(r, request->method)) {
        error_set(ret_error, ST_BAD_ARGUMENT, "%s", r->is_directory ? "a directory allows only GET" : "use GET, PUT or DELETE");
        return HTTP_METHOD_NOT_ALLOWED;
    }
    why = parse_query(r, request->query);
    if (!parse_tags(request->headers[HTTP_HEADER_IF_MATCH], is_write(r), &r->if_match) ||
        !parse_tags(request->headers[HTTP_HEADER_IF_NONE_MATCH], is_write(r), &r->if_none_match))
        why = "If-Match and If-None-Match take * without quotes, or up to 64 ETags, such as \"42\", \"43\"";
    if (why)
        error_set(ret_error, ST_BAD_ARGUMENT, "%s", why);
    else if (r->timeout_s > HTTP_WAIT_MAX_S)
        error_set(ret_error, ST_BAD_ARGUMENT, "timeout must be at most %d seconds", HTTP_WAIT_MAX_S);
    if (r->action == KV_ACTION_WAIT && !r->timeout_s)
        r->timeout_s = HTTP_WAIT_DEFAULT_S;
    return why || r->timeout_s > HTTP_WAIT_MAX_S ? HTTP_BAD_REQUEST : HTTP_OK;
}

/* ---- the etcd request ---- */

bool kv_request_is_txn(const struct kv_request *r)
{
    return is_write(r) && (r->if_match.is_present || r->if_none_match.is_present);
}

const char *kv_request_method(const struct kv_request *r)
{
    static const char *const methods[] = {
        [KV_ACTION_GET] = "/etcdserverpb.KV/Range",          [KV_ACTION_LIST] = "/etcdserverpb.KV/Range",
        [KV_ACTION_WAIT] = "/etcdserverpb.Watch/Watch",      [KV_ACTION_PUT] = "/etcdserverpb.KV/Put",
        [KV_ACTION_DELETE] = "/etcdserverpb.KV/DeleteRange",
    };

    return kv_request_is_txn(r) ? "/etcdserverpb.KV/Txn" : methods[r->action];
}

static void append_message(const ProtobufCMessage *message, struct buf *out)
{
    buf_commit(out, protobuf_c_message_pack(message, buf_reserve(out, protobuf_c_message_get_packed_size(message))));
}

static void encode_range(const struct kv_request *r, struct slice range_end, struct buf *out)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;

    range.key = field_of_slice(buf_slice(&r->key));
    range.range_end = field_of_slice(range_end);
    range.revision = r->revision;
    range.serializable = r->is_serializable;
    range.keys_only = r->is_directory;
    if (r->is_directory && !r->is_recursive) {
        range.delimiter = field_of_slice(slice_of_text("/"));
        range.group_offset = (uint32_t)range.key.len;
    }
    append_message(&range.base, out);
}

static void encode_watch(const struct kv_request *r, struct slice range_end, struct buf *out)
{
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchRequest watch = ETCDSERVERPB__WATCH_REQUEST__INIT;

    create.key = field_of_slice(buf_slice(&r->key));
    create.range_end = field_of_slice(range_end);
    create.start_revision = r->revision ? r->revision + 1 : 0;
    watch.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    watch.create_request = &create;
    append_message(&watch.base, out);
}

/* A key that does not exist has the mod revision 0. */
static Etcdserverpb__Compare compare_tag(const struct kv_request *r, int64_t revision, bool is_equal)
{
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;

    compare.key = field_of_slice(buf_slice(&r->key));
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    compare.result = is_equal ? ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL : ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL;
    compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    compare.mod_revision = revision;
    return compare;
}

/* A transaction has no OR. For the list of If-Match, it tests that the key has none of the revisions, and writes if that fails. */
static void encode_txn(const struct kv_request *r, Etcdserverpb__RequestOp *op, struct buf *out)
{
    Etcdserverpb__Compare compares[KV_TAGS_MAX + 2], *pointers[KV_TAGS_MAX + 2];
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;

    if (r->if_match.is_present && !r->if_match.is_any) {
        for (unsigned i = 0; i < r->if_match.count; i++)
            if (!kv_tags_match(&r->if_none_match, r->if_match.revisions[i]))
                compares[txn.n_compare++] = compare_tag(r, r->if_match.revisions[i], false);
        txn.n_failure = 1;
    } else {
        if (r->if_match.is_any)
            compares[txn.n_compare++] = compare_tag(r, 0, false);
        if (r->if_none_match.is_any)
            compares[txn.n_compare++] = compare_tag(r, 0, true);
        for (unsigned i = 0; i < r->if_none_match.count; i++)
            compares[txn.n_compare++] = compare_tag(r, r->if_none_match.revisions[i], false);
        txn.n_success = 1;
    }
    for (size_t i = 0; i < txn.n_compare; i++)
        pointers[i] = &compares[i];
    txn.compare = pointers;
    txn.success = txn.failure = &op;
    append_message(&txn.base, out);
}

static void encode_write(const struct kv_request *r, struct slice body, struct buf *out)
{
    Etcdserverpb__DeleteRangeRequest delete = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;

    put.key = delete.key = field_of_slice(buf_slice(&r->key));
    put.value = field_of_slice(body);
    if (r->action == KV_ACTION_PUT) {
        op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        op.request_put = &put;
    } else {
        op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
        op.request_delete_range = &delete;
    }
    if (kv_request_is_txn(r))
        encode_txn(r, &op, out);
    else
        append_message(r->action == KV_ACTION_PUT ? &put.base : &delete.base, out);
}

void kv_request_encode(const struct kv_request *r, struct slice body, struct buf *out)
{
    CLEANUP(buf_fini) struct buf range_end = {0};

    if (r->is_directory) {
        buf_append(&range_end, buf_slice(&r->key).data, buf_len(&r->key) - 1);
        buf_append_byte(&range_end, '/' + 1);
    }
    if (is_write(r))
        encode_write(r, body, out);
    else if (r->action == KV_ACTION_WAIT)
        encode_watch(r, buf_slice(&range_end), out);
    else
        encode_range(r, buf_slice(&range_end), out);
}
