/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How a client of HTTP/2 behaves on its connection. Each frame is cheap, and protocols allow most of them at any time; what costs a server its
 * time is a client that sends nothing else. So whatever asks for nothing is counted against what a good client does, and the word for the one too
 * many goes into the GOAWAY that ends the connection.
 *
 * Frames that keep a connection going (windows, pings) are earned by what is sent and asked: however much a client reads, it may say so.
 * Errors and resets are allowed so many at once, and then so many a second. Keep-alive pings are judged as gRPC's own servers do. Numbers: limits.h.
 * Pure; times are loop_now_ns.
 */
#ifndef NET_HTTP_FLOOD_H
#define NET_HTTP_FLOOD_H

#include <stdbool.h>
#include <stdint.h>

enum flood_event {
    FLOOD_ERROR,    /* a frame that is none, or for which a stream had to be reset (CVE-2025-8671) */
    FLOOD_SLOW_REQUEST,     /* a request that did not arrive in time */
    FLOOD_EMPTY_DATA,    /* data without any (CVE-2019-9518) */
    FLOOD_SETTINGS, /* again (CVE-2019-9515) */
    FLOOD_RESET,    /* it takes a request back (CVE-2023-44487) */
    FLOOD_WINDOW_UPDATE,   /* it takes more */
    FLOOD_PING,     /* CVE-2019-9512 */
    FLOOD_PRIORITY, /* CVE-2019-9513 */
    FLOOD_IGNORED_FRAME,      /* a frame that HTTP/2 does not know, or one that answers nothing: allowed, and skipped */
    FLOOD_EVENT_COUNT,
};

struct flood_bucket {
    uint32_t used;
    int64_t since_ns; /* that much was used at: */
};

/* Zero for a new connection, but for ping_interval_ns. */
struct flood_guard {
    struct flood_bucket errors, resets, upkeep;
    int64_t ping_interval_ns; /* the least between keep-alive pings; 0: they are not judged */
    int64_t pinged_at_ns;
    uint32_t answers; /* parts of them that were sent, and no ping has measured */
    uint32_t strikes;
};

/* NULL: it may go on. Else why not. */
const char *flood_count(struct flood_guard *c, enum flood_event deed, int64_t now_ns);
/* The same of a ping, which is a deed, too. has_streams: something is under way that it may keep alive. */
const char *flood_count_ping(struct flood_guard *c, bool has_streams, int64_t now_ns);
/* A frame of a request, or of an answer, which earns a ping. One that is short because the client's window is earns nothing. */
void flood_credit(struct flood_guard *c, bool is_answer);

#endif
