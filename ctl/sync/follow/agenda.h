/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses what raftctl sync does next, and keeps its timers. Pure. follow.c performs the action, records the result, and asks again.
 * Times are monotonic.
 *
 *     DISCONNECTED --connect--> CONNECTED --watch--> PROBING --update--> FOLLOWING --watch--> PROBING ...
 *                                                       | no publication     ^
 *                                                    CHANGING --watch--> SETTLING
 *
 * Only the listing shows that a change is a publication, which needs no settle time. So the first update after a change comes at once. An
 * urgent change, or an explicit settle time, skips that probe. A failure of the store leads from any state to DISCONNECTED, or to REMOVED.
 */
#ifndef CTL_SYNC_FOLLOW_AGENDA_H
#define CTL_SYNC_FOLLOW_AGENDA_H

#include <stdbool.h>
#include <stdint.h>

#include "ctl/client/retry.h"

#define AGENDA_NEVER INT64_MAX

enum sync_state {
    SYNC_DISCONNECTED,
    SYNC_REMOVED,   /* disconnected, because the cluster has refused this machine's certificate */
    SYNC_CONNECTED, /* an update is needed, and its watch comes first */
    SYNC_PROBING,   /* the update comes at once, but applies only a publication */
    SYNC_CHANGING,  /* the probe has found another change */
    SYNC_SETTLING,  /* the update waits until the tree has stayed unchanged */
    SYNC_FOLLOWING, /* the last update has seen everything that the watch does not report */
};

/* In the order of priority. */
enum sync_action {
    ACTION_DISCONNECT, /* the watch has failed */
    ACTION_UPDATE,
    ACTION_WATCH,
    ACTION_SCAN, /* for local changes */
    ACTION_REPAIR,
    ACTION_CHECK_HEALTH,
    ACTION_REPORT,
    ACTION_RECHECK, /* ask the store whether the trial goes on */
    ACTION_RETURN,  /* to the proven version, at the trial's deadline */
    ACTION_ANSWER,  /* a ticket */
    ACTION_CONFIRM, /* that the member is current, which a quiet watch does not show */
    ACTION_RENDER,  /* the tree that was fetched last, without the store */
    ACTION_CONNECT,
    ACTION_WAIT,
};

enum watch_state { WATCH_RUNNING, WATCH_FIRED, WATCH_FAILED };

/* What the other parts of sync say at this moment. */
struct situation {
    int64_t now_ns;
    enum watch_state watch;
    bool is_urgent;           /* what fired the watch is no change of the tree, and needs no settle time */
    bool is_requested;        /* by SIGHUP */
    bool needs_repair;        /* files are modified, and an update would restore them */
    bool has_ticket;          /* that is not answered yet */
    bool has_new_certificate; /* since the cluster refused one */
    int64_t scan_ns, health_ns, report_ns, recheck_ns, deadline_ns, confirm_ns;
};

/*
 * Set the first two fields, and zero the others. The caller sets `state` to SYNC_CONNECTED after a connection, and whenever it needs
 * another update; and to SYNC_CHANGING after a probe that has applied nothing.
 */
struct agenda {
    int64_t quiet_ns; /* the settle time */
    bool settles_publications;
    enum sync_state state;
    bool has_rendered; /* an update or ACTION_RENDER has run since the start */
    struct backoff connect, retry, repair;
    struct backoff last_retry; /* `retry` as the last update has left it */
    int64_t settle_ns, settled_ns, settle_limit_ns;
};

/* For ACTION_WAIT, *ret_until_ns is when the next action is due unless the situation changes. */
enum sync_action agenda_next(const struct agenda *a, const struct situation *s, int64_t *ret_until_ns);

/* Each records an event. `random` spreads the reconnections of a fleet. */
void agenda_disconnected(struct agenda *a, int64_t now_ns, bool is_removed, uint64_t random);
/* `before` is the situation that led to the watch. */
void agenda_watching(struct agenda *a, int64_t now_ns, const struct situation *before);
void agenda_updated(struct agenda *a, int64_t now_ns, bool is_rejected);
/* The update has kept the last rejection without an attempt, so the retry keeps its time. */
void agenda_skipped(struct agenda *a);
void agenda_repairing(struct agenda *a, int64_t now_ns);
void agenda_rendered(struct agenda *a, bool was_requested);

static inline bool agenda_is_connected(const struct agenda *a)
{
    return a->state >= SYNC_CONNECTED;
}

#endif
