/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the steps of a rollout (procedure.h) share. */
#ifndef CTL_ROLLOUT_STEPS_ROLLOUT_H
#define CTL_ROLLOUT_STEPS_ROLLOUT_H

#include "ctl/rollout/records/recording.h"
#include "ctl/rollout/steps/driver.h"
#include "ctl/rollout/steps/messages.h"
#include "ctl/rollout/steps/preview.h"

enum rollout_mode {
    ROLLOUT_WAIT,  /* publish, and judge the hosts */
    ROLLOUT_WAVES, /* prove the change first */
    ROLLOUT_CHECK, /* only let the hosts check it */
};

struct rollout_options {
    enum rollout_mode mode;
    struct wave_options waves; /* answer_ns bounds every wait, in all modes */
    struct slice canaries;     /* names, each followed by a NUL */
    int64_t hold_s;
    bool is_signed;
    bool is_dry_run; /* only list the hosts */
    bool is_revert;  /* with ROLLOUT_WAIT: wait for every host, name those that fail, and never roll back */
};

struct rollout {
    struct client *client;
    struct slice prefix;
    const struct rollout_options *options;
    struct recording *recording; /* NULL: the command only waits */
    struct buf what, digest;     /* see struct plan */
    struct buf files_digest;
    struct lease_keeper lock;
    bool is_lock_denied;
    struct publication publication;
    struct roster roster;
    struct narrator narrator;
    struct preview preview;
    struct driver driver;
    struct waves waves;
    struct buf reason;               /* why it fails; empty as long as it does not */
    struct buf failed_host, failure; /* the first host that has failed, and why */
    int64_t since_ns;                /* the beginning of the current wait */
    int64_t wanted_rev;              /* that the hosts must reach */
    int64_t rollback_rev;            /* 0: the publication has not been rolled back */
    int64_t successor_rev;           /* the later publication that has canceled the rollback; 0: none */
};

#endif
