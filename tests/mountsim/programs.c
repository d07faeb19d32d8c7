/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/programs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "tests/mountsim/contents.h"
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
    struct open_file held; /* stays open across commands */
    enum path held_path;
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

static int ask_stat(const struct caller *c, struct reading *r, struct facts *ret_answer)
{
    enum path p = r->path;
    struct fuse_attr attr = {0};
    int error = sys_stat(c, path_rows[p].path, &attr);

    ret_answer->mode = attr.mode & 0777;
    ret_answer->size = path_rows[p].is_dir ? 0 : (uint32_t)attr.size;
    return error;
}

static int read_through(const struct caller *c, const struct open_file *f, struct facts *ret_answer)
{
    CLEANUP(buf_fini) struct buf content = {0};
    int error = sys_read_all(c, f, &content);

    ret_answer->size = (uint32_t)buf_len(&content);
    ret_answer->checksum = content_checksum(buf_slice(&content));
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
    error = read_through(c, &f, ret_answer);
    sys_close(c, &f);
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

static void ask(struct shell *sh, enum question question, enum path p, bool is_stranger)
{
    static int (*const ask_fns[])(const struct caller *, struct reading *, struct facts *) = {ask_stat, ask_content, ask_names};
    static const char *const names[] = {"stat", "cat", "ls"};
    const struct caller *c = spawn(sh, is_stranger ? STRANGER_UID : sh->self.uid);
    struct reading r = {
        .question = question, .path = p, .is_by_stranger = is_stranger, .holds_claim = sh->holds_claim, .held_rev = sh->held_rev};
    struct facts answer = {0};
    int error;

    r.left_rev = sh->left_rev;
    rules_begin_reading(&r);
    error = ask_fns[question](c, &r, &answer);
    TRACE("%d %s /%s%s: %s, mode %o, size %u, names %x", c->pid, names[question], path_rows[p].path, is_stranger ? " as a stranger" : "",
          text_of(error), answer.mode, answer.size, answer.children);
    rules_judge(&r, error, answer);
}

static enum question content_question(enum path p)
{
    if (p == PATH_TOKEN)
        return QUESTION_STAT; /* the model follows no link */
    return path_rows[p].is_dir ? QUESTION_LIST : QUESTION_READ;
}

static void read_some(struct shell *sh)
{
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
    sys_close(&sh->self, &sh->held);
    rules_note_kept_open(sh->held_path, false);
}

/* A daemon keeps a file open while it changes. */
static void hold_open(struct shell *sh)
{
    enum path p = draw_chance(20) ? PATH_LOG : draw_file();
    CLEANUP(buf_fini) struct buf content = {0};

    close_held(sh);
    TRACE("%d keeps /%s open", sh->self.pid, path_rows[p].path);
    if (sys_open(&sh->self, path_rows[p].path, O_RDONLY, 0, &sh->held))
        return;
    sh->held_path = p;
    rules_note_kept_open(p, true);
    sys_read_all(&sh->self, &sh->held, &content);
}

/* ---- writing ---- */

static uint32_t bit_of(enum path p)
{
    return 1u << p;
}

static void begin(const struct caller *c, struct writing *w, const char *command, enum path p)
{
    TRACE("%d begins %s /%s", c->pid, command, path_rows[p].path);
    rules_begin_writing(w);
}

static int end(const struct caller *c, const struct writing *w, int error)
{
    TRACE("%d ends: %s", c->pid, text_of(error));
    rules_end_writing(w, error);
    faults_aim();
    return error;
}

static int write_file(const struct caller *c, struct writing *w, enum path p, uint32_t flags, struct slice content)
{
    struct open_file f;
    int error = sys_open(c, path_rows[p].path, O_WRONLY | flags, draw_mode(), &f), closing_error;

    if (error)
        return error;
    w->has_created = f.is_created;
    error = sys_write(c, &f, content);
    closing_error = sys_close(c, &f);
    return error ? error : closing_error;
}

static int overwrite_path(struct shell *sh, enum path p)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing w = {.paths = bit_of(p), .is_opening = true};
    CLEANUP(buf_fini) struct buf content = {0};

    content_append_new(&content, true);
    w.size = (uint32_t)buf_len(&content);
    begin(c, &w, "echo >", p);
    return end(c, &w, write_file(c, &w, p, O_CREAT | O_TRUNC, buf_slice(&content)));
}

