/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/events.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"

#define LINE_BYTES 512      /* the longest line that the log accepts */
#define NAME_SHOWN_BYTES 66 /* of a user or role */
#define MIB ((uint64_t)1 << 20)

#define PEER " peer=%" PRIx64 " index=%" PRIu64
#define WHY " why=\"%s\""
#define REV " rev=%" PRId64
#define TALLY REV " members=%u of=%u"

/* A switch instead of a table, so that the compiler checks each format, and that every kind has a row. */
#define ROW(kind, level, ...)                                                                                                              \
    case kind:                                                                                                                             \
        snprintf(ret_text, size, __VA_ARGS__);                                                                                             \
        return level

static const char *const roles[] = {"follower", "pre-candidate", "candidate", "leader"};

/* Writes a space and the name. Replaces each byte that could end a field or a line with a question mark. */
static void sanitize_name(const char *name, char ret_text[NAME_SHOWN_BYTES])
{
    size_t n = 0;

    if (name && *name)
        ret_text[n++] = ' ';
    for (; name && *name && n < NAME_SHOWN_BYTES - 1; name++)
        ret_text[n++] = *name > ' ' && *name < 0x7f && *name != '"' ? *name : '?';
    ret_text[n] = 0;
}

enum log_level event_describe(const struct node_event *e, const char *data_dir, char *ret_text, size_t size)
{
    const struct raft_status *s = e->status;
    char client[PRINCIPAL_TEXT_BYTES], whom[NAME_SHOWN_BYTES];

    sanitize_name(e->whom, whom);
    if (e->principal)
        principal_format(e->principal, client);
    switch (e->kind) {
        ROW(NODE_ROLE_CHANGED, LOG_NOTICE, "role changed role=%s term=%" PRIu64 " leader=%" PRIx64 " node=%" PRIx64, roles[s->role],
            s->hard.term, s->leader, s->id);
        ROW(NODE_LEVEL_RAISED, LOG_NOTICE,
            "all members know what is new: the cluster uses it from here on, and older versions cannot take part level=%u", e->level);
        ROW(NODE_LEVEL_HELD, LOG_NOTICE,
            "an operator keeps the way back: the cluster takes up nothing that the version before does not know, until etcdctl downgrade "
            "cancel");
        ROW(NODE_LEVEL_RELEASED, LOG_NOTICE, "no operator keeps the way back any more: what is new is used once all members know it");
        ROW(NODE_OPERATOR_ACTED, LOG_NOTICE,
            "done for an operator act=\"%s%s\" member=%" PRIx64 " asked=%" PRIx64 " index=%" PRIu64 " client=%s", e->act, whom, e->member,
            e->asked, e->index, client);

        ROW(NODE_ROLLBACK_STARTED, LOG_NOTICE, "what was published until further notice is taken back, for nobody has confirmed it" REV,
            e->rev);
        ROW(NODE_ROLLBACK_FAILED, LOG_WARNING, "a publication that nobody has confirmed could not be taken back, proceeding" REV WHY,
            e->rev, e->why);

        ROW(NODE_CLOCK_IS_WRONG, LOG_WARNING,
            "this member's clock is wrong: writes get the time of most members, proceeding ahead_s=%" PRId64,
            (int64_t)(e->ahead_ns / NS_PER_S));
        ROW(NODE_CLOCK_RECOVERED, LOG_NOTICE, "this member's clock gives writes their time again");

        ROW(NODE_SNAPSHOT_SENDING, LOG_NOTICE, "snapshot sending" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_SENT, LOG_NOTICE, "snapshot sent" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_NOT_NEEDED, LOG_NOTICE, "snapshot not needed any more" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_NOT_SENT, LOG_WARNING, "snapshot not sent, proceeding" PEER WHY, e->member, e->index, e->why);
        ROW(NODE_SNAPSHOT_RECEIVING, LOG_NOTICE, "snapshot receiving" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_INSTALLED, LOG_NOTICE, "snapshot installed" PEER, e->member, e->index);
        ROW(NODE_SNAPSHOT_RESTARTED, LOG_WARNING, "snapshot begun anew, proceeding" PEER WHY, e->member, e->index, e->why);
        ROW(NODE_SNAPSHOT_REFUSED, LOG_WARNING, "snapshot refused, proceeding" PEER WHY, e->member, e->index, e->why);
        ROW(NODE_SNAPSHOT_GIVEN_UP, LOG_WARNING, "snapshot given up, proceeding" PEER WHY, e->member, e->index, e->why);

        ROW(NODE_SPACE_IS_SHORT, LOG_WARNING,
            "the disk is about to be full: writes are refused until %" PRIu64 " MiB more are free path=%s" WHY, e->missing_bytes / MIB + 1,
            data_dir, e->why);
        ROW(NODE_QUOTA_IS_USED_UP, LOG_WARNING,
            "the quota is used up: writes are refused until %" PRIu64
            " MiB are deleted, or raftd is started with a larger --quota-backend-bytes",
            e->missing_bytes / MIB + 1);
        ROW(NODE_COMPACTED_FOR_SPACE, LOG_NOTICE, "space runs out: the oldest history makes room" REV, e->rev);
        ROW(NODE_SPACE_RECOVERED, LOG_NOTICE, "there is space again");
        ROW(NODE_DISK_STALLS, LOG_WARNING, "the disk of the log stalls: this member does not lead, proceeding");
        ROW(NODE_DISK_RECOVERED, LOG_NOTICE, "the disk of the log goes on");
        ROW(NODE_REWRITE_FAILED, LOG_WARNING, "space of old revisions could not be freed, trying again later" WHY, e->why);
        ROW(NODE_RECORD_UNREADABLE, LOG_ERROR, "an entry depends on a record that is damaged: nothing is applied here index=%" PRIu64 WHY,
            e->index, e->why);

        ROW(NODE_COMPARE_DIFFERS, LOG_WARNING, "found different hash values: most members differ from this one member=%" PRIx64 REV,
            e->member, e->rev);
        ROW(NODE_COMPARE_IN_DOUBT, LOG_WARNING, "found different hash values, and no quorum that agrees" REV, e->rev);
        ROW(NODE_COMPARE_ALL_ALIKE, LOG_INFO, "compared hash values, none differ" TALLY, e->rev, e->count, e->of);
        ROW(NODE_COMPARE_SOME_ALIKE, LOG_WARNING, "compared hash values, none differ" TALLY, e->rev, e->count, e->of);
        ROW(NODE_COMPARE_IMPOSSIBLE, LOG_WARNING, "no hash values could be compared" REV " answers=%u of=%u", e->rev, e->count, e->of);
        ROW(NODE_COMPARE_WAITS, LOG_WARNING, "no quorum yet to compare with, clients wait" TALLY, e->rev, e->count, e->of);
        ROW(NODE_COMPARE_NOT_WITH, LOG_WARNING,
            "not compared: it has another compact revision member=%" PRIx64 " compact_rev=%" PRId64 " others=%" PRId64, e->member,
            e->compact_rev, e->others_compact_rev);
        ROW(NODE_COMPARE_ALARM_REFUSED, LOG_WARNING, "the alarm CORRUPT could not be raised, again with the next comparison");
    }
    INVARIANT(false); /* no such kind */
    return LOG_ERROR;
}

void event_log(const struct node_event *e, const char *data_dir)
{
    char text[LINE_BYTES];
    enum log_level level = event_describe(e, data_dir, text, sizeof text);

    if (e->is_replayed)
        log_write(LOG_DEBUG, "node", "replayed from the log: %s", text);
    else
        log_write(level, "node", "%s", text);
}
