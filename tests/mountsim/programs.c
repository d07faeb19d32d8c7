/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/programs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "tests/mountsim/appends.h"
#include "tests/mountsim/contents.h"
#include "tests/mountsim/errors.h"
#include "tests/mountsim/exceptions.h"
#include "tests/mountsim/faults.h"
#include "tests/mountsim/link.h"
#include "tests/mountsim/others.h"
#include "tests/mountsim/rules.h"
#include "tests/mountsim/syscalls.h"

#define STRANGER_UID 54321
#define LOCK_WAIT_NS (2 * NS_PER_S) /* as with flock -w */
#define PAUSE_NS_MAX (200 * NS_PER_MS)
#define READS_MAX 12u
#define POLLS_MAX 100u

struct shell {
    struct caller self, child;
    int64_t held_rev, left_rev;
    bool holds_claim;
    const struct writing *lock; /* the flock or fcntl lock that it holds, or NULL */
    struct open_file held;      /* stays open across commands */
    enum path held_path;
    int64_t held_ns;         /* of its open */
    uint32_t used_paths;     /* by the shell's own process since then */
    struct buf held_content; /* what that descriptor has shown */
};

static unsigned claim_users;

static const char *text_of(int error)
{
    return error ? strerrorname_np(error) : "done";
}

static enum path draw_file(void)
{
    return (enum path)draw(ORDINARY_FILES);
}

/* Returns the caller of the next command, which is a new process or, like a builtin, the shell. */
static const struct caller *spawn(struct shell *sh, uid_t uid)
{
    if (uid == sh->self.uid && draw_chance(50))
        return &sh->self;
    sh->child.pid++;
    sh->child.uid = uid;
    return &sh->child;
}

/* ---- reading ---- */

static void close_unwritten(const struct caller *c, struct open_file *f, enum path p)
{
    struct moment begun = journal_now();
    int error = sys_close(c, f);

    if (error)
        errors_judge("close", p, begun, error);
}

static int ask_stat(const struct caller *c, struct reading *r, struct facts *ret_answer)
{
    enum path p = r->path;
    struct fuse_attr attr = {0};
    int error = sys_stat(c, path_rows[p].path, &attr);

    r->mtime_ns = attr.mtime * NS_PER_S + attr.mtimensec;
    ret_answer->mode = attr.mode & 0777;
    ret_answer->size = path_rows[p].is_dir ? 0 : (uint32_t)attr.size;
    return error;
}

static int read_through(const struct caller *c, const struct open_file *f, struct facts *ret_answer)
{
    CLEANUP(buf_fini) struct buf content = {0};
    int error = sys_read_all(c, f, &content);

    *ret_answer = facts_of_content(buf_slice(&content));
    return error;
}

static int ask_content(const struct caller *c, struct reading *r, struct facts *ret_answer)
{
    enum path p = r->path;
    struct open_file f;
    int error = sys_open(c, path_rows[p].path, O_RDONLY, 0, &f);

    if (error)
        return error;
    r->opened_rev = history_revision();
    r->is_direct = f.open_flags & FOPEN_DIRECT_IO;
    error = read_through(c, &f, ret_answer);
    close_unwritten(c, &f, p);
    return error;
}

static int ask_names(const struct caller *c, struct reading *r, struct facts *ret_answer)
{
    enum path p = r->path;
    CLEANUP(buf_fini) struct buf names = {0};
    int error = sys_list(c, path_rows[p].path, &names);

    for (size_t at = 0; at < buf_len(&names); at += strlen((const char *)names.data + at) + 1) {
        enum path child = 0;

        while (child < PATH_TOP && (path_rows[child].parent != p || strcmp(path_rows[child].name, (const char *)names.data + at) != 0))
            child++;
        if (child == PATH_TOP || ret_answer->children >> child & 1)
            world_alarm("never true: the listing of /%s has a surplus name %s", path_rows[p].path, (const char *)names.data + at);
        ret_answer->children |= 1u << child;
    }
    return error;
}

static struct reading begin_reading(const struct shell *sh, enum question question, enum path p)
{
    struct reading r = {.question = question, .path = p, .holds_claim = sh->holds_claim, .held_rev = sh->held_rev};

