/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/report.h"

#include <json.h>

#include "common/escape.h"
#include "common/strict_json.h"

#define DEPTH_MAX 8 /* leaves room for the fields of later versions */

void report_key(struct slice prefix, struct slice host, struct buf *out)
{
    buf_append_text(out, ROLLOUT_KEY_BEGIN);
    buf_append_slice(out, prefix);
    buf_append_byte(out, '/');
    buf_append_slice(out, host);
}

static void add_text(struct json_object *object, const char *name, struct slice text)
{
    json_object_object_add(object, name, json_object_new_string_len(text.len ? (const char *)text.data : "", (int)text.len));
}

void report_encode(const struct report *r, struct buf *out)
{
    struct json_object *object = json_object_new_object();

    INVARIANT(object);
    add_text(object, "dir", r->dir);
    json_object_object_add(object, "revision", json_object_new_int64(r->rev));
    /* For readers of release 0.3.0, a modified host has seen no revision. So it is pending: neither applied, nor a reason to roll back. */
    json_object_object_add(object, "seen", json_object_new_int64(r->is_modified ? 0 : r->seen_rev));
    if (r->is_modified)
        json_object_object_add(object, "modified", json_object_new_int64(r->seen_rev));
    json_object_object_add(object, "keys", json_object_new_int64(r->key_count));
    json_object_object_add(object, "time", json_object_new_int64(r->time_s));
    json_object_object_add(object, "cluster", json_object_new_uint64(r->cluster_id));
    if (r->error.len) {
        json_object_object_add(object, "rejected", json_object_new_int64(r->rejected_rev));
        add_text(object, "error", r->error);
    }
    buf_append_text(out, json_object_to_json_string_ext(object, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
    json_object_put(object);
}

static int64_t get_number(const struct json_object *object, const char *name)
{
    const struct json_object *member = json_object_object_get(object, name);

    return json_object_is_type(member, json_type_int) ? json_object_get_int64(member) : 0;
}

static struct slice get_text(const struct json_object *object, const char *name, struct arena *arena)
{
    struct json_object *member = json_object_object_get(object, name);

    if (!json_object_is_type(member, json_type_string))
        return slice_of(NULL, 0);
    return arena_copy(arena, slice_of(json_object_get_string(member), (size_t)json_object_get_string_len(member)));
}

bool report_decode(struct slice value, struct arena *arena, struct report *ret_report)
{
    struct error ignored = {0};
    struct json_object *object = strict_json_parse(value, DEPTH_MAX, &ignored);

    if (!object)
        return false;
    *ret_report = (struct report){.dir = get_text(object, "dir", arena),
                                  .rev = get_number(object, "revision"),
                                  .seen_rev = get_number(object, "seen"),
                                  .key_count = get_number(object, "keys"),
                                  .time_s = get_number(object, "time"),
                                  .rejected_rev = get_number(object, "rejected"),
                                  .cluster_id = json_object_get_uint64(json_object_object_get(object, "cluster")),
                                  .error = get_text(object, "error", arena)};
    ret_report->is_modified = get_number(object, "modified") > 0;
    if (ret_report->is_modified)
        ret_report->seen_rev = get_number(object, "modified");
    json_object_put(object);
    return true;
}

const char *host_state_name(enum host_state state)
{
    static const char *const names[HOST_STATE_COUNT] = {[HOST_REJECTED] = "rejected",
                                                        [HOST_MODIFIED] = "modified",
                                                        [HOST_MISSING] = "missing",
                                                        [HOST_PENDING] = "pending",
                                                        [HOST_APPLIED] = "applied"};

    return names[state];
}

enum status report_explain_denial(struct slice prefix, struct error *ret_error)
{
    struct buf key = {0}, word = {0};

    buf_append_text(&key, ROLLOUT_KEY_BEGIN);
    buf_append_slice(&key, prefix);
    escape_shell_word(buf_slice(&key), &word);
    error_set(ret_error, ST_PERMISSION_DENIED,
              "permission denied for the rollout reports; grant it with: etcdctl role grant-permission ROLE --prefix readwrite %s",
              buf_text(&word));
    buf_fini(&key);
    buf_fini(&word);
    return ST_PERMISSION_DENIED;
}
