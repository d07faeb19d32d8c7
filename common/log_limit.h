/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rate limiting for log messages that a remote party can trigger at will. Each distinct event is logged once per minute, and at most
 * LOG_LIMIT_EVENTS_MAX events are logged in that time. Initialize the struct with zeros.
 */
#ifndef COMMON_LOG_LIMIT_H
#define COMMON_LOG_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

#define LOG_LIMIT_EVENTS_MAX 64u

struct log_limit {
    struct {
        uint64_t key;
        int64_t expires_ns;
    } logged[LOG_LIMIT_EVENTS_MAX];
    unsigned untold; /* suppressed events; the caller logs the count as suppressed=N and resets it */
};

/* Returns whether to log the event now. An event is identified by its source, such as a hashed address, and its reason. */
bool log_limit_allows(struct log_limit *limit, uint64_t source, struct slice why, int64_t now_ns);

#endif
