/* SPDX-License-Identifier: Apache-2.0 */
/* git archive would be shorter, but it applies attributes such as export-ignore, and turns submodules into empty directories. */
#include "ctl/tree/git.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/file.h"
#include "common/limits.h"
#include "common/mem.h"

#define ARGUMENTS_MAX 12
#define READ_BYTES 65536u
#define COMPLAINT_BYTES_MAX 300
#define HEX_DIGITS "0123456789abcdef"
#define LFS_POINTER_BEGIN "version https://git-lfs.github.com/spec/v1\noid sha256:"
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

struct reader {
    struct tree *tree;
    const char *dir;
    struct buf cwd;    /* the deepest existing directory of dir, in which git runs */
    struct buf object; /* COMMIT:PATH */
    struct git_entry *files;
    size_t file_count, file_cap;
    struct error *error;
};

/* ---- running git ---- */

struct process {
    pid_t pid;
    FILE *output;
    int complaint_fd; /* its standard error */
};

/* In a hook, GIT_DIR would make git take the directory in which it runs for the top of the repository. The caller frees the list. */
static char **make_environment(void)
{
    size_t count = 0;
    char **list;

    while (environ[count])
        count++;
    list = mem_zero((count + 1) * sizeof *list);
    count = 0;
    for (char **v = environ; *v; v++)
        if (strncmp(*v, "GIT_DIR=", strlen("GIT_DIR=")) != 0 && strncmp(*v, "GIT_WORK_TREE=", strlen("GIT_WORK_TREE=")) != 0)
            list[count++] = *v;
    return list;
}

/* Returns 0 or an error number. `fds` become the standard input, output and error. */
static int spawn(struct reader *r, const char *const *words, const int fds[3], pid_t *ret_pid)
{
    const char *all[ARGUMENTS_MAX] = {"git", "-C", buf_text(&r->cwd)};
    char *argv[ARGUMENTS_MAX], **environment = make_environment();
    posix_spawn_file_actions_t actions;
    int error;

    for (size_t i = 0; words[i]; i++)
        all[3 + i] = words[i];
    memcpy(argv, all, sizeof argv);
    posix_spawn_file_actions_init(&actions);
    for (int fd = 0; fd < 3; fd++)
        posix_spawn_file_actions_adddup2(&actions, fds[fd], fd);
    error = posix_spawnp(ret_pid, "git", &actions, NULL, argv, environment);
    posix_spawn_file_actions_destroy(&actions);
    free(environment);
    return error;
}

/* The input and the complaints are files in memory, so that git never blocks on them. Call finish even after a failure. */
static enum status start(struct reader *r, const char *const *words, struct slice input, struct process *p)
{
    int input_fd = memfd_create("input", MFD_CLOEXEC), ends[2] = {-1, -1}, error;

    *p = (struct process){.complaint_fd = memfd_create("complaint", MFD_CLOEXEC)};
    if (input_fd >= 0 && p->complaint_fd >= 0 && file_write_all(input_fd, input.data, input.len) && lseek(input_fd, 0, SEEK_SET) == 0 &&
        pipe2(ends, O_CLOEXEC) == 0 && (p->output = fdopen(ends[0], "r")))
        error = spawn(r, words, (const int[]){input_fd, ends[1], p->complaint_fd}, &p->pid);
    else
        error = errno;
    close(input_fd);
    close(ends[1]);
    if (!p->output)
        close(ends[0]);
    if (error || !p->output)
        return error_set(r->error, ST_IO, "cannot run git, which --git needs: %s", strerror(error));
    return ST_OK;
}

/* Waits for git. Returns st, unless that is ST_OK and git has failed. */
static enum status finish(struct reader *r, struct process *p, enum status st)
{
    char complaint[COMPLAINT_BYTES_MAX] = "";
    int status = -1;

    if (p->output)
        fclose(p->output);
    while (p->pid && waitpid(p->pid, &status, 0) < 0 && errno == EINTR)
        ;
    if (st == ST_OK && status != 0) {
        (void)!pread(p->complaint_fd, complaint, sizeof complaint - 1, 0);
        st = error_set(r->error, ST_IO, "%s: git failed: %.*s", r->dir, (int)strcspn(complaint, "\n"), complaint);
    }
    close(p->complaint_fd);
    return st;
}

/* Replaces the contents of ret_output with what git prints, without the final newline. */
static enum status run(struct reader *r, const char *const *words, struct buf *ret_output)
{
    struct process p;
    enum status st = start(r, words, slice_of(NULL, 0), &p);

    buf_clear(ret_output);
    while (st == ST_OK && !feof(p.output) && !ferror(p.output))
        buf_commit(ret_output, fread(buf_reserve(ret_output, READ_BYTES), 1, READ_BYTES, p.output));
    if (st == ST_OK && ferror(p.output))
        st = error_set(r->error, ST_IO, "cannot read the output of git: %s", strerror(errno));
    ret_output->end -= buf_len(ret_output) && ret_output->data[ret_output->end - 1] == '\n';
    return finish(r, &p, st);
}