    r.left_rev = sh->left_rev;
    rules_begin_reading(&r);
    return r;
}

static void ask(struct shell *sh, enum question question, enum path p, bool is_stranger)
{
    static int (*const ask_fns[])(const struct caller *, struct reading *, struct facts *) = {ask_stat, ask_content, ask_names};
    static const char *const names[] = {"stat", "cat", "ls"};
    const struct caller *c = spawn(sh, is_stranger ? STRANGER_UID : sh->self.uid);
    struct reading r = begin_reading(sh, question, p);
    struct facts answer = {0};
    int error;

    r.is_by_stranger = is_stranger;
    if (c == &sh->self)
        sh->used_paths |= path_bit(p);
    error = ask_fns[question](c, &r, &answer);
    TRACE("%d %s /%s%s: %s, mode %o, size %u, names %x, time %d", c->pid, names[question], path_rows[p].path,
          is_stranger ? " as a stranger" : "", text_of(error), answer.mode, answer.size, answer.children,
          (int)(r.mtime_ns / NS_PER_MICROSECOND % 100000000));
    rules_judge(&r, error, answer);
}

static enum question content_question(enum path p)
{
    if (p == PATH_TOKEN)
        return QUESTION_STAT; /* the model follows no link */
    return path_rows[p].is_dir ? QUESTION_LIST : QUESTION_READ;
}

/* Replaces `content` by the revision from which the bytes after `offset` have come, if the descriptor has moved on to one. */
static void read_continued_revision(struct shell *sh, size_t offset, struct buf *content)
{
    CLEANUP(buf_fini) struct buf whole = {0};
    struct slice added = slice_of(buf_slice(content).data + offset, buf_len(content) - offset);

    if (sys_read_all(&sh->self, &sh->held, &whole) || buf_len(&whole) < buf_len(content))
        return;
    if (!slice_equal(slice_of(buf_slice(&whole).data + offset, added.len), added))
        return;
    buf_fini(content);
    *content = TAKE(whole);
}

/* A daemon reads its descriptor again from the start, as nginx does, or from its last end, as tail -f does. */
static void read_held_again(struct shell *sh)
{
    CLEANUP(buf_fini) struct buf content = {0};
    struct reading r;
    size_t offset;
    int error;

    if (!sh->held.inode)
        return;
    r = begin_reading(sh, QUESTION_READ, sh->held_path);
    r.is_direct = sh->held.open_flags & FOPEN_DIRECT_IO;
    if (draw_chance(50))
        buf_append_slice(&content, buf_slice(&sh->held_content));
    offset = buf_len(&content);
    r.has_used_name = sh->used_paths & journal_follow_renames(r.path, sh->held_ns);
    TRACE("%d reads its open /%s from %zu", sh->self.pid, path_rows[r.path].path, buf_len(&content));
    error = sys_read_all(&sh->self, &sh->held, &content);
    TRACE("%d has read its open /%s: %s, size %zu", sh->self.pid, path_rows[r.path].path, text_of(error), buf_len(&content));
    if (!error && offset && r.is_direct && r.has_used_name && !rules_was_content(&r, buf_slice(&content)))
        read_continued_revision(sh, offset, &content);
    rules_judge_open_file(&r, error, buf_slice(&sh->held_content), buf_slice(&content));
    if (error)
        return;
    buf_fini(&sh->held_content);
    sh->held_content = TAKE(content);
}

static void read_some(struct shell *sh)
{
    read_held_again(sh);
    for (unsigned left = 1 + draw(READS_MAX); left; left--) {
        enum path p = (enum path)draw(PATH_COUNT);

        if (p == PATH_LOCK && sh->left_rev == INT64_MAX)
            continue; /* a close would release an fcntl lock */
        ask(sh, draw_chance(60) ? QUESTION_STAT : content_question(p), p, world.plan.has_strangers && draw_chance(30));
    }
}

/* A daemon polls for changes, and so meets the states that last only between two messages. */
static void poll_all(struct shell *sh)
{
    for (unsigned left = 1 + draw(POLLS_MAX); left; left--) {
        for (enum path p = 0; p < PATH_COUNT; p++)
            ask(sh, QUESTION_STAT, p, false);
        task_sleep(draw_time_ns(10 * NS_PER_MICROSECOND, NS_PER_MS));
    }
}

