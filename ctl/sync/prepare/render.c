/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/prepare/render.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "ctl/sync/state/kept_tree.h"

bool render_load(struct mirror *m, struct manifest *ret_source)
{
    struct scan s = {.removes_foreign = true};

    return kept_tree_load(m, MIRROR_SOURCE, &s, ret_source) && s.intact_count == ret_source->count;
}

enum status render_forget(struct mirror *m, struct error *ret_error)
{
    return mirror_discard(m, MIRROR_SOURCE, ret_error);
}

enum status render_fetch(struct build *b, bool is_check_only, struct error *ret_error)
{
    struct mirror *m = b->mirror;
    CLEANUP(manifest_fini) struct manifest old = {0};
    enum status st;

    manifest_init(&old);
    b->is_old_intact = render_load(m, &old);
    b->old = &old;
    b->old_fd = walk_open_dir(m->state_fd, MIRROR_SOURCE);
    b->rendered_fd = -1;
    b->is_source = true;
    b->kept = is_check_only ? NULL : MIRROR_SOURCE;
    st = build_run(b, ret_error);
    walk_close(b->old_fd);
    b->old = NULL;
    RETURN_IF_ERROR(st);
    if (b->is_changed)
        RETURN_IF_ERROR(mirror_replace(m, MIRROR_BUILD, is_check_only ? MIRROR_CANDIDATE : MIRROR_SOURCE, ret_error));
    if (!is_check_only && (b->is_changed || b->fetched_count || old.rev != b->plan->rev))
        return kept_tree_save(m, MIRROR_SOURCE, b->plan, ret_error);
    return ST_OK;
}

/* The output for one file may have any name. */
static enum status name_single_file(struct mirror *m, struct manifest *output, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = -1;

    if (output->count != 2 || S_ISDIR(output->entries[1].mode))
        return error_set(ret_error, ST_BAD_ARGUMENT, "PATH is one file, so the render command must write exactly one into $RAFTFS_OUTPUT");
    fd = walk_open_dir(m->state_fd, MIRROR_RENDERED);
    if (fd < 0 || renameat(fd, output->entries[1].path, fd, buf_text(&m->name)) < 0)
        return mirror_fail(m, "rename", MIRROR_RENDERED, ret_error);
    manifest_clear(output);
    return walk_list(m->state_fd, MIRROR_RENDERED, &m->yield, output) ? ST_OK : mirror_fail(m, "rename", MIRROR_RENDERED, ret_error);
}

/* No output is more likely a mistake in the command than a wish for an empty directory. */
static enum status list_output(struct mirror *m, struct manifest *output, struct error *ret_error)
{
    if (!walk_list(m->state_fd, MIRROR_RENDERED, &m->yield, output))
        return errno == EINVAL ? error_set(ret_error, ST_BAD_ARGUMENT, "the render command may create only files, directories and links")
                               : mirror_fail(m, "read", MIRROR_RENDERED, ret_error);
    if (output->count == 1)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the render command wrote no file; make it write into $RAFTFS_OUTPUT");
    return m->layout == LAYOUT_FILE ? name_single_file(m, output, ret_error) : ST_OK;
}

/* The files have their real names only while the command runs. */
static enum status run_revealed(const struct hook *render, struct mirror *m, const char *name, const struct hook_call *call,
                                struct error *ret_error)
{
    CLEANUP(manifest_fini) struct manifest list = {0};
    struct error ignored;
    enum status st;

    manifest_init(&list);
    kept_tree_load(m, name, &(struct scan){.skips_contents = true}, &list);
    st = kept_tree_reveal(m, name, &list, false) ? hook_run(render, m, call, ret_error)
                                                 : mirror_fail(m, "rename the files of", name, ret_error);
    if (kept_tree_hide(m, name, &list))
        (void)!kept_tree_save(m, name, &list, &ignored); /* or the next update reads the files */
    return st;
}

enum status render_run(const struct hook *render, struct mirror *m, const char *name, const struct manifest *source,
                       struct manifest *ret_output, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf dir = {0}, output = {0};
    struct hook_call call;

    RETURN_IF_ERROR(mirror_discard(m, MIRROR_RENDERED, ret_error));
    if (mkdirat(m->state_fd, MIRROR_RENDERED, S_IRWXU) < 0 ||
        fchmodat(m->state_fd, MIRROR_RENDERED, source->entries[0].mode & ALLPERMS, 0) < 0)
        return mirror_fail(m, "create", MIRROR_RENDERED, ret_error);
    buf_printf(&dir, "%s/%s", buf_text(&m->state_path), name);
    buf_printf(&output, "%s/" MIRROR_RENDERED, buf_text(&m->state_path));
    call = (struct hook_call){.dir = buf_text(&dir), .rev = source->rev, .runs_in_dir = true, .output = buf_text(&output)};
    RETURN_IF_ERROR(run_revealed(render, m, name, &call, ret_error));
    RETURN_IF_ERROR(list_output(m, ret_output, ret_error));
    ret_output->rev = source->rev;
    manifest_adopt_signature(ret_output, source);
    manifest_set_source(ret_output, source);
    return ST_OK;
}