/* ---- finding the commit and the directory ---- */

/* Sets r->cwd, and returns the rest of r->dir. */
static struct slice split_existing(struct reader *r)
{
    size_t len = strlen(r->dir);
    struct stat s;

    for (;;) {
        buf_clear(&r->cwd);
        buf_printf(&r->cwd, "%.*s", len ? (int)len : 1, len ? r->dir : ".");
        if (!len || (stat(buf_text(&r->cwd), &s) == 0 && S_ISDIR(s.st_mode)))
            return slice_of_text(r->dir + len);
        for (len--; len && r->dir[len - 1] != '/';)
            len--;
    }
}

/* Appends the path of r->cwd in the repository. In a bare repository git reports none, even in a directory such as hooks/. */
static enum status append_prefix(struct reader *r, struct buf *out)
{
    struct buf text = {0};
    char real[PATH_MAX];
    enum status st = run(r, WORDS("rev-parse", "--is-inside-git-dir"), &text);
    bool is_in_git_dir = slice_is(buf_slice(&text), "true");

    if (st == ST_OK)
        st = run(r, WORDS("rev-parse", is_in_git_dir ? "--absolute-git-dir" : "--show-prefix"), &text);
    if (st == ST_OK && !is_in_git_dir)
        buf_append_slice(out, buf_slice(&text));
    else if (st == ST_OK && (!realpath(buf_text(&r->cwd), real) || !slice_has_prefix(slice_of_text(real), buf_slice(&text))))
        st = error_set(r->error, ST_IO, "%s: cannot find its place in the repository %s", r->dir, buf_text(&text));
    else if (st == ST_OK && real[buf_len(&text)])
        buf_printf(out, "%s/", real + buf_len(&text) + 1);
    buf_fini(&text);
    return st;
}

static enum status read_commit(struct reader *r, const char *ref, struct git_commit *c)
{
    struct buf name = {0};
    enum status st;

    buf_printf(&name, "%s^{commit}", ref);
    st = run(r, WORDS("rev-parse", "--verify", "--quiet", "--end-of-options", buf_text(&name)), &c->id);
    buf_fini(&name);
    if (st != ST_OK || strspn(buf_text(&c->id), HEX_DIGITS) != buf_len(&c->id)) /* ^REF yields ^ID */
        return error_set(r->error, ST_NOT_FOUND,
                         "--git %s: the repository of %s has no such commit; give a branch, tag or ID, or fetch it first", ref, r->dir);
    st = run(r, WORDS("rev-list", "-1", "--encoding=UTF-8", "--format=%s", buf_text(&c->id), "--"), &c->subject);
    if (st == ST_OK) { /* the first line is "commit ID" */
        struct slice rest = buf_slice(&c->subject);

        slice_cut_at(&rest, '\n');
        buf_consume(&c->subject, buf_len(&c->subject) - rest.len);
    }
    return st;
}

static enum status find_object(struct reader *r, const char *ref, struct git_commit *c)
{
    struct slice rest = split_existing(r);
    struct buf path = {0}, type = {0};
    enum status st = append_prefix(r, &path);

    while (rest.len) {
        struct slice name = slice_cut_at(&rest, '/');

        if (name.len && !slice_is(name, "."))
            buf_printf(&path, "%.*s/", (int)name.len, (const char *)name.data);
    }
    if (st == ST_OK)
        st = read_commit(r, ref, c);
    buf_printf(&r->object, "%s:%s", buf_text(&c->id), buf_text(&path));
    if (st == ST_OK && (run(r, WORDS("cat-file", "-t", buf_text(&r->object)), &type) != ST_OK || !slice_is(buf_slice(&type), "tree")))
        st =
            error_set(r->error, ST_NOT_FOUND, "--git %s: this commit has no directory %s; commit it, or correct DIR", ref, buf_text(&path));
    buf_fini(&path);
    buf_fini(&type);
    return st;
}

/* ---- reading the entries ---- */

/* A record is "MODE TYPE ID SIZE<tab>PATH". */
bool git_entry_parse(const char *record, struct git_entry *ret_entry)
{
    const char *tab = strchr(record, '\t');
    struct slice head = slice_of(record, tab ? (size_t)(tab - record) : 0), mode = slice_cut_at(&head, ' ');
    struct git_entry e = {.path = tab ? tab + 1 : ""};

    slice_cut_at(&head, ' ');
    e.id = slice_cut_at(&head, ' ');
    if (!e.id.len || !head.len || strspn((const char *)e.id.data, HEX_DIGITS) != e.id.len)
        return false;
    e.bytes = strtoul((const char *)head.data, NULL, 10);
    e.mode = slice_is(mode, "040000")   ? S_IFDIR | 0755
             : slice_is(mode, "120000") ? S_IFLNK | 0777
             : slice_is(mode, "100755") ? S_IFREG | 0755
             : slice_is(mode, "100644") ? S_IFREG | 0644
                                        : 0;
    if (!e.mode && !slice_is(mode, "160000"))
        return false;
    for (const char *name = e.path; name; name = strchr(name, '/') ? strchr(name, '/') + 1 : NULL)
        if (strcspn(name, "/") <= 2 && strcspn(name, "/") == strspn(name, "."))
            return false;
    *ret_entry = e;
    return true;
}

