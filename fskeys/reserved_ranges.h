/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tells the reserved keys of a directory from others in the same key range (doc/formats/reserved-keys.md). Pure.
 *
 * A reserved key has a NUL after its directory, and a name can start with a NUL too. So a prefix alone does not always select the keys of
 * one directory. Clients must exclude the others themselves, because the server may be etcd.
 */
#ifndef FSKEYS_RESERVED_RANGES_H
#define FSKEYS_RESERVED_RANGES_H

#include <stdbool.h>

#include "common/buf.h"

/*
 * Returns whether `key` is the pending key of the directory `prefix`, of one below it, or of one above it. pending_range_of_one also
 * covers the subdirectories whose names start with a NUL, and no range can exclude them.
 */
bool pending_key_concerns(struct slice key, struct slice prefix);

#endif
