/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Flood protection for one HTTP/2 connection. The protocol allows most frames at any time, so a client could keep the server busy with
 * frames that carry no request. Each such event takes a token from a bucket. When a bucket is empty, the caller closes the connection
 * and puts the returned reason into the GOAWAY frame.
 *
 * There are three buckets: errors, stream resets and control frames. Each has a burst size and a refill rate (common/limits.h).
 * Request and response frames also refill the control bucket, so a client can always acknowledge the data that it reads. Keepalive
 * pings follow the enforcement policy of gRPC servers. Pure; times are from loop_now_ns.
 */
#ifndef NET_HTTP_FLOOD_H
#define NET_HTTP_FLOOD_H

#include <stdbool.h>
#include <stdint.h>

enum flood_event {
    FLOOD_ERROR,         /* an invalid frame, or one that made the server reset a stream (CVE-2025-8671) */
    FLOOD_SLOW_REQUEST,  /* a request that did not arrive in time */
    FLOOD_EMPTY_DATA,    /* a DATA frame without payload (CVE-2019-9518) */
    FLOOD_SETTINGS,      /* a repeated SETTINGS frame (CVE-2019-9515) */
    FLOOD_RESET,         /* the client canceled a request (CVE-2023-44487) */
    FLOOD_WINDOW_UPDATE, /* the client enlarged a flow control window */
    FLOOD_PING,          /* CVE-2019-9512 */
    FLOOD_PRIORITY,      /* CVE-2019-9513 */
    FLOOD_IGNORED_FRAME, /* a frame of unknown type, or an unsolicited acknowledgement */
    FLOOD_EVENT_COUNT,
};

struct flood_bucket {
    uint32_t used;
    int64_t since_ns; /* the time at which `used` was last refilled */
};

/* Initialize with zeros, then set ping_interval_ns. */
struct flood_guard {
    struct flood_bucket errors, resets, control;
    int64_t ping_interval_ns; /* minimum time between keepalive pings; 0: not enforced */
    int64_t pinged_at_ns;
    uint32_t ping_credits; /* response frames sent; each excuses one ping */
    uint32_t strikes;
};

/* Counts an event. Returns NULL, or the reason to close the connection. */
const char *flood_count(struct flood_guard *guard, enum flood_event event, int64_t now_ns);
/* Counts a ping and applies the keepalive policy; returns as flood_count does. has_streams: the connection has open streams. */
const char *flood_count_ping(struct flood_guard *guard, bool has_streams, int64_t now_ns);
/*
 * Adds control tokens for a request or response frame. A response frame also excuses one ping. Do not call it for a frame that is
 * short only because the client's window is small.
 */
void flood_credit(struct flood_guard *guard, bool is_response);

#endif
