/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A thread that calls the mount as any process would, for the kernel tells inotify of calls and of nothing else. The mount knows it by its number, and
 * answers without doing anything (replay.h). It waits for the main thread, which never waits for it.
 *
 * It touches no other file system: where the mount is out of sight, or covered by another one, it does nothing.
 */
#ifndef FSD_REPLAY_ACTOR_H
#define FSD_REPLAY_ACTOR_H

#include <stdint.h>
#include <sys/types.h>

#include "fsd/replay/acts.h"

struct replay_thread;

struct place {
    const char *dir;  /* from the mount's root; "." */
    const char *name; /* in it */
    uint64_t dir_ino; /* as the kernel knows it; 0: it does not */
};

/* What is to be done. It stays the caller's, and as it is until that is done. */
struct replay_job {
    enum file_action_kind kind;
    bool is_dir, has_content;
    struct place at, to;
};

struct replay_thread_conf {
    char *path; /* of the mount; taken */
    /* Have the kernel look this name up again: on the thread. */
    void (*expire)(void *arg, uint64_t dir_ino, const char *name);
    void (*done)(void *arg); /* likewise */
    void *arg;
};

/* The mount stands, and need not answer yet. */
struct replay_thread *replay_thread_start(const struct replay_thread_conf *conf);
pid_t replay_thread_id(const struct replay_thread *a); /* as calls name their caller */
/* One at a time: done is called when it was. */
void replay_thread_submit(struct replay_thread *a, const struct replay_job *r);
/* When the mount's connection to the kernel is gone: nothing waits for an answer any more. NULL is fine. */
void replay_thread_stop(struct replay_thread *a);

#endif