static void close_held(struct shell *sh)
{
    if (!sh->held.inode)
        return;
    read_held_again(sh);
    close_unwritten(&sh->self, &sh->held, sh->held_path);
    rules_note_kept_open(sh->held_path, false);
    buf_fini(&sh->held_content);
}

/* A daemon keeps a file open while it changes. */
static void hold_open(struct shell *sh)
{
    enum path p = draw_chance(20) ? PATH_LOG : draw_file();
    struct reading r;
    int error;

    close_held(sh);
    TRACE("%d keeps /%s open", sh->self.pid, path_rows[p].path);
    r = begin_reading(sh, QUESTION_READ, p);
    error = sys_open(&sh->self, path_rows[p].path, O_RDONLY, 0, &sh->held);
    if (!error) {
        sh->held_path = p;
        sh->held_ns = r.begun.ns;
        sh->used_paths = 0;
        rules_note_kept_open(p, true);
        error = sys_read_all(&sh->self, &sh->held, &sh->held_content);
    }
    TRACE("%d has opened /%s: %s, size %zu", sh->self.pid, path_rows[p].path, text_of(error), buf_len(&sh->held_content));
    rules_judge(&r, error, facts_of_content(buf_slice(&sh->held_content)));
}

/* ---- writing ---- */

static struct writing *begin(const struct caller *c, const char *command, struct writing w)
{
    TRACE("%d begins %s /%s", c->pid, command, path_rows[w.path].path);
    others_aim(w.path);
    w.pid = c->pid;
    return journal_begin(w);
}

static int end(struct shell *sh, struct writing *w, int error)
{
    TRACE("%d ends: %s", w->pid, text_of(error));
    if (w->pid == sh->self.pid)
        sh->used_paths |= w->paths;
    journal_end(w, error);
    errors_judge_writing(w, sh->lock, error);
    rules_end_writing(w, error);
    faults_aim();
    return error;
}

static int write_file(const struct caller *c, struct writing *w, uint32_t flags, struct slice content)
{
    struct open_file f;
    int error = sys_open(c, path_rows[w->path].path, O_WRONLY | flags, w->mode, &f), closing_error;

    if (error)
        return error;
    w->is_open = true;
    w->has_created = f.is_created;
    if (content.len)
        error = sys_write(c, &f, content);
    closing_error = sys_close(c, &f);
    return error ? error : closing_error;
}

static int overwrite_path(struct shell *sh, enum path p)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    CLEANUP(buf_fini) struct buf content = {0};
    struct writing *w = begin(c, "echo >", (struct writing){.kind = WRITING_OVERWRITE, .path = p, .mode = draw_mode()});

    content_append_for(&content, p);
    w->size = (uint32_t)buf_len(&content);
    return end(sh, w, write_file(c, w, O_CREAT | O_TRUNC, buf_slice(&content)));
}

static void overwrite(struct shell *sh)
{
    overwrite_path(sh, draw_file());
}

static void append(struct shell *sh)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    CLEANUP(buf_fini) struct buf record = {0};
    unsigned number = content_append_record(&record);
    struct writing *w = begin(c, "echo >>", (struct writing){.kind = WRITING_APPEND, .path = PATH_LOG, .size = (uint32_t)buf_len(&record)});
    int error = end(sh, w, write_file(c, w, O_APPEND, buf_slice(&record)));

    appends_note(number, w->begun.rev, !error);
}

static void rename_path(struct shell *sh, enum path from, enum path to, unsigned flags)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing rename = {.kind = WRITING_RENAME, .path = to, .source = from, .exchanges = flags & RENAME_EXCHANGE}, *w;

    if (from == to)
        return;
    TRACE("%d takes /%s", c->pid, path_rows[from].path);
    w = begin(c, flags ? "exchange with" : "mv to", rename);
    end(sh, w, sys_rename(c, path_rows[from].path, path_rows[to].path, flags));
}

