/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/report.h"

#include "common/escape.h"
#include "ctl/rollout/json_fields.h"

void report_key(struct slice prefix, struct slice host, struct buf *out)
{
    buf_append_text(out, ROLLOUT_KEY_BEGIN);
    buf_append_slice(out, prefix);
    buf_append_byte(out, '/');
    buf_append_slice(out, host);
}

void report_encode(const struct report *r, struct buf *out)
{
    struct json_object *object = fields_new();

    fields_add_text(object, "dir", r->dir);
    fields_add_number(object, "revision", r->rev);
    /* For readers of release 0.3.0, such a host has seen no revision. So it is pending: neither applied, nor a reason to roll back. */
    fields_add_number(object, "seen", r->is_modified || r->candidate ? 0 : r->seen_rev);
    if (r->is_modified)
        fields_add_number(object, "modified", r->seen_rev);
    fields_add_number(object, "keys", r->key_count);
    fields_add_number(object, "time", r->time_s);
    fields_add_id(object, "cluster", r->cluster_id);
    if (r->error.len) {
        fields_add_number(object, "rejected", r->rejected_rev);
        fields_add_text(object, "error", r->error);
    }
    if (r->joins_waves)
        fields_add_number(object, "waves", 1);
    if (r->candidate) {
        fields_add_number(object, "candidate", r->candidate);
        fields_add_number(object, "ticket", r->ticket_rev);
    }
    if (r->health != HEALTH_UNKNOWN)
        fields_add_text(object, "health", slice_of_text(health_name(r->health)));
    if (r->health == HEALTH_FAILING)
        fields_add_text(object, "health_error", r->health_error);
    fields_finish(object, out);
}

bool report_decode(struct slice value, struct arena *arena, struct report *ret_report)
{
    struct json_object *object = fields_parse(value);

    if (!object)
        return false;
    *ret_report = (struct report){.dir = fields_text(object, "dir", arena),
                                  .rev = fields_number(object, "revision"),
                                  .seen_rev = fields_number(object, "seen"),
                                  .key_count = fields_number(object, "keys"),
                                  .time_s = fields_number(object, "time"),
                                  .rejected_rev = fields_number(object, "rejected"),
                                  .cluster_id = fields_id(object, "cluster"),
                                  .is_modified = fields_number(object, "modified") > 0,
                                  .error = fields_text(object, "error", arena),
                                  .joins_waves = fields_number(object, "waves") > 0,
                                  .candidate = fields_number(object, "candidate"),
                                  .ticket_rev = fields_number(object, "ticket"),
                                  .health_error = fields_text(object, "health_error", arena)};
    if (ret_report->is_modified)
        ret_report->seen_rev = fields_number(object, "modified");
    for (enum health h = HEALTH_OK; h <= HEALTH_FAILING; h++)
        if (slice_is(fields_text(object, "health", arena), health_name(h)))
            ret_report->health = h;
    fields_free(object);
    return true;
}

const char *health_name(enum health health)
{
    return health == HEALTH_OK ? "ok" : health == HEALTH_FAILING ? "failing" : "unknown";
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
