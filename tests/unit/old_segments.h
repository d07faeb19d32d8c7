/* SPDX-License-Identifier: Apache-2.0 */
/* Unpacks recorded segments of formats 1 and 2 (mvcc_samples.h). It needs no cmocka, so a fuzzer can use it. */
#ifndef TESTS_UNIT_OLD_SEGMENTS_H
#define TESTS_UNIT_OLD_SEGMENTS_H

#include <limits.h>
#include <stdlib.h>

#include "common/subprocess.h"

/* Adds the files of a sample to a directory. The source tree is $srcdir, or else the working directory. tar reports any error. */
static inline bool old_segments_unpack(const char *name, const char *to)
{
    const char *srcdir = getenv("srcdir");
    char archive[PATH_MAX];
    const char *argv[] = {"tar", "--no-same-owner", "--strip-components=1", "-C", to, "-xzf", archive, name, NULL};
    struct subprocess tar = {.argv = argv, .limit_s = SUBPROCESS_BRIEF_S};
    struct error error;

    snprintf(archive, sizeof archive, "%s/tests/released/segments.tar.gz", srcdir ? srcdir : ".");
    return subprocess_run(&tar, NULL, &error) == ST_OK && tar.status == 0;
}

#endif
