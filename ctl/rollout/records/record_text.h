/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the records of a directory (records.h) for people, and as JSON. */
#ifndef CTL_ROLLOUT_RECORDS_RECORD_TEXT_H
#define CTL_ROLLOUT_RECORDS_RECORD_TEXT_H

#include "ctl/rollout/records/records.h"

/* Appends, for example: revision 42 (3f2a9c1d07be Add workers) by ci@runner */
void record_describe(const struct record *r, struct buf *out);
/* Appends a line about the last rollout if that is running, or has failed and is the newest record. */
void records_describe_rollout(struct records *rs, struct buf *out);
/*
 * Prints all records on standard output, the newest first. The live publication gets the revision shown_live_rev. `edits` is printable, and
 * names its edits, if any.
 */
void records_print(const struct records *rs, int64_t shown_live_rev, struct slice edits, bool is_json);

#endif