static enum status reject(struct reader *r, const char *path, const char *problem)
{
    return error_set(r->error, ST_BAD_ARGUMENT, "%s/%s: %s", r->dir, path, problem);
}

/* Adds the directories to the tree, and collects the files. A directory precedes its contents in the listing. */
static enum status take_listing(struct reader *r, struct buf *listing, const struct tree_filter *filter)
{
    const char *record = buf_text(listing), *end = record + buf_len(listing);
    struct slice excluded = {0};
    enum status st = tree_add(r->tree, r->dir, "", S_IFDIR | 0755, slice_of(NULL, 0), r->error);

    for (; st == ST_OK && record < end; record += strlen(record) + 1) {
        struct git_entry e;

        if (!git_entry_parse(record, &e))
            return error_set(r->error, ST_BAD_ARGUMENT, "%s: the commit has an invalid entry; run git fsck: %.200s", r->dir, record);
        if (excluded.len && slice_has_prefix(slice_of_text(e.path), excluded) && e.path[excluded.len] == '/')
            continue;
        if (filter->excludes_fn(filter->arg, e.path, !e.mode || S_ISDIR(e.mode))) {
            excluded = slice_of_text(e.path);
        } else if (!e.mode) {
            st = reject(r, e.path, "the commit lacks the files of this submodule; --exclude it, or publish a checkout without --git");
        } else if (S_ISDIR(e.mode)) {
            st = tree_add(r->tree, r->dir, e.path, e.mode, slice_of(NULL, 0), r->error);
        } else if (e.bytes > REQUEST_BYTES_CEILING) {
            st = reject(r, e.path, "the file exceeds the largest possible value (15 MiB); split it, or --exclude it");
        } else {
            r->files = mem_grow(r->files, &r->file_cap, r->file_count + 1, sizeof *r->files);
            r->files[r->file_count++] = e;
        }
    }
    return st;
}

/* git cat-file --batch prints "ID blob SIZE", a newline, the content and another newline. */
static enum status read_file(struct reader *r, FILE *output, const struct git_entry *e, struct buf *scratch)
{
    struct slice value;
    size_t head_len;
    uint8_t *received;

    buf_clear(scratch);
    buf_printf(scratch, "%.*s blob %zu\n", (int)e->id.len, (const char *)e->id.data, e->bytes);
    head_len = buf_len(scratch);
    received = buf_reserve(scratch, head_len + e->bytes + 1);
    if (fread(received, head_len + e->bytes + 1, 1, output) != 1 || memcmp(received, buf_slice(scratch).data, head_len) != 0)
        return error_set(r->error, ST_IO, "%s/%s: git cannot read this file of the commit; run git fsck", r->dir, e->path);
    value = slice_of(received + head_len, e->bytes);
    if (slice_has_prefix(value, slice_of_text(LFS_POINTER_BEGIN)))
        return reject(r, e->path, "the commit has only a Git LFS pointer to this file; --exclude it, or publish a checkout without --git");
    return tree_add(r->tree, r->dir, e->path, e->mode, value, r->error);
}

static enum status read_files(struct reader *r)
{
    struct buf text = {0};
    struct process p;
    enum status st;

    for (size_t i = 0; i < r->file_count; i++)
        buf_printf(&text, "%.*s\n", (int)r->files[i].id.len, (const char *)r->files[i].id.data);
    st = start(r, WORDS("cat-file", "--batch", "--buffer"), buf_slice(&text), &p);
    for (size_t i = 0; st == ST_OK && i < r->file_count; i++)
        st = read_file(r, p.output, &r->files[i], &text);
    buf_fini(&text);
    return finish(r, &p, st);
}

enum status tree_read_git(struct tree *t, const char *dir, const char *ref, const struct tree_filter *filter, struct git_commit *ret_commit,
                          struct error *ret_error)
{
    struct reader r = {.tree = t, .dir = dir, .error = ret_error};
    struct buf listing = {0};
    enum status st = find_object(&r, ref, ret_commit);

    if (st == ST_OK)
        st = run(&r, WORDS("ls-tree", "-r", "-t", "-l", "-z", "--full-tree", buf_text(&r.object)), &listing);
    if (st == ST_OK)
        st = take_listing(&r, &listing, filter);
    if (st == ST_OK)
        st = read_files(&r);
    tree_sort(t);
    free(r.files);
    buf_fini(&listing);
    buf_fini(&r.cwd);
    buf_fini(&r.object);
    return st;
}

void git_commit_fini(struct git_commit *c)
{
    buf_fini(&c->id);
    buf_fini(&c->subject);
}
