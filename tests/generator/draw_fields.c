/* SPDX-License-Identifier: Apache-2.0 */
/* Messages of any type, by their descriptors. A field that has no rule here is drawn by its type. */
#include <strings.h>

#include "raftd/state/state.h"
#include "tests/generator/draw.h"

#define DEFAULT_PERCENT 12
#define UNKNOWN_MEMBER 1000

/* The message so far. Some fields depend on earlier ones. */
struct draft {
    struct generator *g;
    struct slice key;
    int64_t lease;
};

struct field_rule {
    const char *message; /* a part of the message's name; empty: any message */
    const char *field;
    unsigned percent; /* of the messages that have the field */
    int64_t (*number_fn)(struct draft *d);
    struct slice (*bytes_fn)(struct draft *d);
};

/* ---- users ---- */

/* generate_setup gives these users their rights. */
const char *draw_client(struct generator *g)
{
    static const char *const users[] = {"alice", "alice", "alice", "alice", "alice", "root", "root",   "root",   "root",    "bob",
                                        "bob",   "bob",   "temp",  "temp",  "temp",  "temp", "reader", "reader", "unknown", ""};

    return CHOOSE(g->choices, users);
}

static struct slice user_name(struct draft *d)
{
    static const char *const users[] = {"temp", "temp", "temp", "temp", "alice", "reader", "new", "", "\xff", AUTH_ROOT};

    return slice_of_text(users[draw_index(d->g, COUNT_OF(users) - d->g->is_confined)]);
}

static struct slice role_name(struct draft *d)
{
    static const char *const roles[] = {"d-writer", "d-writer", "all-reader", "new", "", AUTH_ROOT};

    return slice_of_text(roles[draw_index(d->g, COUNT_OF(roles) - d->g->is_confined)]);
}

static struct slice password(struct draft *d)
{
    (void)d;
    return BYTES("secret");
}

static struct slice digest(struct draft *d)
{
    return slice_of("0123456789abcdef0123456789abcdef", TOKEN_DIGEST_BYTES - draw_chance(d->g, 10));
}

static int64_t login_revision(struct draft *d)
{
    return (int64_t)auth_revision(&d->g->state->auth) + (draw_chance(d->g, 30) ? 1 - (int64_t)draw_index(d->g, 8) : 0);
}

/* ---- keys and leases ---- */

static struct slice key(struct draft *d)
{
    return d->key = draw_key(d->g);
}

static struct slice directory(struct draft *d)
{
    return d->key = draw_chance(d->g, 30) ? draw_key(d->g) : draw_directory(d->g);
}

static struct slice first_key(struct draft *d)
{
    return !d->g->focus.len && draw_chance(d->g, 30) ? directory(d) : key(d);
}

static struct slice range_end(struct draft *d)
{
    return draw_range_end(d->g, d->key);
}

static struct slice prefix_end(struct draft *d)
{
    return draw_chance(d->g, 30) ? range_end(d) : prefix_end_of(d->g, d->key);
}

static struct slice name(struct draft *d)
{
    return d->key = draw_name(d->g);
}

static struct slice value(struct draft *d)
{
    return draw_plain_value(d->g, d->key);
}

static struct slice slash(struct draft *d)
{
    return slice_of("//", 1 + draw_chance(d->g, 5));
}

static int64_t revision(struct draft *d)
{
    return draw_revision(d->g);
}

static int64_t lease(struct draft *d)
{
    return d->lease = draw_lease(d->g);
}

static int64_t ttl(struct draft *d)
{
    static const int64_t seconds[] = {1, 2, CONFINED_TTL_MAX_S, 60, 60, 61, 1000, 1000, 9000000000, 9000000001, -1, INT64_MAX};

    return seconds[draw_index(d->g, d->g->is_confined ? 3 : COUNT_OF(seconds))];
}

