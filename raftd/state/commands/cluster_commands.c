/* SPDX-License-Identifier: Apache-2.0 */
/* Member attributes, alarms and the cluster version. */
#include "raftd/state/commands/cluster_commands.h"

#include "common/planted.h"
#include "raftd/state/state.h"

static void record_version(struct state *s, const Raftfs__State__Member *published, struct member *member)
{
    const Raftfs__State__LevelHold *hold = published->hold;
    struct members *m = &s->members;

    member->level = published->level;
    member->level_min = published->level_min;
    member->memory_bytes = published->memory_bytes;
    member->is_tiebreaker = published->is_tiebreaker;
    if (hold && hold->number > m->hold.number)
        m->hold = (struct level_hold){hold->number, hold->is_on, hold->level};
    if (published->level_min <= m->level || (hold && hold->is_on))
        m->level_opposed = s->index;
    s->result->published = member;
    s->result->published_old_hold = (hold ? hold->number : 0) < m->hold.number;
}

enum status cluster_apply_publish(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Raftfs__State__Member *m = (const Raftfs__State__Member *)request;
    struct member *known = members_find(&s->members, m->id);

    (void)h;
    (void)out;
    if (!known || !member_texts_fit(m->name, m->client_urls, m->n_client_urls))
        return ST_BAD_MESSAGE;
    /* A member with a new data directory has lost its hard state. */
    if (known->incarnation && m->incarnation && known->incarnation != m->incarnation)
        return ST_OTHER_INCARNATION;
    if (m->incarnation)
        known->incarnation = m->incarnation;
    s->cluster_changed = true;
    member_set_name(known, m->name);
    member_set_client_urls(known, m->client_urls, (unsigned)m->n_client_urls);
    record_version(s, m, known);
    return ST_OK;
}

/* An operator sends this command only to set or release a hold on the cluster version. */
void cluster_describe_publish(const ProtobufCMessage *request, struct audit_record *ret_record)
{
    const Raftfs__State__Member *m = (const Raftfs__State__Member *)request;

    ret_record->act = m->hold && m->hold->is_on ? "downgrade enable" : "downgrade cancel";
    ret_record->member = m->id;
}

enum status cluster_apply_alarm(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Etcdserverpb__AlarmRequest *r = (const Etcdserverpb__AlarmRequest *)request;
    bool raise = r->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    bool *alarm = members_alarm(&s->members, r->memberid, r->alarm);
    bool changed = alarm && (raise || *alarm);
    struct alarm response = {r->memberid, (enum alarm_type)r->alarm};

    if (alarm) {
        s->cluster_changed |= *alarm != raise;
        *alarm = raise;
    }
    if (out)
        kv_encode_alarms(out, h, mvcc_revision(s->store), &response, changed);
    return ST_OK;
}

/* Operators only clear alarms; members raise them. */
void cluster_describe_alarm(const ProtobufCMessage *request, struct audit_record *ret_record)
{
    const Etcdserverpb__AlarmRequest *r = (const Etcdserverpb__AlarmRequest *)request;

    ret_record->act = r->alarm == ETCDSERVERPB__ALARM_TYPE__CORRUPT ? "alarm disarm CORRUPT" : "alarm disarm NOSPACE";
    ret_record->member = r->memberid;
}

bool version_may_rise(const struct members *m, const Raftfs__State__LevelRaise *r)
{
    return r->level > m->level && (r->judged >= m->level_opposed || PLANTED(level_unopposed));
}

/* The version fields may have differed between members until now. This command makes them equal. */
enum status cluster_apply_version(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Raftfs__State__LevelRaise *r = (const Raftfs__State__LevelRaise *)request;
    struct members *m = &s->members;

    (void)h;
    (void)out;
    if (!version_may_rise(m, r))
        return ST_CONF_PENDING;
    m->level = r->level;
    m->level_opposed = 0;
    m->hold = (struct level_hold){0};
    for (unsigned i = 0; i < m->count; i++)
        m->list[i].level = m->list[i].level_min = r->level;
    s->cluster_changed = true;
    s->result->is_version_raised = true;
    return ST_OK;
}
