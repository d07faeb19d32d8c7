/* SPDX-License-Identifier: Apache-2.0 */
/* A request to /kv/PATH (doc/reference/http.md): parses its query and conditions, and builds the etcd request that serves it. Pure. */
#ifndef RAFTD_API_HTTP_KV_REQUEST_H
#define RAFTD_API_HTTP_KV_REQUEST_H

#include "common/error.h"
#include "net/http/http1.h"

enum kv_action { KV_ACTION_GET, KV_ACTION_LIST, KV_ACTION_WAIT, KV_ACTION_PUT, KV_ACTION_DELETE };

#define KV_TAGS_MAX 64u

/* The value of If-Match or If-None-Match. ETags that are not revisions match nothing, and are left out. */
struct kv_tags {
    bool is_present, is_any;
    unsigned count;
    int64_t revisions[KV_TAGS_MAX];
};

/* Returns whether the header matches an existing key with this mod revision. */
bool kv_tags_match(const struct kv_tags *tags, int64_t revision);

struct kv_request {
    enum kv_action action;
    struct buf key;
    bool is_directory; /* the key ends with a slash */
    bool is_recursive, is_serializable;
    int64_t revision; /* to read at, or to wait after; 0: the current one */
    int64_t timeout_s;
    struct kv_tags if_match, if_none_match;
    uint64_t range_bytes; /* the length of the body according to Content-Range, or 0 */
};

/* Returns HTTP_OK, or the status to reject the request with. The caller frees r->key in both cases. */
enum http_status kv_request_parse(struct kv_request *r, const struct http_request *request, struct slice key, struct error *ret_error);
/* Returns whether a write is conditional, and so a transaction. That has a response op only if the conditions were met. */
bool kv_request_is_txn(const struct kv_request *r);
/* Returns the path of the gRPC method. */
const char *kv_request_method(const struct kv_request *r);
/* Appends the method's request message. */
void kv_request_encode(const struct kv_request *r, struct slice body, struct buf *out);

#endif