static int64_t renewal(struct draft *d)
{
    const struct lease *l = leases_find(state_leases(d->g->state), d->lease);

    return l && !draw_chance(d->g, 25) ? (int64_t)l->renewed : 1;
}

/* ---- the cluster ---- */

static int64_t member(struct draft *d)
{
    const struct members *m = &d->g->state->members;

    return d->g->is_confined || !m->count || draw_chance(d->g, 15) ? UNKNOWN_MEMBER : (int64_t)m->list[draw_index(d->g, m->count)].id;
}

static int64_t alarm_member(struct draft *d)
{
    return !d->g->is_confined && draw_chance(d->g, 20) ? 0 : member(d);
}

/* An alarm stops most writes, so few requests raise one. */
static int64_t alarm_action(struct draft *d)
{
    return draw_chance(d->g, 30) ? (int64_t)draw_index(d->g, 2) : ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
}

static struct slice url(struct draft *d)
{
    static const char *const urls[] = {"http://a.invalid:1", "http://b.invalid:1", "http://c.invalid:1", "no url", ""};

    return slice_of_text(CHOOSE(d->g->choices, urls));
}

/* A member exits at a version that its program does not have. */
static int64_t cluster_version(struct draft *d)
{
    return d->g->is_confined ? 0 : LEVEL_NOW - (int64_t)draw_index(d->g, draw_chance(d->g, 40) ? LEVEL_NOW + 1 : 1);
}

static int64_t applied_index(struct draft *d)
{
    return (int64_t)d->g->state->index;
}

static struct slice etcd_version(struct draft *d)
{
    return draw_chance(d->g, 20) ? BYTES("x") : BYTES("3.6");
}

/* The first rule that matches applies. One without a function sets only the frequency. */
static const struct field_rule rules[] = {
    {"Permission", "key", 98, .bytes_fn = directory},
    {"Permission", "range_end", 80, .bytes_fn = prefix_end},
    {"Permission", "permType", 70, NULL, NULL},
    {"", "key", 99, .bytes_fn = first_key},
    {"", "range_end", 45, .bytes_fn = range_end},
    {"", "value", 80, .bytes_fn = value},
    {"", "delimiter", 12, .bytes_fn = slash},
    {"", "prev_kv", 40, NULL, NULL},
    {"", "sort_order", 25, NULL, NULL},
    {"", "sort_target", 25, NULL, NULL},
    {"", "limit", 25, NULL, NULL},
    {"Compaction", "revision", 95, .number_fn = revision},
    {"", "revision", 25, .number_fn = revision},
    {"", "start_revision", 50, .number_fn = revision},
    {"", "min_mod_revision", 6, .number_fn = revision},
    {"", "max_mod_revision", 6, .number_fn = revision},
    {"", "min_create_revision", 6, .number_fn = revision},
    {"", "max_create_revision", 6, .number_fn = revision},
    {"", "rev", 90, .number_fn = revision},
    {"", "lease", 90, .number_fn = lease},
    {"LeaseRenewals", "leases", 90, .number_fn = lease},
    {"Lease", "id", 95, .number_fn = lease},
    {"Lease", "ttl", 95, .number_fn = ttl},
    {"Lease", "renewed", 100, .number_fn = renewal},
    {"Lease", "left_ms", 40, NULL, NULL},
    {"Lease", "keys", 60, NULL, NULL},
    {"Lease", "user", 40, .bytes_fn = user_name},
    {"AuthRole", "name", 100, .bytes_fn = role_name},
    {"Auth", "name", 100, .bytes_fn = user_name},
    {"", "user", 100, .bytes_fn = user_name},
    {"", "role", 100, .bytes_fn = role_name},
    {"", "password", 80, .bytes_fn = password},
    {"", "hashedPassword", 40, .bytes_fn = password},
    {"", "digest", 100, .bytes_fn = digest},
    {"", "auth_revision", 100, .number_fn = login_revision},
    {"", "name", 98, .bytes_fn = name},
    {"", "id", 100, .number_fn = member},
    {"", "targetID", 100, .number_fn = member},
    {"", "memberID", 100, .number_fn = alarm_member},
    {"Alarm", "action", 100, .number_fn = alarm_action},
    {"", "action", 80, NULL, NULL},
    {"", "alarm", 95, NULL, NULL},
    {"", "peerURLs", 95, .bytes_fn = url},
    {"", "client_urls", 60, .bytes_fn = url},
    {"", "isLearner", 95, NULL, NULL}, /* a second voter takes the quorum away */
    {"", "isReplica", 50, NULL, NULL},
    {"", "incarnation", 60, NULL, NULL},
    {"", "number", 80, NULL, NULL},
    {"", "is_on", 50, NULL, NULL},
    {"", "level", 95, .number_fn = cluster_version},
    {"", "level_min", 60, .number_fn = cluster_version},
    {"", "judged", 90, .number_fn = applied_index},
    {"Downgrade", "version", 95, .bytes_fn = etcd_version},
};

