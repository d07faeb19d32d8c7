/* SPDX-License-Identifier: Apache-2.0 */
/* The contents that the simulator writes. Each starts with its own number, so none is a prefix of another. */
#ifndef TESTS_MOUNTSIM_CONTENTS_H
#define TESTS_MOUNTSIM_CONTENTS_H

#include <sys/types.h>

#include "common/buf.h"
#include "tests/mountsim/world.h"

#define LONG_CONTENT_BYTES 4200u /* the event of a value above 4096 bytes has only its size */

/* Appends a new content, and returns its number. */
static inline unsigned content_append_new(struct buf *out, bool may_be_long)
{
    size_t end = buf_len(out) + 8 + draw(200) + (may_be_long && draw_chance(15) ? LONG_CONTENT_BYTES : 0);

    buf_printf(out, "<%u>", ++world.last_content);
    while (buf_len(out) < end)
        buf_append_byte(out, '.');
    return world.last_content;
}

static inline mode_t draw_mode(void)
{
    return draw_chance(50) ? 0644 : 0600;
}

#endif
