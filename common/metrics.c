/* SPDX-License-Identifier: Apache-2.0 */
#include "common/metrics.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/escape.h"

#define REPLACEMENT_CHARACTER "\xef\xbf\xbd"

void metrics_fini(struct metrics *m)
{
    buf_fini(&m->text);
    buf_fini(&m->labels);
}

void metrics_family(struct metrics *m, const char *name, enum metric_type type, const char *help)
{
    static const char *const types[] = {[METRIC_COUNTER] = "counter", [METRIC_GAUGE] = "gauge", [METRIC_HISTOGRAM] = "histogram"};

    m->name = name;
    buf_printf(&m->text, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, types[type]);
}

void metrics_label(struct metrics *m, const char *name, struct slice value)
{
    buf_printf(&m->labels, "%s%s=\"", buf_len(&m->labels) ? "," : "", name);
    for (size_t at = 0, len; at < value.len; at += len) {
        enum char_class class = escape_classify(slice_of(value.data + at, value.len - at), &len);
        uint8_t first = value.data[at];
        if (first == '\n' || first == '"' || first == '\\')
            buf_printf(&m->labels, "\\%c", first == '\n' ? 'n' : first);
        else if (class == CHAR_PRINTABLE)
            buf_append(&m->labels, value.data + at, len);
        else
            buf_append_text(&m->labels, REPLACEMENT_CHARACTER);
    }
    buf_append_byte(&m->labels, '"');
}

void metrics_label_text(struct metrics *m, const char *name, const char *value)
{
    metrics_label(m, name, slice_of_text(value));
}

void metrics_label_id(struct metrics *m, const char *name, uint64_t id)
{
    char text[sizeof "ffffffffffffffff"];

    snprintf(text, sizeof text, "%" PRIx64, id);
    metrics_label_text(m, name, text);
}

void metrics_share_labels(struct metrics *m)
{
    m->shared_len = buf_len(&m->labels);
}

static void truncate_labels(struct metrics *m, size_t len)
{
    m->labels.end = m->labels.start + len;
}

static void write_line(struct metrics *m, const char *suffix, double value)
{
    if (buf_len(&m->labels))
        buf_printf(&m->text, "%s%s{%s} %.15g\n", m->name, suffix, buf_text(&m->labels), value);
    else
        buf_printf(&m->text, "%s%s %.15g\n", m->name, suffix, value);
}

void metrics_sample(struct metrics *m, double value)
{
    write_line(m, "", value);
    truncate_labels(m, m->shared_len);
}

void metrics_histogram(struct metrics *m, const struct histogram *h, const struct histogram_scale *scale)
{
    size_t labels_len = buf_len(&m->labels);
    uint64_t count = 0;

    for (unsigned i = 0; i <= scale->count; i++) {
        char bound[32] = "+Inf";
        if (i < scale->count)
            snprintf(bound, sizeof bound, "%.7g", (double)scale->bounds_us[i] / 1e6);
        count += h->counts[i];
        metrics_label_text(m, "le", bound);
        write_line(m, "_bucket", (double)count);
        truncate_labels(m, labels_len);
    }
    write_line(m, "_sum", h->sum_ns / 1e9);
    write_line(m, "_count", (double)count);
    truncate_labels(m, m->shared_len);
}

void metrics_counter(struct metrics *m, const char *name, uint64_t value, const char *help)
{
    metrics_family(m, name, METRIC_COUNTER, help);
    metrics_sample(m, (double)value);
}

void metrics_gauge(struct metrics *m, const char *name, double value, const char *help)
{
    metrics_family(m, name, METRIC_GAUGE, help);
    metrics_sample(m, value);
}
