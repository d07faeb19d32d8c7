/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes metrics in Prometheus's text format, version 0.0.4. There is no registry: each module keeps plain counters, and a scrape reads
 * them. Begin a family, then write all of its samples. Integers are exact up to 10^15.
 */
#ifndef COMMON_METRICS_H
#define COMMON_METRICS_H

#include "common/buf.h"
#include "common/histogram.h"

#define METRICS_CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"

enum metric_type { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM };

/* A zeroed writer is ready for use. */
struct metrics {
    struct buf text;   /* the result */
    const char *name;  /* of the current family */
    struct buf labels; /* of the next sample */
    size_t shared_len; /* the part of `labels` that every sample has */
};

void metrics_fini(struct metrics *m);

/* Begins a family. `name` must stay valid until the next one. `help` is one line without backslashes. */
void metrics_family(struct metrics *m, const char *name, enum metric_type type, const char *help);
/* Adds a label to the next sample. The value may be any text; invalid UTF-8 is replaced. */
void metrics_label(struct metrics *m, const char *name, struct slice value);
void metrics_label_text(struct metrics *m, const char *name, const char *value);
/* Adds a member ID as a label, in hexadecimal. */
void metrics_label_id(struct metrics *m, const char *name, uint64_t id);
/* Keeps the labels that were just added for all later samples. */
void metrics_share_labels(struct metrics *m);

void metrics_sample(struct metrics *m, double value);
/* Writes the buckets, the sum and the count, in seconds. */
void metrics_histogram(struct metrics *m, const struct histogram *h, const struct histogram_scale *scale);

/* Write a whole family of one sample. */
void metrics_counter(struct metrics *m, const char *name, uint64_t value, const char *help);
void metrics_gauge(struct metrics *m, const char *name, double value, const char *help);

#endif