static void save(struct shell *sh)
{
    if (!overwrite_path(sh, PATH_TMP))
        rename_path(sh, PATH_TMP, draw_file(), 0);
}

static void move(struct shell *sh)
{
    enum path from = draw_file();

    rename_path(sh, from, draw_file(), draw_chance(30) ? RENAME_EXCHANGE : 0);
}

static void move_directory(struct shell *sh)
{
    enum path from = draw_chance(50) ? PATH_D : PATH_E;

    rename_path(sh, from, from == PATH_D ? PATH_E : PATH_D, draw_chance(30) ? RENAME_EXCHANGE : 0);
}

static void set_mode(struct shell *sh, enum path p, mode_t mode)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing *w = begin(c, "chmod", (struct writing){.kind = WRITING_CHMOD, .path = p, .mode = mode});

    end(sh, w, sys_chmod(c, path_rows[p].path, mode));
}

static void change_mode(struct shell *sh)
{
    enum path p = draw_file();

    set_mode(sh, p, draw_mode());
}

static void change_directory_mode(struct shell *sh)
{
    enum path p = draw_chance(50) ? PATH_D : PATH_E;

    set_mode(sh, p, draw_chance(50) ? 0755 : 0700);
}

static int remove_path(struct shell *sh, enum path p)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing *w = begin(c, "rm", (struct writing){.kind = WRITING_REMOVE, .path = p});

    return end(sh, w, sys_remove(c, path_rows[p].path));
}

static void remove_file(struct shell *sh)
{
    remove_path(sh, draw_file());
}

static int make_path(struct shell *sh, enum path p)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing *w = begin(c, "mkdir", (struct writing){.kind = WRITING_MAKE, .path = p});

    return end(sh, w, sys_mkdir(c, path_rows[p].path));
}

static void make_or_remove_directory(struct shell *sh)
{
    enum path p = draw_chance(50) ? PATH_D : PATH_E;

    if (make_path(sh, p) == EEXIST)
        remove_path(sh, p);
    else
        sh->left_rev = history_revision(); /* the mount takes each new directory for a lock */
}

/* ---- locks ---- */

static void work_as_holder(struct shell *sh, int64_t held_rev)
{
    TRACE("%d holds the lock, after revision %d", sh->self.pid, (int)held_rev);
    sh->held_rev = held_rev;
    sh->left_rev = INT64_MAX;
    faults_aim();
    for (unsigned rounds = 1 + draw(3); rounds; rounds--) {
        read_some(sh);
        if (draw_chance(30))
            task_sleep(draw_time_ns(NS_PER_MS, PAUSE_NS_MAX));
    }
    overwrite(sh);
    sh->held_rev = 0;
    sh->left_rev = history_revision();
}

/* A counter is opened before its lock is taken, and read afterwards. */
static void read_locked_file(const struct shell *sh, const struct open_file *f, int64_t held_rev)
{
    struct reading r = {.question = QUESTION_READ, .path = PATH_LOCK, .held_rev = held_rev, .left_rev = INT64_MAX};
    struct facts answer = {0};
    int error;

    rules_begin_reading(&r);
    error = read_through(&sh->self, f, &answer);
    TRACE("%d reads the locked file: %s, size %u", sh->self.pid, text_of(error), answer.size);
    rules_judge(&r, error, answer);
}

