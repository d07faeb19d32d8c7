/* SPDX-License-Identifier: Apache-2.0 */
/* One update of the target: list the tree in the store, render it, and deploy it. The calls block. */
#ifndef CTL_SYNC_FOLLOW_UPDATE_H
#define CTL_SYNC_FOLLOW_UPDATE_H

#include "ctl/rollout/hosts/report.h"
#include "ctl/sync/follow/trial.h"
#include "ctl/sync/store/trust.h"

/* All zeros for --once. */
struct update_request {
    int64_t event_rev; /* of the last watch event, or 0. A listing does not show the revision of a deletion. */
    bool is_probe;     /* do nothing unless the tree's last change is a publication */
    bool is_unhealthy; /* the health command fails */
    bool has_trials;   /* look for unproven versions; only a sync that keeps running can return from them */
};

/* What an update does with local changes if the published files are those of the current version. */
enum repair {
    REPAIR_ALWAYS,     /* after a start, a restore, SIGHUP or --repair */
    REPAIR_IF_WRITTEN, /* only if the store has written one of the host's files again; set by each update that succeeds */
    REPAIR_NEVER,      /* after a return without the store's tree */
};

/* The tree that the last update has applied, or has rejected for its files. Otherwise, or if it syncs an editor's file, all zeros. */
struct last_tree {
    int64_t rev; /* 0: it was a candidate */
    struct tree_version version;
    uint64_t hash;                 /* see editor_files_hash_others */
    int64_t event_rev, marker_rev; /* of that update's request, and of its unproven version */
    struct error rejection;
    bool must_retry; /* set by the caller: the cause of the rejection may have ended */
};

struct updater {
    struct mirror *mirror;
    struct client *client;
    struct hook render, check, reload;
    struct trust trust;
    struct listing_cache listings;
    bool doubts_listings;          /* they gave no valid plan, so the next update lists everything */
    struct update_request request; /* the caller sets it before update_run */
    bool is_file_assumed;          /* LAYOUT_FILE comes from the store, and not from the local files */
    bool is_continuous;            /* the connection has lasted since the last successful update, so the store was not restored */
    bool is_rendered;              /* DIR got the output for the fetched tree; false makes the next update render again */
    struct slice host;             /* whose ticket to read; may be empty */
    int64_t foreign_rev;           /* a ticket up to this revision was written for another process with that name */
    struct unproven unproven;      /* as of the last update */
    struct trial trial;
    int64_t left_candidate;   /* the ID of the rollout from which the host has returned by itself, or whose ticket is foreign */
    struct error left_reason; /* why it rejects that candidate from then on */
    enum departure left;      /* DEPARTURE_NONE if the ticket is foreign, or the return was refused */
    enum repair repair;
    struct last_tree last_tree;
    int64_t applied_read_rev; /* at which the last applied tree was read; 0: unknown */
    bool has_plain_plan;      /* the last update has tried to deploy a plan without the files of editors */
    int64_t tried_rev;        /* of the last update */
    bool was_failing;         /* the service, before the first attempt at tried_rev */
};

struct update {
    struct tree_version version;
    int64_t rev; /* of the tree's last change */
    size_t fetched_count;
    bool is_switched;
    bool is_skipped;        /* only the files of an editor have changed since the rejection, so nothing was tried */
    bool has_kept_changes;  /* DIR may still have local changes */
    bool keeps_own_files;   /* the rejection only says that the host keeps its files after a restore */
    bool has_found_restore; /* it has dropped the revisions of another history; also set if the store fails afterwards */
    struct error rejection; /* its status is ST_OK if the tree was applied */
};

void updater_fini(struct updater *u);
/* Returns the prefix of the tree that is followed and reported on: PATH or, if that is one file, its directory. */
struct slice update_prefix(const struct updater *u);
/* Until the layout is certain, finds out whether PATH is one file. *ret_key is the key to watch in case it becomes one, or empty. */
enum status update_find_layout(struct updater *u, struct slice *ret_key, struct error *ret_error) MUST_CHECK;
/* Fails only if the store does; then there is nothing to report. A probe may leave *ret_update as it is. Call mirror_tidy afterwards. */
enum status update_run(struct updater *u, struct update *ret_update, struct error *ret_error) MUST_CHECK;
/* Builds and checks the candidate of a plan, and leaves the target alone. Fails only if the store does. Call mirror_tidy afterwards. */
enum status update_prepare(struct updater *u, int64_t plan_id, enum answer *ret_answer, struct error *ret_rejection,
                           struct error *ret_error) MUST_CHECK;
/* Renders and deploys the tree that was fetched last, without the store. Returns false if there is none. */
bool update_offline(struct updater *u, struct update *ret_update);

#endif
