/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A gRPC proxy between the mount and the store, which delays and loses messages but changes no response. Each call and each watch of a
 * stream is delayed by itself. A progress notification follows all earlier events of its stream, as with raftd and etcd 3.5.8.
 *
 * With plan.is_etcd, it removes raftd's extensions from the requests, so that the store answers as etcd would.
 */
#ifndef TESTS_MOUNTSIM_LINK_H
#define TESTS_MOUNTSIM_LINK_H

#include <stdbool.h>
#include <stdint.h>

#include "common/clock.h"

#define RECONNECT_NS (2 * NS_PER_S) /* the mount notices within this time that the link is back */

enum link_state {
    LINK_UP,
    LINK_SILENT,  /* connections stay, but no message passes */
    LINK_REFUSED, /* connections are closed and refused */
};

void link_start(void);
/* Returns the mount's end of a new connection, or -1 if it is refused. */
int link_connect(void);
/* Returns whether the store was restored after the mount's newest connection. */
bool link_predates_restore(void);
void link_set_state(enum link_state state);
enum link_state link_get_state(void);
/* Returns whether the link has been down, has delayed a message for long, or has led to a lagging replica since that time. */
bool link_has_failed_since(int64_t ns);
/* Returns for how long since that time a message has been late. */
int64_t link_delay_since_ns(int64_t ns);
/* Returns whether the store may have events that the mount has not got. */
bool link_has_undelivered_events(void);
/* Returns whether the link has been down all the time since then. */
bool link_is_down_since(int64_t ns);
/* Closes the connections. The next ones may lead to another member. A request that is on its way may still reach the old one. */
void link_cut(void);
/* Enters that state, with a cut unless it is LINK_SILENT, once so many more responses and events have passed. */
void link_break_after(unsigned responses, enum link_state state);
/* Ends all faults, and delays nothing from now on if `is_prompt`. */
void link_heal(bool is_prompt);
/* Passes the messages that are due. Returns when the next one will be. */
int64_t link_run(void);
/* Returns whether a message is on its way, or the store has yet to answer a call. */
bool link_is_busy(void);

#endif
