/* SPDX-License-Identifier: Apache-2.0 */
/* What all parts of the mount's simulator share: the virtual clock, the seed's random stream and plan, the trace, and the counts. */
#ifndef TESTS_MOUNTSIM_WORLD_H
#define TESTS_MOUNTSIM_WORLD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/clock.h"
#include "common/error.h"
#include "common/rng.h"

#define NS_PER_MICROSECOND INT64_C(1000)
#define PREFIX "/m/"

/* The call that wins a name as a lock. */
enum claim_kind { CLAIM_MKDIR, CLAIM_EXCL, CLAIM_SYMLINK };

/* The choices that hold for a whole seed. */
struct plan {
    bool is_etcd;       /* the store offers none of raftd's extensions */
    bool is_linux_7_0;  /* the kernel ignores the invalidation of an absent name */
    bool has_keep;      /* -o keep */
    bool has_strangers; /* -o allow_other, and a second user */
    bool has_faults;
    bool has_replica; /* the store has a second member, which can lag */
    bool has_restore;
    enum claim_kind claim_kind;
    unsigned late_percent; /* of the responses, events and invalidations, which are delayed */
};

/* The results that a rule accepts although they break it (exceptions.h). */
enum exception {
    EXCEPTION_OUTAGE,
    EXCEPTION_LOST_LOCK,
    EXCEPTION_LOCK_WAIT,
    EXCEPTION_BUSY_RENAME,
    EXCEPTION_STALE_DIRECTORY,
    EXCEPTION_STALE_FILE,
    EXCEPTION_STALE_STORE,
    EXCEPTION_UNDONE_APPEND,
    EXCEPTION_REMOVED_DIRECTORY,
    EXCEPTION_UNCOMMITTED,
    EXCEPTION_OWN_NAME,
    EXCEPTION_LOCAL_RENAME,
    EXCEPTION_OFFLINE_LISTING,
    EXCEPTION_OFFLINE_MODE,
    EXCEPTION_ROOT_TIME,
    EXCEPTION_MOVED_CACHE,
    EXCEPTION_REPLACED_FILE,
    EXCEPTION_GAP_OF_CLAIM,
    EXCEPTION_OPEN_BEFORE_CHMOD,
    EXCEPTION_RESTARTED_READER,
    EXCEPTION_UNREADABLE,
    EXCEPTION_TORN_FILE,
    EXCEPTION_OVERTAKEN,
    EXCEPTION_COUNT
};

struct totals {
    uint64_t judged, failed_calls, held_reads, offline_reads, requests;
    uint64_t exceptions[EXCEPTION_COUNT];
};

extern struct world {
    int64_t now_ns;
    struct rng rng;
    struct plan plan;
    struct totals totals;
    uint64_t activity;      /* grows whenever a message moves; while it stands still, the clock takes longer steps */
    int64_t lost_notice_ns; /* when an invalidation last overtook a reply, and found no inode */
    unsigned last_content;
    unsigned noticed_restores, missed_events; /* that the mount has logged */
    bool is_tracing;
} world;

static inline unsigned draw(unsigned bound)
{
    return (unsigned)rng_below(&world.rng, bound);
}

static inline bool draw_chance(unsigned percent)
{
    return draw(100) < percent;
}

/* Returns a time between the two, with each power of two equally likely. */
int64_t draw_time_ns(int64_t least_ns, int64_t most_ns);
/* Returns the index of one of `count` weights, whose sum is not 0. */
unsigned draw_weighted(const unsigned *weights, unsigned count);

void world_trace(const char *format, ...) PRINTF_LIKE(1, 2);
#define TRACE(...) (world.is_tracing ? world_trace(__VA_ARGS__) : (void)0)
/* Prints the broken rule, and ends the seed's process with status 1. The text starts with the rule's name and a colon. */
_Noreturn void world_alarm(const char *format, ...) PRINTF_LIKE(1, 2);

#endif
