/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Downloads all keys of a mount at one revision, in pages, for the offline cache (offline_cache.h). It repeats failed requests.
 *
 * If an earlier tree has enough content, each page lists digests (raftfs.Tree/Digests in proto/tree.proto), and a second request fetches
 * the values that this tree lacks. Its revisions are not trusted, because that would preserve a wrong cache.
 */
#ifndef FSD_OFFLINE_OFFLINE_DOWNLOAD_H
#define FSD_OFFLINE_OFFLINE_DOWNLOAD_H

#include "fsd/fs.h"
#include "fsd/offline/offline_tree.h"

struct offline_download {
    /* Set by the owner. */
    struct fs *fs;
    const struct directory_ranges *ranges;
    const struct offline_tree *earlier; /* may change at any time */
    void (*on_begin)(struct fs *fs);    /* before each request that chooses the revision, which includes all changes so far */
    void (*on_end)(struct fs *fs);      /* `tree` has all keys; the owner may take it */

    struct offline_tree tree; /* the owner applies later changes to it */
    int64_t rev;              /* of the download; 0 until the first response */

    /* Private. */
    unsigned range;
    struct buf from, next; /* the first keys of this page and of the next one; `next` is empty after the last page of a range */
    int64_t page_keys;
    bool uses_digests;
    struct grpc_request *call;
    struct loop_timer retry;
};

/* Starts a download, or starts it again. */
void offline_download_start(struct offline_download *d);
/* Cancels the download, if one is running, frees its tree and forgets its revision. */
void offline_download_stop(struct offline_download *d);

#endif