static void overwrite(struct shell *sh)
{
    overwrite_path(sh, draw_file());
}

static void append(struct shell *sh)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing w = {.paths = bit_of(PATH_LOG), .is_opening = true};
    CLEANUP(buf_fini) struct buf record = {0};
    unsigned number = content_append_new(&record, false);

    begin(c, &w, "echo >>", PATH_LOG);
    rules_note_append(&w, number, !end(c, &w, write_file(c, &w, PATH_LOG, O_APPEND, buf_slice(&record))));
}

static void rename_path(struct shell *sh, enum path from, enum path to, unsigned flags)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing w = {.from = from, .to = to, .paths = bit_of(from) | bit_of(to), .is_rename = true};

    if (from == to)
        return;
    for (enum path p = 0; p < PATH_COUNT; p++)
        if (path_rows[p].parent == from || path_rows[p].parent == to)
            w.paths |= bit_of(p);
    TRACE("%d takes /%s", c->pid, path_rows[from].path);
    begin(c, &w, flags ? "exchange with" : "mv to", to);
    end(c, &w, sys_rename(c, path_rows[from].path, path_rows[to].path, flags));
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

static void change_mode(struct shell *sh)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    enum path p = draw_file();
    struct writing w = {.paths = bit_of(p), .is_chmod = true};

    begin(c, &w, "chmod", p);
    end(c, &w, sys_chmod(c, path_rows[p].path, draw_mode()));
}

static int remove_path(struct shell *sh, enum path p)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing w = {.paths = bit_of(p)};

    begin(c, &w, "rm", p);
    return end(c, &w, sys_remove(c, path_rows[p].path));
}

static void remove_file(struct shell *sh)
{
    remove_path(sh, draw_file());
}

static int make_path(struct shell *sh, enum path p)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing w = {.paths = bit_of(p)};

    begin(c, &w, "mkdir", p);
    return end(c, &w, sys_mkdir(c, path_rows[p].path));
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
    int64_t held_rev;
    struct open_file f;
    int error = sys_open(&sh->self, path_rows[PATH_LOCK].path, O_RDWR, 0, &f);

    if (error) {
        rules_judge_error("the open of the lock", error);
        return;
    }
    if (draw_chance(20))
        task_sleep(draw_time_ns(NS_PER_MS, LOCK_WAIT_NS));
    waiter.signal_ns = world.now_ns + LOCK_WAIT_NS;
    held_rev = others_release_rev(kind);
    error = sys_lock(&waiter, &f, kind == LOCK_FLOCK, true);
    if (!error) {
        if (!link_predates_restore()) /* otherwise the grant came before the restore */
            held_rev = others_release_rev(kind);
        if (noticed_restores == world.noticed_restores) /* otherwise the file counts as replaced (posix-differences.md) */
            read_locked_file(sh, &f, held_rev);
        work_as_holder(sh, held_rev);
    } else if (error != EINTR) {
        rules_judge_error("the lock", error);
    }
    TRACE("%d leaves the lock", sh->self.pid);
    if (!error && draw_chance(50))
        sys_lock(&sh->self, &f, kind == LOCK_FLOCK, false);
    sys_close(&sh->self, &f);
}

static void work_under_flock(struct shell *sh)
{
    work_under_file_lock(sh, LOCK_FLOCK);
}

static void work_under_fcntl(struct shell *sh)
{
    work_under_file_lock(sh, LOCK_FCNTL);
}

static int create_exclusively(const struct caller *c, const char *path)
{
    struct open_file f;
    int error = sys_open(c, path, O_WRONLY | O_CREAT | O_EXCL, 0644, &f);

    return error ? error : sys_close(c, &f);
}

static int win_claim(struct shell *sh)
{
    const struct caller *c = spawn(sh, sh->self.uid);
    struct writing w = {.paths = bit_of(PATH_TOKEN), .is_opening = world.plan.claim_kind == CLAIM_EXCL};

    if (world.plan.claim_kind == CLAIM_MKDIR)
        return make_path(sh, PATH_CLAIM);
    begin(c, &w, "claim", PATH_TOKEN);
    if (world.plan.claim_kind == CLAIM_EXCL)
        return end(c, &w, create_exclusively(c, path_rows[PATH_TOKEN].path));
    return end(c, &w, sys_symlink(c, path_rows[PATH_TOKEN].path));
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
