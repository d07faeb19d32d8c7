/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/records/records.h"

#include "common/cleanup.h"
#include "common/escape.h"
#include "proto/json_fields.h"

#define STORED_THIS_REV (-1)
#define LINE_BYTES_MAX 16384u

static const char *const action_names[ACTION_COUNT] = {"publish", "undo", "revert"};
static const char *const outcome_names[RECORD_OUTCOME_COUNT] = {"published", "running",     "applied",    "failed",   "stopped",
                                                                "aborted",   "rolled-back", "superseded", "abandoned"};

const char *record_action_name(enum record_action action)
{
    return action_names[action];
}

const char *record_outcome_name(enum record_outcome outcome)
{
    return outcome_names[outcome];
}

void records_init(struct records *rs, struct slice prefix)
{
    *rs = (struct records){.prefix = prefix};
    key_set_init(&rs->keys);
}

void records_fini(struct records *rs)
{
    key_set_fini(&rs->keys);
}

/* ---- finding ---- */

struct record *records_find(struct records *rs, int64_t id)
{
    for (size_t i = 0; i < rs->count; i++)
        if (rs->list[i].id == id)
            return &rs->list[i];
    return NULL;
}

struct record *records_find_rev(struct records *rs, int64_t rev)
{
    for (size_t i = 0; rev && i < rs->count; i++)
        if (rs->list[i].rev == rev)
            return &rs->list[i];
    return NULL;
}

struct record *records_live_change(struct records *rs)
{
    struct record *live = records_find_rev(rs, rs->live_rev);

    return live && live->accepts_edits ? records_find_rev(rs, live->before_rev) : live;
}

struct record *records_last_rollout(struct records *rs)
{
    for (size_t i = rs->count; i--;)
        if (rs->list[i].lease)
            return &rs->list[i];
    return NULL;
}

/* ---- changing ---- */

static struct slice copy_text(struct records *rs, struct slice text, size_t bytes_max)
{
    char escaped[RECORD_ERROR_BYTES_MAX + 1];
    CLEANUP(buf_fini) struct buf raw = {0};
    size_t len;

    buf_append_slice(&raw, text);
    len = escape_message(buf_text(&raw), escaped, bytes_max + 1);
    return arena_copy(&rs->keys.arena, slice_of(escaped, len));
}

void records_end(struct records *rs, struct record *r, enum record_outcome outcome, struct slice host, struct slice error)
{
    r->outcome = outcome;
    r->host = copy_text(rs, host, RECORD_TEXT_BYTES_MAX);
    r->error = copy_text(rs, error, RECORD_ERROR_BYTES_MAX);
}

static bool is_needed(struct records *rs, const struct record *r)
{
    const struct record *live = records_find_rev(rs, rs->live_rev);

    return r == live || r->outcome == RECORD_RUNNING || (live && r == records_find_rev(rs, live->before_rev));
}

static void drop_oldest(struct records *rs)
{
    size_t at = 0;

    while (at + 1 < rs->count && is_needed(rs, &rs->list[at]))
        at++;
    rs->count--;
    memmove(&rs->list[at], &rs->list[at + 1], (rs->count - at) * sizeof *rs->list);
}

struct record *records_add(struct records *rs, const struct record *r)
{
    struct slice lines = slice_trim(r->message);
    struct record copy = *r, *place;

    copy.by = copy_text(rs, r->by, RECORD_TEXT_BYTES_MAX);
    copy.user = copy_text(rs, r->user, RECORD_TEXT_BYTES_MAX);
    copy.message = copy_text(rs, slice_trim(slice_cut_at(&lines, '\n')), RECORD_TEXT_BYTES_MAX);
    copy.commit = copy_text(rs, r->commit, RECORD_TEXT_BYTES_MAX);
    records_end(rs, &copy, r->outcome, r->host, r->error);
    if (rs->count == RECORDS_MAX)
        drop_oldest(rs);
    for (place = &rs->list[rs->count++]; place > rs->list && place[-1].id > copy.id; place--)
        *place = place[-1];
    *place = copy;
    return place;
}

void records_publish(struct records *rs, struct record *r, int64_t rev)
{
    const struct record *live = records_find_rev(rs, rs->live_rev);

    r->before_rev = r->accepts_edits && live && live->accepts_edits ? live->before_rev : rs->live_rev;
    rs->live_rev = rs->last_rev = r->rev = rev;
}

void records_return(struct records *rs, int64_t live_rev, int64_t rev)
{
    struct record *left = records_find_rev(rs, rs->live_rev), *live = records_find_rev(rs, live_rev);
    struct record *change = records_live_change(rs);

    if (change && change->rev > live_rev)
        change->undone_rev = rev;
    if (left)
        left->undone_rev = rev;
    if (live)
        live->undone_rev = 0;
    rs->live_rev = live_rev;
    rs->last_rev = rev;
    change = records_live_change(rs);
    if (change)
        change->undone_rev = 0;
}

