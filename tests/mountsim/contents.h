/* SPDX-License-Identifier: Apache-2.0 */
/* The contents that the simulator writes. Each starts with its own number, so none is a prefix of another. */
#ifndef TESTS_MOUNTSIM_CONTENTS_H
#define TESTS_MOUNTSIM_CONTENTS_H

#include <sys/types.h>

#include "common/buf.h"
#include "tests/mountsim/history.h"
#include "tests/mountsim/world.h"

#define LONG_CONTENT_BYTES 4200u /* the event of a value above 4096 bytes has only its size */
#define SAME_SIZE_PERCENT 15
#define CONTENT_BYTES_MIN 8u

/* Appends a new content of that size, and returns its number. */
static inline unsigned content_append_sized(struct buf *out, size_t size)
{
    size_t end = buf_len(out) + size;

    buf_printf(out, "<%u>", ++world.last_content);
    while (buf_len(out) < end)
        buf_append_byte(out, '.');
    return world.last_content;
}

static inline unsigned content_append_record(struct buf *out)
{
    return content_append_sized(out, CONTENT_BYTES_MIN + draw(200));
}

/* Appends a new content for the path. Some keep its size, as the change of one digit does. */
static inline void content_append_for(struct buf *out, enum path p)
{
    size_t size = history_newest(p).size;

    if (size < CONTENT_BYTES_MIN || !draw_chance(SAME_SIZE_PERCENT))
        size = CONTENT_BYTES_MIN + draw(200) + (draw_chance(15) ? LONG_CONTENT_BYTES : 0);
    content_append_sized(out, size);
}

static inline mode_t draw_mode(void)
{
    return draw_chance(50) ? 0644 : 0600;
}

#endif
