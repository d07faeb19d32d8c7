/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/cluster/catch_up.h"

#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/progress.h"
#include "ctl/client/retry.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/setup/machine/manager.h"

#define POLL_NS (200 * NS_PER_MS)
#define BAR_COLUMNS 20
#define OPEN_DIRS_MAX 8
#define BLOCK_BYTES 512

static uint64_t counted_bytes; /* nftw passes no argument to its callback */

static int count_file(const char *path, const struct stat *file, int kind, struct FTW *position)
{
    (void)position;
    if (kind == FTW_F && !strstr(path, "/wal/"))
        counted_bytes += (uint64_t)file->st_blocks * BLOCK_BYTES;
    return 0;
}

/* While a member receives a snapshot, its applied index stands still, and only its files show the progress. */
static uint64_t measure_store(void)
{
    counted_bytes = 0;
    nftw(MACHINE_DATA_DIR, count_file, OPEN_DIRS_MAX, FTW_PHYS); /* after a failure, the count is only too low */
    return counted_bytes;
}

static unsigned estimate_percent(const struct member_progress *now, const struct member_progress *goal)
{
    uint64_t by_index = now->applied_index * 100 / (goal->applied_index + 1), by_size = now->store_bytes * 100 / (goal->store_bytes + 1);
    uint64_t percent = now->applied_index ? by_index : by_size;

    return percent < 99 ? (unsigned)percent : 99;
}

struct display {
    struct progress line;
    int64_t start_ns;
    unsigned printed_columns;
};

static void display_end(struct display *d)
{
    progress_end(&d->line);
}

/* Through ssh, standard error is usually not a terminal. The bar is then printed as a new line whenever it grows. */
static void show(struct display *d, unsigned percent)
{
    int columns = (int)(percent * BAR_COLUMNS / 100);
    char bar[BAR_COLUMNS + sizeof "catching up []"];

    snprintf(bar, sizeof bar, "catching up [%-*.*s]", BAR_COLUMNS, columns, "####################");
    progress_update(&d->line, bar, percent, 100);
    if (!isatty(STDERR_FILENO) && (unsigned)columns > d->printed_columns && clock_monotonic_ns() - d->start_ns >= PROGRESS_AFTER_NS) {
        fprintf(stderr, "%s: %u %%\n", bar, percent);
        d->printed_columns = (unsigned)columns;
    }
}

/*
 * Leaves the ID and the index unchanged while the member does not respond. Each such attempt doubles the timeout, which starts short
 * because raftd does not listen yet.
 */
static void observe(struct client_conf *local, struct member_progress *now)
{
    CLEANUP(client_close) struct client client = {0};
    struct error ignored;
    bool responds;

    responds = client_open(&client, local, &ignored) == ST_OK && cluster_get_progress(&client, now, &ignored) == ST_OK;
    if (!responds && local->timeout_ns < local->connect_timeout_ns)
        local->timeout_ns *= 2;
    now->store_bytes = measure_store();
}

enum status catch_up(const struct client_conf *local, const struct member_progress *goal, int64_t timeout_ns, struct error *ret_error)
{
    CLEANUP(manager_job_stop) struct manager_job job = {0};
    CLEANUP(display_end) struct display display = {.line.in_percent = true, .start_ns = clock_monotonic_ns()};
    struct member_progress now = {0};
    struct retry retry = retry_begin(NULL, POLL_NS, timeout_ns);
    struct client_conf conf = *local;

    conf.timeout_ns = POLL_NS;
    RETURN_IF_ERROR(manager_job_start(&job, "enable", MACHINE_SERVICE, ret_error));
    while (job.is_pending || now.applied_index < goal->applied_index) {
        struct member_progress before = now;
        retry_pause(NULL, retry.pause_ns);
        observe(&conf, &now);
        show(&display, estimate_percent(&now, goal));
        if (now.applied_index != before.applied_index || now.store_bytes != before.store_bytes)
            retry_note_progress(&retry);
        RETURN_IF_ERROR(manager_job_poll(&job, false, ret_error));
        if (now.member_id && now.member_id != goal->member_id)
            return error_set(ret_error, ST_OTHER_INCARNATION,
                             MACHINE_DATA_DIR " holds the data of member %" PRIx64 ", not of %" PRIx64
                                              "; stop raftd, move " MACHINE_DATA_DIR "/member away, and run the same command again",
                             now.member_id, goal->member_id);
        if (retry_elapsed_ns(&retry) > retry.limit_ns)
            return error_set(ret_error, ST_TIMEOUT,
                             "the member receives no data; check that the other members reach its port " HOST_PEER_PORT
                             ", and see %s. Then run the same command again, or give up with raftctl member remove %" PRIx64,
                             manager_get_raftd_log(), goal->member_id);
    }
    return ST_OK;
}
