/* SPDX-License-Identifier: Apache-2.0 */
/* Times as raftctl log prints them, and as users type them in place of a revision. Pure, but for the local time zone. */
#ifndef CTL_TREE_MOMENT_H
#define CTL_TREE_MOMENT_H

#include <stdint.h>

#include "common/units.h"

#define MOMENT_EXAMPLES "a time such as 14:30 or 2027-01-31T14:30:00, or an age such as 15m"

/* A time with seconds stands for that whole second, because log prints no fraction. Any other one has equal bounds. */
struct moment {
    int64_t first_ns, last_ns;
};

enum moment_syntax {
    MOMENT_VALID,
    MOMENT_INVALID,  /* digits alone are no time either */
    MOMENT_SKIPPED,  /* a local time that a change of the clocks has left out */
    MOMENT_REPEATED, /* a local time that has occurred twice; the result is the first one */
};

/* Parses an age, a date, a time of today, or both with an optional zone. */
enum moment_syntax moment_parse(const char *text, int64_t now_ns, struct moment *ret_moment);
/* Formats a commit time in the local zone. An unknown one, which is 0, gives "-". */
struct units_text moment_format(int64_t time_ns);

#endif
