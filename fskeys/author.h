/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the author of a revision, such as "user alice" or "uid 1000 for bob". Names are escaped to contain no spaces. Pure. */
#ifndef FSKEYS_AUTHOR_H
#define FSKEYS_AUTHOR_H

#include "common/buf.h"
#include "proto/kv.pb-c.h"

void author_append(struct buf *out, const Mvccpb__Author *a);

#endif
