/* SPDX-License-Identifier: Apache-2.0 */
/* The revision that the kernel's size and pages of an inode show while it has readers with -o inotify (fsd/tree/watched_file.h). */
#ifndef FSD_INODE_PAGE_PIN_H
#define FSD_INODE_PAGE_PIN_H

#include <stdlib.h>
#include <sys/stat.h>

#include "fskeys/blob.h"

struct page_pin {
    struct blob *value; /* counted */
    int64_t rev;
    struct stat attr;     /* at that revision */
    int64_t looked_up_ns; /* when the inode was last looked up; 0: not since it was pinned */
    bool has_moved;       /* it has shown an earlier revision too */
};

static inline void page_pin_move(struct page_pin *pin, struct blob *value, int64_t rev)
{
    pin->has_moved = pin->value != NULL;
    blob_ref(value);
    blob_unref(pin->value);
    pin->value = value;
    pin->rev = rev;
}

/* Frees *pin, which may be NULL, and sets it to NULL. */
static inline void page_pin_drop(struct page_pin **pin)
{
    if (*pin)
        blob_unref((*pin)->value);
    free(*pin);
    *pin = NULL;
}

#endif
