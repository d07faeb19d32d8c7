/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/run.h"

#include <stdio.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "fsd/client/history.h"
#include "fsd/inode/ino_check.h"
#include "fsd/mount.h"
#include "tests/mountsim/appends.h"
#include "tests/mountsim/caches.h"
#include "tests/mountsim/faults.h"
#include "tests/mountsim/link.h"
#include "tests/mountsim/others.h"
#include "tests/mountsim/programs.h"
#include "tests/mountsim/rules.h"
#include "tests/mountsim/store.h"
#include "tests/mountsim/world.h"

#define START_NS (1000 * NS_PER_S)
#define STEP_NS_MIN (20 * NS_PER_MICROSECOND)
#define STEP_NS_MAX (100 * NS_PER_MS) /* a timer of an idle mount fires up to that much too late */
#define ROUND_NS (8 * NS_PER_S)
#define HANG_NS (150 * NS_PER_S) /* conflicts are retried for 2 minutes */
#define SETTLE_NS (7 * NS_PER_S) /* the mount reconnects, and the kernel remembers an absent name for 5 s */
#define OTHERS_PAUSE_NS_MAX NS_PER_S
#define SHELLS_MAX 4u
#define TASKS_MAX (SHELLS_MAX + 3)
#define MOUNTS_MAX 3u
#define PATH_BYTES 200

static struct {
    int64_t step_ns, round_end_ns;
    unsigned shells; /* that have been started */
    bool ends_in_outage;
} all;

/* ---- time ---- */

void run_step(struct loop *mount_loop)
{
    uint64_t activity = world.activity;
    int64_t next_ns, link_ns;

    task_run_due();
    loop_run_once(mount_loop, 0);
    link_run();
    store_run();
    next_ns = task_run_due();
    link_ns = link_run();
    journal_step();
    if (link_ns < next_ns)
        next_ns = link_ns;
    if (activity != world.activity)
        all.step_ns = STEP_NS_MIN;
    else if (all.step_ns < STEP_NS_MAX)
        all.step_ns *= 4;
    if (next_ns > world.now_ns + all.step_ns)
        next_ns = world.now_ns + all.step_ns;
    if (next_ns > world.now_ns)
        world.now_ns = next_ns;
}

static void run_tasks(struct loop *mount_loop, struct task **tasks, unsigned count)
{
    int64_t hang_ns = world.now_ns + ROUND_NS + HANG_NS;
    uint64_t failed_calls = world.totals.failed_calls;

    for (unsigned i = 0; i < count; i++) {
        while (!task_has_ended(tasks[i])) {
            if (failed_calls != world.totals.failed_calls) /* a shell's commands can time out one after the other */
                hang_ns = world.now_ns + ROUND_NS + HANG_NS;
            failed_calls = world.totals.failed_calls;
            if (world.now_ns > hang_ns)
                world_alarm("hang: a call has not ended");
            run_step(mount_loop);
        }
        task_free(tasks[i]);
    }
}

static void run_for(struct loop *mount_loop, int64_t ns)
{
    for (int64_t end_ns = world.now_ns + ns; world.now_ns < end_ns;)
        run_step(mount_loop);
}

/* ---- tasks ---- */

static void *shell_main(void *arg)
{
    (void)arg;
    programs_run_shell(++all.shells, all.round_end_ns);
    return NULL;
}

static void *survey_main(void *arg)
{
    (void)arg;
    programs_read_everything(++all.shells);
    return NULL;
}

static void run_others(int64_t until_ns)
{
    while (world.now_ns < until_ns) {
        task_sleep(draw_time_ns(NS_PER_MS, OTHERS_PAUSE_NS_MAX));
        if (!programs_use_claim() && !link_is_busy())
            others_break_claim();
        if (draw_chance(30))
            others_change_under_lock((enum lock_kind)draw(LOCK_KINDS));
        else
            others_change();
    }
}

/*
 * A restore that keeps the cluster ID can show no sign once the store has passed the mount's revision again (doc/design/mount.md), so the
 * other clients then wait until the mount has checked the store's history.
 */
static void run_others_until_restore(void)
{
    bool keeps_cluster_id = draw_chance(50);

    run_others(world.now_ns + draw_time_ns(NS_PER_MS, ROUND_NS / 4));
    store_run();
    store_back_up();
    run_others(world.now_ns + draw_time_ns(10 * NS_PER_MS, ROUND_NS / 2));
    others_pause_rival(true);
    link_cut();
    store_restore(keeps_cluster_id);
    task_sleep(NS_PER_MS);
    while (keeps_cluster_id && !history_is_verified(device_mount())) {
        if (world.now_ns > all.round_end_ns)
            link_heal(false);
        task_sleep(100 * NS_PER_MS);
    }
    others_pause_rival(false);
}

static void *others_main(void *arg)
{
    (void)arg;
    if (world.plan.has_restore && !history_restore_rev())
        run_others_until_restore();
    run_others(all.round_end_ns);
    return NULL;
}

static void *rival_main(void *arg)
{
    (void)arg;
    others_run_rival(all.round_end_ns);
    return NULL;
}