static struct field_rule rule_of(const ProtobufCMessageDescriptor *type, const ProtobufCFieldDescriptor *f)
{
    for (size_t i = 0; i < COUNT_OF(rules); i++)
        if (strcasecmp(f->name, rules[i].field) == 0 && strstr(type->short_name, rules[i].message))
            return rules[i];
    if (f->type != PROTOBUF_C_TYPE_MESSAGE)
        return (struct field_rule){.percent = DEFAULT_PERCENT};
    return (struct field_rule){.percent = f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF && f != type->fields ? DEFAULT_PERCENT : 90};
}

static int64_t draw_number(struct generator *g, const ProtobufCFieldDescriptor *f)
{
    const ProtobufCEnumDescriptor *values = f->descriptor;

    if (f->type == PROTOBUF_C_TYPE_BOOL)
        return 1;
    if (f->type == PROTOBUF_C_TYPE_ENUM)
        return draw_chance(g, 2) ? values->n_values : (int64_t)draw_index(g, values->n_values);
    return !g->is_confined && draw_chance(g, 8) ? -1 : 1 + (int64_t)draw_index(g, 4);
}

static void draw_field(struct draft *d, const ProtobufCFieldDescriptor *f, const struct field_rule *rule, struct buf *out)
{
    uint64_t number;

    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        wire_nested(out, f->id, draw_message(d->g, f->descriptor));
        return;
    }
    if (f->type == PROTOBUF_C_TYPE_BYTES || f->type == PROTOBUF_C_TYPE_STRING) {
        wire_nested(out, f->id, rule->bytes_fn ? rule->bytes_fn(d) : value(d));
        return;
    }
    number = (uint64_t)(rule->number_fn ? rule->number_fn(d) : draw_number(d->g, f));
    wire_tag(out, f->id, f->type == PROTOBUF_C_TYPE_FIXED64 ? WIRE_FIXED64 : WIRE_VARINT);
    if (f->type == PROTOBUF_C_TYPE_FIXED64) {
        put_le64(buf_reserve(out, sizeof number), number);
        buf_commit(out, sizeof number);
    } else {
        wire_raw_varint(out, number);
    }
}

struct slice draw_message(struct generator *g, const ProtobufCMessageDescriptor *type)
{
    struct draft d = {.g = g};
    struct buf b = {0};

    for (const ProtobufCFieldDescriptor *f = type->fields; f && f < type->fields + type->n_fields; f++) {
        struct field_rule rule = rule_of(type, f);

        /* The choice 0 gives the more frequent case. */
        if (rule.percent > 50 ? draw_chance(g, 100 - rule.percent) : !draw_chance(g, rule.percent))
            continue;
        do
            draw_field(&d, f, &rule, &b);
        while (f->label == PROTOBUF_C_LABEL_REPEATED && draw_chance(g, 30));
    }
    return draw_finish(g, &b);
}