static void work_under_file_lock(struct shell *sh, enum lock_kind kind)
{
    struct caller waiter = sh->self;
    unsigned noticed_restores = world.noticed_restores;
    struct moment begun = journal_now();
    struct writing *lock;
    int64_t held_rev;
    struct open_file f;
    int error = sys_open(&sh->self, path_rows[PATH_LOCK].path, O_RDWR, 0, &f);

    if (error) {
        errors_judge("open", PATH_LOCK, begun, error);
        return;
    }
    if (draw_chance(20))
        task_sleep(draw_time_ns(NS_PER_MS, LOCK_WAIT_NS));
    waiter.signal_ns = world.now_ns + LOCK_WAIT_NS;
    held_rev = others_release_rev(kind);
    lock = begin(&sh->self, "the lock of", (struct writing){.kind = WRITING_LOCK, .path = PATH_LOCK});
    error = sys_lock(&waiter, &f, kind == LOCK_FLOCK, true);
    errors_judge_writing(lock, lock, error);
    if (!error) {
        sh->lock = lock;
        if (!link_predates_restore()) /* otherwise the grant came before the restore */
            held_rev = others_release_rev(kind);
        if (noticed_restores == world.noticed_restores)
            read_locked_file(sh, &f, held_rev);
        else /* the file counts as replaced (posix-differences.md) */
            exception_accept(EXCEPTION_STALE_STORE, PATH_LOCK, "the mount has noticed a restore since the open");
        work_as_holder(sh, held_rev);
        sh->lock = NULL;
    }
    TRACE("%d leaves the lock", sh->self.pid);
    if (!error && draw_chance(50))
        errors_judge_writing(lock, lock, sys_lock(&sh->self, &f, kind == LOCK_FLOCK, false));
    errors_judge_writing(lock, lock, sys_close(&sh->self, &f));
    journal_end(lock, 0);
}

static void work_under_flock(struct shell *sh)
{
    work_under_file_lock(sh, LOCK_FLOCK);
}

static void work_under_fcntl(struct shell *sh)
{
    work_under_file_lock(sh, LOCK_FCNTL);
}

static int win_claim(struct shell *sh)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    bool is_file = world.plan.claim_kind == CLAIM_EXCL;
    struct writing *w;

    if (world.plan.claim_kind == CLAIM_MKDIR)
        return make_path(sh, PATH_CLAIM);
    w = begin(c, "claim", (struct writing){.kind = is_file ? WRITING_CREATE : WRITING_MAKE, .path = PATH_TOKEN, .mode = 0644});
    if (is_file)
        return end(sh, w, write_file(c, w, O_CREAT | O_EXCL, slice_of(NULL, 0)));
    return end(sh, w, sys_symlink(c, path_rows[PATH_TOKEN].path));
}

/* What the last holder wrote during the winner's call may be outdated for a moment (posix-differences.md), so it does not count. */
static void work_under_claim(struct shell *sh)
{
    int64_t release_rev = others_release_rev(LOCK_CLAIM);

    claim_users++;
    if (!win_claim(sh)) {
        sh->holds_claim = true;
        work_as_holder(sh, release_rev);
        sh->holds_claim = false;
        remove_path(sh, path_of_claim());
    }
    claim_users--;
}

bool programs_use_claim(void)
{
    return claim_users > 0;
}

/* ---- shells ---- */

static void (*const commands[])(struct shell *sh) = {read_some,
                                                     poll_all,
                                                     hold_open,
                                                     overwrite,
                                                     append,
                                                     save,
                                                     move,
                                                     move_directory,
                                                     change_mode,
                                                     change_directory_mode,
                                                     remove_file,
                                                     make_or_remove_directory,
                                                     work_under_flock,
                                                     work_under_fcntl,
                                                     work_under_claim};
static unsigned weights[COUNT_OF(commands)];

void programs_init(void)
{
    for (size_t i = 0; i < COUNT_OF(commands); i++)
        weights[i] = draw_chance(50) ? 1 + draw(3) : 0;
    weights[0] = 10u << draw(4);
}

static struct shell new_shell(unsigned number)
{
    struct caller self = {.pid = (int32_t)number * PIDS_PER_SHELL, .uid = getuid()};

    return (struct shell){.self = self, .child = self};
}

void programs_run_shell(unsigned number, int64_t until_ns)
{
    struct shell sh = new_shell(number);

    while (world.now_ns < until_ns) {
        commands[draw_weighted(weights, COUNT_OF(commands))](&sh);
        task_sleep(draw_time_ns(NS_PER_MS / 10, PAUSE_NS_MAX));
    }
    close_held(&sh);
}

/* stat comes first, because the other calls can repair its result. */
void programs_read_everything(unsigned number)
{
    struct shell sh = new_shell(number);

    for (enum path p = 0; p < PATH_COUNT; p++)
        ask(&sh, QUESTION_STAT, p, false);
    for (enum path p = 0; p < PATH_COUNT; p++)
        ask(&sh, content_question(p), p, false);
}
