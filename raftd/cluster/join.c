/* SPDX-License-Identifier: Apache-2.0 */
/* Asking a cluster to be let in. */
#include "raftd/cluster/join.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/log.h"
#include "common/mem.h"
#include "raftd/state/members/cluster_version.h"
#include "raftd/peer/ask.h"
#include "raftd/peer/frame.h"

#define ANSWER_NS_MIN NS_PER_S     /* of one member; or an election timeout, which is long where members are far apart */
#define PATIENCE_NS (5 * NS_PER_S) /* with all: those that answer may not have heard of us yet */
#define PAUSE_NS (100 * NS_PER_MS)

/* ---- the rules ---- */

static bool is_same_text(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

static bool has_same_urls(const struct member *a, const struct member *b, join_same_fn same_fn)
{
    unsigned equal = 0;

    for (unsigned i = 0; i < a->peer_url_count && equal == i; i++)
        for (unsigned k = 0; k < b->peer_url_count && equal == i; k++)
            equal += same_fn(a->peer_urls[i], b->peer_urls[k]);
    return equal == a->peer_url_count && equal == b->peer_url_count;
}

/* By the text first: looking up names takes its time. */
static const struct member *find_by_urls(const struct members *list, const struct member *wanted, join_same_fn same_fn)
{
    for (unsigned i = 0; i < list->count; i++)
        if (has_same_urls(wanted, &list->list[i], is_same_text))
            return &list->list[i];
    for (unsigned i = 0; i < list->count; i++)
        if (has_same_urls(wanted, &list->list[i], same_fn))
            return &list->list[i];
    return NULL;
}

static enum status refuse_other_incarnation(uint64_t id, struct error *ret_error)
{
    return error_set(ret_error, ST_OTHER_INCARNATION,
                     "member %" PRIx64 " has already been bootstrapped with another data directory, so its votes and log are lost; run "
                                       "etcdctl member remove and member add, then start it with an empty data directory. If the original "
                                       "directory still exists, start with that instead; if the others have no quorum, see \"Lost "
                                       "quorum\" in doc/guide/backup.md",
                     id);
}

/* Counts the members that --initial-cluster must account for. It may omit replicas, so that many of them can join at the same time. */
static unsigned count_expected(const struct members *listed, const struct members *current, join_same_fn same_fn)
{
    unsigned count = 0;

    for (unsigned i = 0; i < current->count; i++)
        count += !current->list[i].is_replica || find_by_urls(listed, &current->list[i], same_fn);
    return count;
}

static enum status match_initial_cluster(const struct members *listed, uint64_t self, const struct members *current,
                                         join_same_fn same_fn, uint64_t *ret_member_id, struct error *ret_error)
{
    const struct member *found = NULL;

    if (listed->count != count_expected(listed, current, same_fn))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "--initial-cluster: member count is unequal: the flag lists %u, the cluster has %u; run etcdctl member add first, "
                         "and use the list that it prints",
                         listed->count, current->count);
    for (unsigned i = 0; i < current->count; i++) {
        const struct member *m = &current->list[i], *match = find_by_urls(listed, m, same_fn);
        if (!match && m->is_replica)
            continue;
        if (!match)
            return error_set(ret_error, ST_BAD_ARGUMENT,
                             "--initial-cluster: PeerURLs: no match found for existing member (%" PRIx64
                             ", [%s%s]); use the peer URLs of etcdctl member list",
                             m->id, m->peer_url_count ? m->peer_urls[0] : "", m->peer_url_count > 1 ? " ..." : "");
        if (match->id == self)
            found = m;
    }
    if (!found) /* two members with the same URLs there */
        return error_set(
            ret_error, ST_BAD_ARGUMENT,
            "--initial-cluster: this member's peer URLs match no member of the cluster; compare them with etcdctl member list");
    if (found->incarnation)
        return refuse_other_incarnation(found->id, ret_error);
    *ret_member_id = found->id;
    return ST_OK;
}

enum status join_judge(const struct members *listed, uint64_t self, const struct members *current, join_same_fn same_fn,
                       uint64_t *ret_member_id, struct error *ret_error)
{
    /* Looking for each omitted replica would resolve all listed host names, so the text is tried first. */
    bool matches_by_text =
        members_replica_count(current) && match_initial_cluster(listed, self, current, is_same_text, ret_member_id, ret_error) == ST_OK;

    return matches_by_text ? ST_OK : match_initial_cluster(listed, self, current, same_fn, ret_member_id, ret_error);
}

/* How often members were added or removed, but for the number of founders: grows with the log. */
static uint64_t changes_of(const struct members *m)
{
    return m->count + 2 * (uint64_t)m->removed_count;
}

void join_heard_fini(struct join_heard *h)
{
    members_fini(&h->founders);
    members_fini(&h->now);
}

enum status join_choose(const struct members *told, uint64_t self, const struct join_heard *heard, unsigned count, join_same_fn same_fn,
                        unsigned *ret_chosen, uint64_t *ret_member_id, struct error *ret_error)
{
    enum status st = ST_BAD_ARGUMENT;
    uint64_t most = 0;

    for (unsigned i = 0; i < count; i++) {
        if (heard[i].cluster_id != heard[0].cluster_id)
            return error_set(ret_error, ST_BAD_ARGUMENT,
                             "--initial-cluster: the URLs belong to two clusters, %" PRIx64 " and %" PRIx64 "; list the members of one",
                             heard[0].cluster_id, heard[i].cluster_id);
        most = changes_of(&heard[i].now) > most ? changes_of(&heard[i].now) : most;
    }
    for (unsigned i = 0; i < count && st != ST_OK; i++) {
        if (changes_of(&heard[i].now) != most)
            continue;
        st = join_judge(told, self, &heard[i].now, same_fn, ret_member_id, ret_error);
        *ret_chosen = i;
        if (st == ST_OTHER_INCARNATION)
            return st;
    }
    /* Who was met once is no newcomer, whoever says so. */
    for (unsigned i = 0; i < count && st == ST_OK; i++) {
        const struct member *m = members_look_up(&heard[i].now, *ret_member_id);
        if (m && m->incarnation)
            st = refuse_other_incarnation(m->id, ret_error);
    }
    return st;
}

