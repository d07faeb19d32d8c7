/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/exceptions.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define CAUSE_BYTES 200

static const struct {
    const char *name;
    unsigned ceiling;
    const char *text;
} rows[EXCEPTION_COUNT] = {
    [EXCEPTION_OUTAGE] = {"outage", 2500, "a call fails while the store is unreachable"},
    [EXCEPTION_LOST_LOCK] = {"lost lock", 20, "a holder's write fails after an outage or a restore"},
    [EXCEPTION_LOCK_WAIT] = {"lock wait", 350, "a lock is not granted within 2 seconds"},
    [EXCEPTION_BUSY_RENAME] = {"busy rename", 8, "a rename fails with EBUSY beside a local writer"},
    [EXCEPTION_STALE_DIRECTORY] = {"stale directory", 50, "a call fails with ESTALE while its directory is replaced"},
    [EXCEPTION_STALE_FILE] = {"stale file", 80, "a call fails with ESTALE while its file is replaced"},
    [EXCEPTION_STALE_STORE] = {"stale store", 45, "a call or a descriptor is stale after a restore"},
    [EXCEPTION_UNDONE_APPEND] = {"undone append", 70, "a restore takes back an acknowledged append"},
    [EXCEPTION_REMOVED_DIRECTORY] = {"removed directory", 15, "a directory that has just been removed lists nothing, or is still private"},
    [EXCEPTION_UNCOMMITTED] = {"uncommitted", 600, "a local creation or write shows before its commit"},
    [EXCEPTION_OWN_NAME] = {"own name", 5, "an older listing has a name that the mount has just created"},
    [EXCEPTION_LOCAL_RENAME] = {"local rename", 25, "a call follows its inode through a local rename"},
    [EXCEPTION_OFFLINE_LISTING] = {"offline listing", 30, "a listing joins the offline cache with names that were shown since"},
    [EXCEPTION_OFFLINE_MODE] = {"offline mode", 10, "a directory goes back to the mode that the offline cache has"},
    [EXCEPTION_ROOT_TIME] = {"root time", 6, "the root keeps an old time in an outage"},
    [EXCEPTION_MOVED_CACHE] = {"moved cache", 30, "the target of a local rename lacks another client's change of the source"},
    [EXCEPTION_REPLACED_FILE] = {"replaced file", 10, "after a local write, a name leads to another client's earlier file"},
    [EXCEPTION_GAP_OF_CLAIM] = {"gap of a claim", 5, "the winner of a name gets an outdated lookup"},
    [EXCEPTION_OPEN_BEFORE_CHMOD] = {"open before chmod", 3, "a descriptor of a public file reads content that was private"},
    [EXCEPTION_RESTARTED_READER] = {"restarted reader", 10, "after a stat, a read from the start or the end gets a newer revision"},
    [EXCEPTION_UNREADABLE] = {"unreadable", 200, "the offline cache does not serve a name"},
    [EXCEPTION_TORN_FILE] = {"torn file", 5, "a stat has the size of one revision and the mode of another"},
    [EXCEPTION_OVERTAKEN] = {"overtaken", 5, "an answer goes back behind one that was ahead of the watch"},
};

bool exception_accept(enum exception e, enum path p, const char *cause_format, ...)
{
    static int64_t counted_revs[EXCEPTION_COUNT][PATH_COUNT];
    char cause[CAUSE_BYTES];
    va_list args;

    world.totals.exceptions[e] += counted_revs[e][p] != history_revision();
    counted_revs[e][p] = history_revision();
    if (!world.is_tracing)
        return true;
    va_start(args, cause_format);
    vsnprintf(cause, sizeof cause, cause_format, args);
    va_end(args);
    TRACE("exception \"%s\" for /%s: %s", rows[e].name, path_rows[p].path, cause);
    return true;
}

unsigned exceptions_report(const struct totals *t, uint64_t seeds)
{
    unsigned alarms = 0;

    for (enum exception e = 0; e < EXCEPTION_COUNT; e++)
        printf("TOLERATED %" PRIu64 " mountsim: %s: %s\n", t->exceptions[e], rows[e].name, rows[e].text);
    for (enum exception e = 0; e < EXCEPTION_COUNT; e++) {
        uint64_t ceiling = rows[e].ceiling * (seeds > CEILING_SEEDS ? seeds : CEILING_SEEDS) / CEILING_SEEDS;

        if (t->exceptions[e] <= ceiling)
            continue;
        printf("ceiling: the exception \"%s\" was used %" PRIu64 " times, and %" PRIu64 " are allowed\n", rows[e].name, t->exceptions[e],
               ceiling);
        alarms++;
    }
    return alarms;
}
