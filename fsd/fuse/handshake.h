/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves the kernel's INIT request, and asks for parallel lookups and listings in a directory. Without them, a call that waits for the
 * store blocks every other name of its directory. libfuse 3.14 drops that flag, so raftfs sets it in the reply that libfuse has written.
 */
#ifndef FSD_FUSE_HANDSHAKE_H
#define FSD_FUSE_HANDSHAKE_H

#include "fsd/fs.h"

/* Call it right after mounting, before another thread uses the session. */
enum status handshake_serve(struct fuse_session *session, struct error *ret_error);

#endif
