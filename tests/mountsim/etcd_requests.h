/* SPDX-License-Identifier: Apache-2.0 */
/* What etcd sees of a request: it has none of raftd's own methods, and skips the fields from 1000 on. Pure. */
#ifndef TESTS_MOUNTSIM_ETCD_REQUESTS_H
#define TESTS_MOUNTSIM_ETCD_REQUESTS_H

#include "common/buf.h"

bool etcd_has_method(const char *path);
void etcd_request_of(const char *path, struct slice request, struct buf *out);

#endif