static void *faults_main(void *arg)
{
    (void)arg;
    faults_run(all.round_end_ns);
    return NULL;
}

/* ---- a mount ---- */

static void run_round(struct loop *mount_loop)
{
    struct task *tasks[TASKS_MAX];
    unsigned count = 0;

    all.round_end_ns = world.now_ns + ROUND_NS;
    tasks[count++] = task_start(others_main, NULL);
    tasks[count++] = task_start(faults_main, NULL);
    tasks[count++] = task_start(rival_main, NULL);
    for (unsigned shells = 1 + draw(SHELLS_MAX); shells; shells--)
        tasks[count++] = task_start(shell_main, NULL);
    run_tasks(mount_loop, tasks, count);
}

static void survey(struct loop *mount_loop)
{
    struct task *t = task_start(survey_main, NULL);
    const char *rule;

    run_tasks(mount_loop, &t, 1);
    rule = ino_table_check(&device_mount()->table, SIZE_MAX);
    if (rule)
        world_alarm("invariant: %s", rule);
}

static void check_convergence(struct loop *mount_loop)
{
    TRACE("all faults end");
    link_heal(true);
    store_set_lagging(false);
    run_for(mount_loop, SETTLE_NS);
    rules_expect_convergence(true);
    survey(mount_loop);
    rules_expect_convergence(false);
}

void run_while_mounted(struct loop *mount_loop)
{
    int64_t hang_ns;

    caches_init();
    rules_on_mount();
    run_round(mount_loop);
    survey(mount_loop); /* the last outage may still last */
    if (!all.ends_in_outage)
        check_convergence(mount_loop);
    hang_ns = world.now_ns + HANG_NS;
    while (!device_is_idle()) {
        if (world.now_ns > hang_ns)
            world_alarm("hang: a RELEASE has no reply");
        run_step(mount_loop);
    }
}

static void run_mount(const char *dir)
{
    char options[2 * PATH_BYTES], source[] = "http://127.0.0.1:1", mount_point[PATH_BYTES], program[] = "raftfs", flag[] = "-o";
    char *words[] = {program, flag, options, source, mount_point};
    CLEANUP(buf_fini) struct buf more = {0};
    struct mount_conf conf;
    struct error error = {0};

    buf_printf(&more, "%s%s", world.plan.has_strangers ? ",allow_other" : "", draw_chance(50) ? ",timeout=2" : "");
    TRACE("mount -o %s%s", world.plan.has_keep ? "keep" : "rw", buf_text(&more)); /* without the path, which differs between runs */
    if (world.plan.has_keep)
        buf_printf(&more, ",keep=%s/keep", dir);
    snprintf(options, sizeof options, "prefix=" PREFIX ",wait=60%s", buf_text(&more));
    snprintf(mount_point, sizeof mount_point, "%s", dir);
    if (mount_parse(&conf, sizeof words / sizeof *words, words, &error) != ST_OK || mount_run(&conf, -1, &error) != ST_OK)
        world_alarm("error: cannot mount: %s", error.text);
    caches_fini();
    device_close();
}

static bool has_saved_cache(const char *dir)
{
    char path[PATH_BYTES];
    struct stat st;

    snprintf(path, sizeof path, "%s/keep/tree", dir);
    return stat(path, &st) == 0;
}

static struct plan draw_plan(void)
{
    static const unsigned late_percents[] = {0, 5, 20, 50};
    struct plan p = {0};

    p.is_etcd = draw_chance(40);
    p.is_linux_7_0 = draw_chance(20);
    p.has_keep = draw_chance(50);
    p.has_strangers = draw_chance(50);
    p.has_faults = draw_chance(85);
    p.has_replica = p.has_faults && draw_chance(25);
    p.has_restore = p.has_faults && !p.has_replica && draw_chance(25);
    p.claim_kind = draw_chance(50) ? CLAIM_MKDIR : (enum claim_kind)(CLAIM_EXCL + draw(2));
    p.late_percent = late_percents[draw(sizeof late_percents / sizeof *late_percents)];
    return p;
}

void run_seed(uint64_t seed, const char *dir)
{
    struct mvcc_kv log;

    world.now_ns = START_NS;
    world.rng.state = seed;
    world.plan = draw_plan();
    all.step_ns = STEP_NS_MIN;
    TRACE("%s, Linux %s, %u %% of the messages are late", world.plan.is_etcd ? "etcd" : "raftd", world.plan.is_linux_7_0 ? "7.0" : "6.12",
          world.plan.late_percent);
    store_start(dir);
    link_start();
    others_init();
    programs_init();
    for (unsigned left = world.plan.has_keep ? 1 + draw(MOUNTS_MAX) : 1; left; left--) {
        if (!has_saved_cache(dir)) {
            link_heal(false);
            store_set_lagging(false);
        }
        all.ends_in_outage = left > 1 && draw_chance(50);
        run_mount(dir);
        if (world.plan.has_faults && draw_chance(50))
            link_set_state(LINK_REFUSED);
    }
    INVARIANT(mvcc_get(store_keys(), slice_of_text(PREFIX "log"), 0, true, &log) == ST_OK);
    appends_judge(log.value);
}
