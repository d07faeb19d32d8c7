/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and formats sizes, durations and times. Pure, and independent of the locale. Each parser returns false for bad text or overflow. */
#ifndef COMMON_UNITS_H
#define COMMON_UNITS_H

#include <stdbool.h>
#include <stdint.h>

/* Parses a whole decimal number with an optional sign. */
bool units_parse_integer(const char *text, int64_t *ret_number);

/*
 * Parses a number of bytes: 1024, 8GB, 1.5 MiB, 512M. KB, MB, GB and TB are powers of 1000. K, Ki and KiB, and so on up to T, are powers
 * of 1024. Case is ignored. A fraction of a byte is dropped.
 */
bool units_parse_size(const char *text, int64_t *ret_bytes);

/* Parses Go's durations (300ms, 1h2m3.5s, 0), with the additional units d (24 hours) and w (7 days). */
bool units_parse_duration(const char *text, int64_t *ret_ns);

struct units_text {
    char text[32];
};
/* Formats a size for people: 512 B, 1.5 MiB. */
struct units_text units_format_size(uint64_t bytes);
/* Formats a duration with its two largest units: 45s, 2h5m, 30d. */
struct units_text units_format_seconds(int64_t seconds);
/* Formats seconds since 1970 as in RFC 3339: 2024-02-29T12:00:00Z. A year beyond an int gives "an invalid date". */
struct units_text units_format_utc(int64_t unix_s);

#endif
