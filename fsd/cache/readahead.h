/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading ahead: who reads the files of a directory that was listed, in whatever order, is not to ask for each of them. So a question about one
 * also asks for the values of some that stand behind it. The first question asks for one file, the next for two, then for four: who wants
 * one file gets one.
 */
#ifndef FSD_CACHE_READAHEAD_H
#define FSD_CACHE_READAHEAD_H

#include "fsd/client/op.h"

#define READAHEAD_FILES_MAX 64u                /* files in a question */
#define READAHEAD_FILE_BYTES (16u << 10) /* larger files are not read ahead, if their size is known */
#define READAHEAD_RESPONSE_BYTES (512u << 10)     /* of an answer; beyond, the next question asks for fewer */

/* op->request reads the file with this key, in a transaction: adds ranges to it, as the last ones. */
void readahead_request(struct op *op, struct slice key);
/* first: how many ranges are before them. op->rev is the answer's. What the kernel does not know yet is held for a while, for its look-ups. */
void readahead_apply(struct op *op, struct slice key, const Etcdserverpb__TxnResponse *r, size_t first);
void readahead_release(struct fs *fs);

#endif
