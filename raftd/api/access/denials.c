/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/access/denials.h"

#include <inttypes.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/log.h"
#include "proto/attributes.h"
#include "proto/pending.h"
#include "proto/reserved.h"
#include "proto/signature_key.h"
#include "proto/staging.h"
#include "raftd/state/commands/auth_commands.h"

#define KEY_SHOWN_BYTES 80 /* so that two escaped keys fit into a log line */

static const char *right_name(enum auth_right right)
{
    return right == AUTH_READ ? "read" : "write";
}

/* Appends a key with octal escapes, so that it cannot end the field or pass for words of the message. */
static void append_key(struct slice key, struct buf *out)
{
    for (size_t i = 0; i < key.len && i < KEY_SHOWN_BYTES; i++) {
        uint8_t byte = key.data[i];
        bool is_visible = byte > ' ' && byte < 0x7f;
        if (is_visible && byte != '"' && byte != '\\')
            buf_append_byte(out, byte);
        else
            buf_printf(out, "\\%03o", byte);
    }
    if (key.len > KEY_SHOWN_BYTES)
        buf_append_text(out, "...");
}

static void append_span(const struct mvcc_span *span, struct buf *out)
{
    buf_append_text(out, span->point ? "key " : "keys from ");
    append_key(span->from, out);
    if (!span->point && !span->open) {
        buf_append_text(out, " to ");
        append_key(span->to, out);
    }
}

void denial_note_keys(struct access_request *q, enum auth_right right, const struct mvcc_span *span)
{
    buf_printf(&q->missing, "%s permission on ", right_name(right));
    append_span(span, &q->missing);
}

void denial_note_lease(struct access_request *q, enum auth_right right, int64_t id)
{
    buf_printf(&q->missing, "%s permission on the keys of lease %016" PRIx64 "%s", right_name(right), (uint64_t)id,
               right == AUTH_WRITE ? ", or its ownership" : "");
}

static bool is_at_or_below(struct slice key, struct slice name)
{
    return slice_has_prefix(key, name) && (key.len == name.len || key.data[name.len] == '/');
}

/* Returns whether one of the user's permissions is on the file `name`, or on keys below the directory `name`. */
static bool leads_to_permission(const struct auth *auth, const struct principal *who, struct slice name)
{
    const struct auth_user *user = auth_find_user(auth, who->user);

    if (slice_ends_with_slash(name))
        name.len--;
    for (size_t i = 0; user && i < user->role_count; i++) {
        const struct auth_role *role = auth_find_role(auth, slice_of_text(user->roles[i]));
        for (size_t k = 0; role && k < role->count; k++) {
            struct slice key = role->permissions[k].key;
            if (role->permissions[k].right != AUTH_WRITE && is_at_or_below(key, name))
                return true;
        }
    }
    return false;
}

bool denial_is_lookup(const struct api *a, const struct principal *who, const struct mvcc_span *span, bool wants_one)
{
    struct slice name = span->from, directory, component;

    if (span->point && !name.len)
        return true; /* a mount checks its connection */
    if (span->point && (attributes_stamp_owner(name, &directory, &component) || signature_is_key(name)))
        return true; /* raftctl looks for messages and signatures in the directories above */
    if (family_of(name) == &key_families[FAMILY_REPORTS])
        return true; /* raftctl looks for hosts, and prints the grant if it needs them */
    if (slice_strip_prefix(&name, slice_of(STAGING_BEGIN, sizeof STAGING_BEGIN - 1))) {
        (void)staging_parse(span->from, &name); /* a lock, or else the listing of those below a directory */
    } else if (name.len > PENDING_BEGIN_BYTES && slice_has_prefix(name, slice_of(PENDING_BEGIN, PENDING_BEGIN_BYTES))) {
        name = slice_of(name.data + PENDING_BEGIN_BYTES, name.len - PENDING_BEGIN_BYTES);
        name.len -= !name.data[name.len - 1]; /* pending_range_of_one appends a NUL */
    } else if (!span->point && !wants_one) {
        struct mvcc_span file = {.from = slice_of(name.data, name.len ? name.len - 1 : 0), .point = true};
        return file.from.len && name.data[file.from.len] == '/' && auth_authorize(node_auth(a->node), who, AUTH_READ, &file) == ST_OK;
    }
    return leads_to_permission(node_auth(a->node), who, name);
}

/*
 * A write also updates the stamp of the parent directory, and a removal checks for the siblings before the name. If that is denied,
 * the client sends the write again without it.
 */
static bool is_about_parent(const struct auth *auth, const struct principal *who, enum key_use use, const struct mvcc_span *span)
{
    struct slice directory, component;

    if (span->point)
        return attributes_stamp_owner(span->from, &directory, &component) || (use == KEYS_READ && signature_is_key(span->from));
    if (use != KEYS_READ || span->open)
        return false;
    return slice_has_prefix(span->to, span->from) && leads_to_permission(auth, who, span->to);
}

struct command_denial {
    const struct auth *auth;
    struct access_request *q;
};

static void note_use(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    const struct command_denial *d = arg;
    enum auth_right right = use == KEYS_PUT || use == KEYS_DELETED ? AUTH_WRITE : AUTH_READ;

    d->q->is_probe = use != KEYS_OF_LEASE && is_about_parent(d->auth, d->q->who, use, span);
    if (use == KEYS_OF_LEASE) {
        denial_note_lease(d->q, AUTH_WRITE, lease);
    } else if (auth_authorize(d->auth, d->q->who, right, span) != ST_OK) {
        denial_note_keys(d->q, right, span);
    } else { /* the permission is there, but the key belongs to another user's lease (lease_access.h) */
        buf_append_text(&d->q->missing, "ownership of the lease of ");
        append_span(span, &d->q->missing);
    }
}

void denial_note_command(struct api *a, struct access_request *q, const struct command_row *row, const ProtobufCMessage *request)
{
    state_find_denied_use(node_state(a->node), row, request, q->who, note_use, &(struct command_denial){node_auth(a->node), q});
}

void denial_log(struct api *a, const struct api_method *row, struct access_request *q)
{
    const char *missing = buf_len(&q->missing) ? buf_text(&q->missing) : "the root role";
    char client[PRINCIPAL_TEXT_BYTES];
    CLEANUP(buf_fini) struct buf event = {0};

    if (!auth_find_user(node_auth(a->node), q->who->user))
        missing = "a user account";
    buf_append_slice(&event, q->who->user);
    buf_append_text(&event, missing);
    if (log_limit_allows(&a->denial_log, principal_hash_address(q->who), buf_slice(&event), loop_now_ns(a->loop))) {
        principal_format(q->who, client);
        log_warning("api.permission_denied",
                    "permission denied; if the client needs access, grant it with etcdctl role or user client=%s method=%s missing=\"%s\" "
                    "suppressed=%u",
                    client, strrchr(row->path, '/') + 1, missing, a->denial_log.untold);
        a->denial_log.untold = 0;
    }
}
