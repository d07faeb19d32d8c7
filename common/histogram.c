/* SPDX-License-Identifier: Apache-2.0 */
#include "common/histogram.h"

#define NS_PER_US 1000

const struct histogram_scale histogram_disk_scale = {
    14, {1000, 2000, 4000, 8000, 16000, 32000, 64000, 128000, 256000, 512000, 1024000, 2048000, 4096000, 8192000}};
const struct histogram_scale histogram_network_scale = {
    16, {100, 200, 400, 800, 1600, 3200, 6400, 12800, 25600, 51200, 102400, 204800, 409600, 819200, 1638400, 3276800}};
const struct histogram_scale histogram_request_scale = {
    11, {5000, 10000, 25000, 50000, 100000, 250000, 500000, 1000000, 2500000, 5000000, 10000000}};

struct histogram_scale histogram_doubling_scale(int64_t first_us, unsigned count)
{
    struct histogram_scale scale = {.count = count};

    for (unsigned i = 0; i < count; i++)
        scale.bounds_us[i] = first_us << i;
    return scale;
}

void histogram_observe(struct histogram *h, const struct histogram_scale *scale, int64_t duration_ns)
{
    unsigned i = 0;

    while (i < scale->count && duration_ns > scale->bounds_us[i] * NS_PER_US)
        i++;
    h->counts[i]++;
    h->sum_ns += (double)duration_ns;
}

void histogram_move(struct histogram *to, struct histogram *from)
{
    for (unsigned i = 0; i <= HISTOGRAM_BOUNDS_MAX; i++)
        to->counts[i] += from->counts[i];
    to->sum_ns += from->sum_ns;
    *from = (struct histogram){0};
}
