/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files that other syncs have in DIR, from the manifests in their state directories. */
#include <fcntl.h>

#include "common/cleanup.h"
#include "ctl/sync/state/mirror_internal.h"
#include "ctl/tree/path.h"

struct claim_search {
    struct mirror *mirror;
    const struct manifest *plan;
    struct buf begin;  /* of the names of the state directories that list DIR */
    bool is_in_dir;    /* the search is in DIR, where the syncs of single files have theirs too */
    const char *place; /* the directory that is being searched */
    struct buf *path, *prefix, *manifest;
};

/* Returns whether `name` is the one that a sync of a single file in DIR has below --state-dir. */
static bool is_apart_state_of_file(struct mirror *m, const char *name)
{
    const char *dir = mirror_dir(m);
    size_t len = strlen(name), suffix_len = strlen(".12345678" STATE_SUFFIX);
    CLEANUP(buf_fini) struct buf file = {0}, expected = {0};

    buf_printf(&file, "%s/%.*s", dir[1] ? dir : "", (int)(len > suffix_len ? len - suffix_len : 0), name);
    mirror_append_state_name(buf_text(&file), true, &expected);
    return strcmp(buf_text(&expected), name) == 0;
}

static bool search_claim(void *arg, int dir_fd, const char *name)
{
    struct claim_search *c = arg;
    bool lists_dir = slice_has_prefix(slice_of_text(name), buf_slice(&c->begin));
    bool lists_file = c->is_in_dir ? mirror_is_state_name(name) : is_apart_state_of_file(c->mirror, name);
    CLEANUP(manifest_fini) struct manifest other = {0};
    CLEANUP(close_cleanup) int fd = -1;

    if (!(lists_dir || lists_file) || mirror_is_own_state(c->mirror, dir_fd, name))
        return true;
    manifest_init(&other);
    fd = walk_open_dir(dir_fd, name);
    if (fd < 0 || !mirror_read_manifest(fd, MIRROR_MANIFEST, &other) || !(other.layout == LAYOUT_FILE ? lists_file : lists_dir))
        return true;
    for (size_t i = 1; i < other.count && !buf_len(c->path); i++) {
        const struct manifest_entry *theirs = &other.entries[i], *ours = manifest_find(c->plan, theirs->path);
        if (ours && !(S_ISDIR(ours->mode) && S_ISDIR(theirs->mode)) && !manifest_find(&c->mirror->current, ours->path)) {
            buf_append_text(c->path, ours->path);
            buf_append_slice(c->prefix, prefix_without_slash(other.prefix));
            buf_printf(c->manifest, "%s/%s/" MIRROR_MANIFEST, c->place, name);
        }
    }
    return true;
}

bool mirror_find_claim(struct mirror *m, const struct manifest *plan, struct buf *ret_path, struct buf *ret_prefix,
                       struct buf *ret_manifest)
{
    CLEANUP(buf_fini) struct buf parent = {0};
    struct claim_search c = {
        .mirror = m, .plan = plan, .is_in_dir = true, .path = ret_path, .prefix = ret_prefix, .manifest = ret_manifest};
    CLEANUP(close_cleanup) int fd = walk_open_dir(AT_FDCWD, mirror_dir(m));

    buf_append_text(&c.begin, STATE_SUFFIX "-");
    c.place = mirror_dir(m);
    walk_each(fd, ".", search_claim, &c);
    buf_clear(&c.begin);
    mirror_append_state_name(mirror_dir(m), false, &c.begin);
    c.is_in_dir = false;
    buf_append(&parent, c.place, (size_t)(strrchr(c.place, '/') - c.place));
    c.place = buf_text(&parent);
    walk_each(fd, "..", search_claim, &c);
    buf_clear(&c.begin);
    mirror_append_state_name(mirror_dir(m), true, &c.begin);
    c.place = buf_text(&m->state_parent);
    walk_each(AT_FDCWD, c.place, search_claim, &c);
    buf_fini(&c.begin);
    return buf_len(ret_path) > 0;
}
