/* SPDX-License-Identifier: Apache-2.0 */
/* A histogram of durations with fixed buckets. It allocates nothing and takes no lock; its owner decides which thread may use it. */
#ifndef COMMON_HISTOGRAM_H
#define COMMON_HISTOGRAM_H

#include <stdint.h>

#define HISTOGRAM_BOUNDS_MAX 24u

/* The inclusive upper bounds of the buckets, ascending. One more bucket takes all longer durations. */
struct histogram_scale {
    unsigned count;
    int64_t bounds_us[HISTOGRAM_BOUNDS_MAX];
};

/* etcd's buckets, so that queries can combine members of both kinds. */
extern const struct histogram_scale histogram_disk_scale, histogram_network_scale, histogram_request_scale;

/* Returns a scale of `count` bounds, each of which is twice the previous one. */
struct histogram_scale histogram_doubling_scale(int64_t first_us, unsigned count);

/* A zeroed histogram is empty. Always use it with the same scale. */
struct histogram {
    uint64_t counts[HISTOGRAM_BOUNDS_MAX + 1]; /* not cumulative */
    double sum_ns;                             /* many concurrent, long calls would overflow an integer */
};

void histogram_observe(struct histogram *h, const struct histogram_scale *scale, int64_t duration_ns);
/* Adds the observations of `from` to `to`, and empties `from`. */
void histogram_move(struct histogram *to, struct histogram *from);

#endif
