/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Moves the unchanged parts of previous/ into build/, so that an exchange writes only what the last two versions have changed. The entries
 * are on disk already, and have one hard link each. DIR is not touched.
 *
 *     reuse_plan(m, plan);     create the other entries in build/     reuse_move(m, plan, build_fd);
 *
 * A directory moves only if everything below it is unchanged. So a program that still has it open never finds an unchecked file there.
 */
#ifndef CTL_SYNC_REUSE_H
#define CTL_SYNC_REUSE_H

#include "ctl/sync/mirror.h"

/* Keeps the manifest of the version that is becoming previous/. A missing or outdated one only costs copies. */
void reuse_remember(struct mirror *m);
/*
 * The caller has set is_reused for the entries that DIR has unchanged. This clears it unless previous/ has the same, untouched. The entries
 * that keep it get their digests and identities.
 */
void reuse_plan(struct mirror *m, struct manifest *plan);
/* Call it last: the owner of a moved directory may have it open, and could redirect later writes in build/. */
bool reuse_move(struct mirror *m, struct manifest *plan, int build_fd);

#endif
