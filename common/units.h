/* SPDX-License-Identifier: Apache-2.0 */
/* Parses sizes and durations as users write them. Pure, and independent of the locale. Each parser returns false for bad text or overflow. */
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

#endif
