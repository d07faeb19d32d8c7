/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/metrics/process_metrics.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/file.h"
#include "raftd/api/api.h"
#include "raftd/sandbox/sandbox_paths.h"

void process_metrics_open(struct process_metrics *p)
{
    p->started_ns = clock_wall_ns();
    p->statm_fd = open(SANDBOX_PROC_STATM, O_RDONLY | O_CLOEXEC);
    p->fds_fd = open(SANDBOX_PROC_FDS, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

void process_metrics_close(struct process_metrics *p)
{
    if (p->statm_fd >= 0)
        close(p->statm_fd);
    if (p->fds_fd >= 0)
        close(p->fds_fd);
}

/* The first fields of proc_pid_statm(5). */
struct statm {
    uint64_t virtual_bytes, resident_bytes, file_bytes;
};

static bool read_statm(const struct process_metrics *p, struct statm *ret_statm)
{
    char text[128], *rest = text;
    ssize_t len = pread(p->statm_fd, text, sizeof text - 1, 0);
    uint64_t page_bytes = (uint64_t)sysconf(_SC_PAGESIZE);

    if (len <= 0)
        return false;
    text[len] = 0;
    ret_statm->virtual_bytes = strtoull(rest, &rest, 10) * page_bytes;
    ret_statm->resident_bytes = strtoull(rest, &rest, 10) * page_bytes;
    ret_statm->file_bytes = strtoull(rest, &rest, 10) * page_bytes;
    return true;
}

uint64_t process_metrics_anonymous_bytes(const struct process_metrics *p)
{
    struct statm s;

    return read_statm(p, &s) && s.resident_bytes > s.file_bytes ? s.resident_bytes - s.file_bytes : UINT64_MAX;
}

static void write_memory(const struct process_metrics *p, struct metrics *m)
{
    struct statm s;

    if (!read_statm(p, &s))
        return;
    metrics_gauge(m, "process_virtual_memory_bytes", (double)s.virtual_bytes, "Virtual memory.");
    metrics_gauge(m, "process_resident_memory_bytes", (double)s.resident_bytes, "Resident memory, including the pages of mapped segments.");
}

/* Returns the number of open descriptors, or 0 if it is unknown. */
static uint64_t count_fds(const struct process_metrics *p)
{
    struct stat st;
    uint64_t count = 0;
    DIR *dir;

    /* Linux 6.2 and later report the number as the directory's size, which saves listing one entry per connection. */
    if (fstat(p->fds_fd, &st) == 0 && st.st_size > 0)
        return (uint64_t)st.st_size;
    dir = opendir(SANDBOX_PROC_FDS);
    if (!dir)
        return 0;
    while (file_next(dir))
        count++;
    closedir(dir);
    return count;
}

static double seconds_of(struct timeval t)
{
    return (double)t.tv_sec + (double)t.tv_usec / 1e6;
}

static void write_versions(struct metrics *m)
{
    metrics_family(m, "etcd_server_version", METRIC_GAUGE, "1, with the version of the etcd API as a label.");
    metrics_label_text(m, "server_version", ETCD_API_VERSION);
    metrics_sample(m, 1);
    metrics_family(m, "raftd_build_info", METRIC_GAUGE, "1, with the version of raftd as a label.");
    metrics_label_text(m, "version", PACKAGE_VERSION);
    metrics_sample(m, 1);
}

void process_metrics_write(const struct process_metrics *p, struct metrics *m)
{
    uint64_t fds = count_fds(p);
    struct rusage usage;
    struct rlimit limit;

    write_versions(m);
    metrics_gauge(m, "process_start_time_seconds", (double)p->started_ns / NS_PER_S, "When raftd started, in Unix time.");
    if (getrusage(RUSAGE_SELF, &usage) == 0) {
        metrics_family(m, "process_cpu_seconds_total", METRIC_COUNTER, "User and system CPU time.");
        metrics_sample(m, seconds_of(usage.ru_utime) + seconds_of(usage.ru_stime));
    }
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        metrics_gauge(m, "process_max_fds", (double)limit.rlim_cur, "The limit on open file descriptors.");
        metrics_gauge(m, "os_fd_limit", (double)limit.rlim_cur, "The limit on open file descriptors.");
    }
    if (fds) {
        metrics_gauge(m, "process_open_fds", (double)fds, "Open file descriptors.");
        metrics_gauge(m, "os_fd_used", (double)fds, "Open file descriptors.");
    }
    if (getrlimit(RLIMIT_AS, &limit) == 0)
        metrics_gauge(m, "process_virtual_memory_max_bytes", (double)limit.rlim_cur, "The limit on virtual memory.");
    write_memory(p, m);
}
