/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Knows which revisions the mount has seen arrive within the last minute, to the second, however many there are. Revisions from before
 * the first contact with the store are never recent, nor are those from a gap of over a minute in that contact. Pure.
 */
#ifndef FSD_CLIENT_RECENT_REVISIONS_H
#define FSD_CLIENT_RECENT_REVISIONS_H

#include <stdbool.h>
#include <stdint.h>

#define RECENT_SECONDS 60

/* Zeroed at first, and when revision numbers change their meaning. Times are monotonic. */
struct recent_revisions {
    int64_t newest_rev, contact_ns; /* of the last note; 0: none */
    struct recent_second {
        int64_t after_rev; /* the revisions above this one arrived in this second or later */
        int64_t ns;        /* of the second's last arrival */
    } seconds[RECENT_SECONDS + 1];
};

/* Records that the store is at rev. is_watching: a watch has been established since the last note, so there is no gap. */
void recent_revisions_note(struct recent_revisions *r, int64_t rev, bool is_watching, int64_t now_ns);
bool recent_revisions_has(const struct recent_revisions *r, int64_t rev, int64_t now_ns);

#endif