static void resolve(int64_t *field, int64_t rev)
{
    if (*field == THIS_REV)
        *field = rev;
}

void records_resolve(struct records *rs, int64_t rev)
{
    resolve(&rs->live_rev, rev);
    resolve(&rs->last_rev, rev);
    for (struct record *r = rs->list; r < rs->list + rs->count; r++) {
        resolve(&r->id, rev);
        resolve(&r->rev, rev);
        resolve(&r->undone_rev, rev);
    }
}

/* ---- encoding ---- */

static void add_number(struct json_object *object, const char *name, int64_t number)
{
    if (number)
        fields_add_number(object, name, number == THIS_REV ? STORED_THIS_REV : number);
}

static void add_text(struct json_object *object, const char *name, struct slice text)
{
    if (text.len)
        fields_add_text(object, name, text);
}

static void encode_record(const struct record *r, struct buf *out)
{
    struct json_object *object = fields_new();

    add_number(object, "id", r->id);
    add_text(object, "action", slice_of_text(action_names[r->action]));
    add_text(object, "outcome", slice_of_text(outcome_names[r->outcome]));
    add_number(object, "revision", r->rev);
    add_number(object, "before", r->before_rev);
    add_number(object, "undone", r->undone_rev);
    add_number(object, "time", r->time_s);
    add_number(object, "lease", r->lease);
    add_number(object, "confirm", r->confirm_s);
    add_number(object, "new", r->is_new);
    add_number(object, "accepts", r->accepts_edits);
    add_text(object, "by", r->by);
    add_text(object, "user", r->user);
    add_text(object, "message", r->message);
    add_text(object, "commit", r->commit);
    add_number(object, "committed", r->commit_time_s);
    add_text(object, "host", r->host);
    add_text(object, "error", r->error);
    fields_finish(object, out);
}

void records_encode(const struct records *rs, struct buf *out)
{
    struct json_object *head = fields_new();

    add_number(head, "live", rs->live_rev);
    add_number(head, "last", rs->last_rev);
    fields_finish(head, out);
    for (size_t i = 0; i < rs->count; i++) {
        buf_append_byte(out, '\n');
        encode_record(&rs->list[i], out);
    }
}

/* ---- decoding ---- */

static int64_t read_number(const struct json_object *object, const char *name, int64_t max)
{
    int64_t number = fields_number(object, name);

    return number > 0 && number <= max ? number : 0;
}

/* The records cannot name a revision after their own. */
static int64_t read_rev(const struct records *rs, const struct json_object *object, const char *name)
{
    return fields_number(object, name) == STORED_THIS_REV ? rs->key_rev : read_number(object, name, rs->key_rev);
}

/* An unknown name gives 0. */
static unsigned find_name(struct slice name, const char *const *names, unsigned count)
{
    while (--count && !slice_is(name, names[count]))
        continue;
    return count;
}

/* A client does not know the user that its certificate stands for, so a new record gets the author of the key. */
static void decode_record(struct records *rs, const struct json_object *object, const Mvccpb__KeyValue *kv)
{
    struct arena *arena = &rs->keys.arena;
    struct record r = {.id = read_rev(rs, object, "id"),
                       .action = find_name(fields_text(object, "action", arena), action_names, ACTION_COUNT),
                       .outcome = find_name(fields_text(object, "outcome", arena), outcome_names, RECORD_OUTCOME_COUNT),
                       .rev = read_rev(rs, object, "revision"),
                       .before_rev = read_rev(rs, object, "before"),
                       .undone_rev = read_rev(rs, object, "undone"),
                       .time_s = read_number(object, "time", UINT32_MAX),
                       .commit_time_s = read_number(object, "committed", UINT32_MAX),
                       .lease = fields_number(object, "lease"),
                       .confirm_s = read_number(object, "confirm", INT32_MAX),
                       .accepts_edits = read_number(object, "accepts", 1) != 0,
                       .by = fields_text(object, "by", arena),
                       .user = fields_text(object, "user", arena),
                       .message = fields_text(object, "message", arena),
                       .commit = fields_text(object, "commit", arena),
                       .host = fields_text(object, "host", arena),
                       .error = fields_text(object, "error", arena)};

    if (fields_number(object, "new"))
        r.user = user_of(kv);
    if (r.id)
        records_add(rs, &r);
}

void records_decode(struct records *rs, const Mvccpb__KeyValue *kv)
{
    struct slice rest = value_of(kv);

    rs->key_rev = kv->mod_revision;
    rs->lease = kv->lease;
    for (size_t i = 0; rest.len && i <= RECORDS_MAX; i++) {
        struct slice line = slice_cut_at(&rest, '\n');
        struct json_object *object = line.len <= LINE_BYTES_MAX ? fields_parse(line) : NULL;
        if (object && i) {
            decode_record(rs, object, kv);
        } else if (object) {
            rs->live_rev = read_rev(rs, object, "live");
            rs->last_rev = read_rev(rs, object, "last");
        }
        fields_free(object);
    }
}