/* ---- asking ---- */

static enum status read_answer(struct slice payload, struct join_heard *ret_heard, struct error *ret_error)
{
    struct cluster_answer answer;

    *ret_heard = (struct join_heard){0};
    if (frame_kind(payload) == FRAME_REFUSAL) {
        struct slice why = frame_refusal_text(payload);
        return error_set(ret_error, ST_UNREACHABLE, "the member rejected the request: %.*s", (int)why.len, (const char *)why.data);
    }
    if (frame_decode_cluster(payload, &answer) == ST_OK && members_decode(&ret_heard->founders, answer.founders) == ST_OK &&
        members_decode(&ret_heard->now, answer.members) == ST_OK && ret_heard->founders.count) {
        ret_heard->cluster_id = answer.cluster_id;
        ret_heard->founders.level = ret_heard->now.level;
        return ST_OK;
    }
    join_heard_fini(ret_heard);
    return error_set(ret_error, ST_UNREACHABLE, "invalid response; check that this is the peer URL of a raftd");
}

static enum status ask_one(const char *text, struct tls_context *tls, int64_t answer_ns, struct join_heard *ret_heard, struct error *ret_error)
{
    struct error error = {0};
    struct slice payload = {0};
    struct buf in = {0};
    struct url url;
    enum status st = url_parse(text, &url, &error);

    if (st == ST_OK)
        st = peer_ask(&url, tls, LEVEL_NOW, answer_ns, &in, &payload, &error);
    if (st == ST_OK)
        st = read_answer(payload, ret_heard, &error);
    if (st != ST_OK)
        error_set(ret_error, ST_UNREACHABLE, "--initial-cluster: %s: %s", text, error.text);
    buf_fini(&in);
    return st == ST_OK ? ST_OK : ST_UNREACHABLE;
}

static bool is_same_place(const char *a, const char *b)
{
    struct error error;
    struct url urls[2];

    return url_parse(a, &urls[0], &error) == ST_OK && url_parse(b, &urls[1], &error) == ST_OK && url_is_same_place(&urls[0], &urls[1]);
}

/* At the first of its URLs that answers. */
static enum status ask_member(const struct conf *conf, const struct member *m, struct tls_context *tls, struct join_heard *ret_heard,
                              struct error *ret_error)
{
    int64_t election_ns = conf->flags.election_ms * NS_PER_MS;
    enum status st = ST_UNREACHABLE;

    for (unsigned k = 0; k < m->peer_url_count && st != ST_OK; k++)
        st = ask_one(m->peer_urls[k], tls, election_ns > ANSWER_NS_MIN ? election_ns : ANSWER_NS_MIN, ret_heard, ret_error);
    return st;
}

/* Once a member has responded, the replicas in its table are skipped: each dead one would delay the join. */
static bool is_known_replica(const struct join_heard *responses, unsigned count, const struct member *listed)
{
    const struct member *m = count ? find_by_urls(&responses[0].now, listed, is_same_text) : NULL;

    return m && m->is_replica;
}

/* heard: has room for all. */
static enum status ask_all(const struct conf *conf, struct tls_context *tls, struct join_heard *heard, struct join_answer *ret_answer,
                           struct error *ret_error)
{
    enum status st = error_set(ret_error, ST_UNREACHABLE,
                               "--initial-cluster: lists only this member; to join a cluster, list all of its members; if raftctl init "
                               "or join has failed, run it again");
    unsigned count = 0, chosen = 0;
    uint64_t member_id = 0;

    for (unsigned i = 0; i < conf->initial.count; i++)
        if (conf->initial.list[i].id != conf->member_id && !is_known_replica(heard, count, &conf->initial.list[i]) &&
            ask_member(conf, &conf->initial.list[i], tls, &heard[count], ret_error) == ST_OK)
            count++;
    if (count)
        st = join_choose(&conf->initial, conf->member_id, heard, count, is_same_place, &chosen, &member_id, ret_error);
    if (st == ST_OK) {
        *ret_answer = (struct join_answer){heard[chosen].cluster_id, member_id, heard[chosen].founders};
        heard[chosen].founders = (struct members){0};
    }
    for (unsigned i = 0; i < count; i++)
        join_heard_fini(&heard[i]);
    return st;
}

enum status join_ask(const struct conf *conf, struct tls_context *tls, struct join_answer *ret_answer, struct error *ret_error)
{
    struct join_heard *heard = mem_zero(MEMBERS_MAX * sizeof *heard);
    enum status st = ask_all(conf, tls, heard, ret_answer, ret_error);
    int64_t until_ns = clock_monotonic_ns() + PATIENCE_NS; /* from here: the silence of others can have taken longer than that */

    for (; st != ST_OK && conf->initial.count > 1 && clock_monotonic_ns() <= until_ns; st = ask_all(conf, tls, heard, ret_answer, ret_error)) {
        log_debug("cluster.join_retry", "cannot join the cluster yet; retrying why=\"%s\"", ret_error->text);
        poll(NULL, 0, (int)(PAUSE_NS / NS_PER_MS));
    }
    free(heard);
    return st;
}
