/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the known name that a user probably meant, for "did you mean" in error messages. Pure. Case is ignored, and '_' equals '-'.
 *
 *     struct suggestion s = {.typed = slice_of_text(word)};
 *     for (each known name)
 *         suggestion_consider(&s, name);
 *     if (s.name) ...
 */
#ifndef COMMON_SUGGEST_H
#define COMMON_SUGGEST_H

#include <stdbool.h>

#include "common/slice.h"

struct suggestion {
    struct slice typed;
    const char *name;  /* the closest name so far; NULL if none is close */
    unsigned distance; /* of that name, in edits */
};

/*
 * Makes `known` the suggestion, and returns true, if it is close and closer than all earlier names. A name is close if it differs by a typo
 * (one edit; two from 6 typed characters on, three from 12), or if one of its words starts with the typed text. Nothing is close to fewer
 * than 3 characters.
 */
bool suggestion_consider(struct suggestion *s, const char *known);

#endif
