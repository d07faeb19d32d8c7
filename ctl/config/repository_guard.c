/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/repository_guard.h"

#include "common/cleanup.h"
#include "ctl/rollout/records/record_store.h"

/* Returns the start of the key up to its first name .git below the prefix, with the slash of a directory. Empty: it has no such name. */
static struct slice find_repository(struct slice prefix, struct slice key)
{
    for (struct slice rest = slice_behind(key, prefix.len); rest.len;)
        if (slice_is(slice_cut_at(&rest, '/'), GIT_NAME))
            return slice_of(key.data, key.len - rest.len);
    return slice_of(NULL, 0);
}

static bool has_created_several(const struct listing *l, int64_t rev)
{
    size_t count = 0;

    for (size_t i = l->first_file; count < 2 && i < l->keys.count; i++)
        count += l->keys.list[i]->create_revision == rev;
    return count == 2;
}

/*
 * The records lack old publications, and those of other directories. On raftd, the caller has ruled out a mount, so a revision that has
 * created several files then counts as one. On etcd, that can be the move of a directory.
 */
static bool is_publication(const struct records *rs, const struct listing *current, int64_t rev)
{
    for (const struct record *r = rs->list; r && r < rs->list + rs->count; r++) {
        if (r->rev == rev)
            return r->action == ACTION_PUBLISH;
        if (r->undone_rev == rev)
            return false;
    }
    return current->keys.is_raftd && has_created_several(current, rev);
}

/* A mount names the local user for whom it writes. */
static bool is_written_by_mount(const Mvccpb__KeyValue *kv)
{
    return kv->author && kv->author->acts_for.len;
}

/* It is not enough that the live publication has the repository: its source can have been a copy from the mount. */
static enum status check_repository(struct client *c, const struct records *rs, const struct listing *current, struct slice repository,
                                    struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};
    CLEANUP(buf_fini) struct buf path = {0};
    int64_t first_rev = INT64_MAX;
    bool is_used_in_mount = false;

    key_set_init(&k);
    k.rev = current->keys.rev;
    k.is_keys_only = k.has_authors = true;
    if (slice_ends_with_slash(repository))
        RETURN_IF_ERROR(listing_read_prefix(&k, c, repository, ret_error));
    else
        RETURN_IF_ERROR(key_set_read(&k, c, repository, NO_END, ret_error));
    for (size_t i = 0; i < k.count; i++) {
        is_used_in_mount |= is_written_by_mount(k.list[i]);
        if (k.list[i]->create_revision < first_rev)
            first_rev = k.list[i]->create_revision;
    }
    if (!is_used_in_mount && is_publication(rs, current, first_rev))
        return ST_OK;
    key_to_path(repository, &path);
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "publishing leaves .git out, and would delete %s, which may be the only copy of a repository, so nothing was "
                     "published; keep it with a source that has a copy and --exclude '!.git', or delete it with --exclude .git",
                     buf_text(&path));
}

enum status repository_guard_check(const struct source *s, struct client *c, const struct listing *current, const struct tree *tree,
                                   const struct summary *changes, struct error *ret_error)
{
    CLEANUP(records_fini) struct records rs = {0};
    struct key_filter filter = {0};
    struct slice last = {0};

    for (const struct summary_line *line = changes->list; line && line < changes->list + changes->count; line++) {
        struct slice repository = line->new_mode ? slice_of(NULL, 0) : find_repository(tree->prefix, line->key);

        if (!repository.len || slice_equal(repository, last))
            continue;
        last = repository;
        if (tree_has_key(tree, repository) || source_excludes_key(s, &filter, tree->prefix, repository))
            continue;
        if (!rs.prefix.len)
            RETURN_IF_ERROR(records_read(&rs, c, tree->prefix, 0, ret_error));
        RETURN_IF_ERROR(check_repository(c, &rs, current, repository, ret_error));
    }
    return ST_OK;
}
