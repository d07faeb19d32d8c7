/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sign/ssh_keygen.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <seccomp.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/file.h"
#include "ctl/sign/signing_key.h"
#include "ctl/sign/sshsig.h"

#define INSTALL_ADVICE "install OpenSSH 8.2 or later (Debian: openssh-client; Fedora: openssh)"
#define ACCOUNT_ADVICE "add this user ID to /etc/passwd, or allow seccomp filters, which let it run without an account"
#define OWN_COPY_ADVICE "; under a user ID without an account, first copy a key of root with install -m 600"
#define COMMAND(...) ((const char *const[]){"ssh-keygen", "-Y", __VA_ARGS__, NULL})
#define KEY_LABEL " with " /* in: Good "NAMESPACE" signature with TYPE key FINGERPRINT */
#define NO_ACCOUNT "No user exists for uid"
#define SILENCE_MS_MAX 60000 /* it looks its user up, which can hang */
#define READ_BYTES 4096u
#define COMPLAINT_BYTES_MAX 600

/* ---- running the program ---- */

/* A file in memory that child processes inherit. */
struct memory_file {
    int fd;
    char path[sizeof "/proc/self/fd/2147483647"];
};

/* Close the descriptor even after a failure. */
static enum status memory_file_open(struct memory_file *f, struct slice content, struct error *ret_error)
{
    f->fd = memfd_create("ssh-keygen", 0);
    snprintf(f->path, sizeof f->path, "/proc/self/fd/%d", f->fd);
    if (f->fd < 0 || fchmod(f->fd, S_IRUSR | S_IWUSR) < 0 || !file_write_all(f->fd, content.data, content.len) ||
        lseek(f->fd, 0, SEEK_SET) < 0 || access(f->path, R_OK) < 0)
        return error_set(ret_error, ST_IO, "cannot pass a file to ssh-keygen: %s; check that /proc is mounted", strerror(errno));
    return ST_OK;
}

struct run {
    bool is_interactive; /* it keeps the standard error, and has no time limit */
    /* Results. Free `output`. */
    int status; /* of waitpid(2) */
    struct buf output;
    char complaint[COMPLAINT_BYTES_MAX]; /* the beginning of its standard error */
};

/* Returns false after the time limit. */
static bool read_output(struct run *r, int fd)
{
    for (;;) {
        int ready = poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, r->is_interactive ? -1 : SILENCE_MS_MAX);
        ssize_t n = ready > 0 ? read(fd, buf_reserve(&r->output, READ_BYTES), READ_BYTES) : ready;
        if (n > 0)
            buf_commit(&r->output, (size_t)n);
        else if (!n || errno != EINTR)
            return ready != 0;
    }
}

/* ssh-keygen has refused to start, because the user ID of this process has no account. */
static bool lacks_account;

struct child {
    const char *const *argv;
    posix_spawn_file_actions_t actions;
    /* Results. */
    pid_t pid;
    int error;
};

static void child_spawn(struct child *c)
{
    c->error = posix_spawnp(&c->pid, c->argv[0], &c->actions, NULL, (char *const *)(uintptr_t)c->argv, environ);
}

/*
 * The child reads 0 as its user ID, and so finds an account; its rights do not change. A shell wrapper would call setuid(2) if the
 * effective ID differed. The filter cannot be removed, so this function needs a thread of its own.
 */
static void *child_spawn_filtered(void *child)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    struct child *c = child;

    c->error = filter ? -seccomp_rule_add(filter, SCMP_ACT_ERRNO(0), SCMP_SYS(getuid), 0) : ENOMEM;
    if (!c->error)
        c->error = -seccomp_rule_add(filter, SCMP_ACT_ERRNO(0), SCMP_SYS(geteuid), 0);
    if (!c->error)
        c->error = -seccomp_load(filter);
    if (!c->error)
        child_spawn(c);
    seccomp_release(filter);
    return NULL;
}

/* Returns 0 or an error number. */
static int child_start(struct child *c)
{
    pthread_t thread;
    int error = 0;

    if (!lacks_account)
        child_spawn(c);
    else if (!(error = pthread_create(&thread, NULL, child_spawn_filtered, c)))
        pthread_join(thread, NULL);
    return error ? error : c->error;
}

/* Returns 0 or an error number. */
static int spawn_and_wait(struct run *r, const char *const *argv, int input_fd, int complaint_fd)
{
    struct child c = {.argv = argv};
    struct sigaction old;
    int ends[2], error;

    if (pipe2(ends, O_CLOEXEC) < 0)
        return errno;
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = SIG_DFL}, &old); /* SIG_IGN would discard the exit status */
    posix_spawn_file_actions_init(&c.actions);
    posix_spawn_file_actions_adddup2(&c.actions, input_fd, STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&c.actions, ends[1], STDOUT_FILENO);
    if (!r->is_interactive)
        posix_spawn_file_actions_adddup2(&c.actions, complaint_fd, STDERR_FILENO);
    error = child_start(&c);
    posix_spawn_file_actions_destroy(&c.actions);
    close(ends[1]);
    if (!error) {
        if (!read_output(r, ends[0]) && kill(c.pid, SIGKILL) == 0)
            error = ETIMEDOUT;
        while (waitpid(c.pid, &r->status, 0) < 0 && errno == EINTR)
            continue;
    }
    close(ends[0]);
    sigaction(SIGCHLD, &old, NULL);
    return error;
}

/* Fails only if the program could not be run, or was killed. */
static enum status run_once(struct run *r, const char *const *argv, struct slice input, struct error *ret_error)
{
    struct memory_file in, complaint = {.fd = -1};
    enum status st = memory_file_open(&in, input, ret_error);
    int error;

    r->status = -1;
    buf_clear(&r->output);
    memset(r->complaint, 0, sizeof r->complaint);
    if (st == ST_OK)
        st = memory_file_open(&complaint, slice_of(NULL, 0), ret_error);
    if (st == ST_OK && (error = spawn_and_wait(r, argv, in.fd, complaint.fd)))
        st = error_set(ret_error, ST_IO, "cannot run ssh-keygen: %s; %s", strerror(error), lacks_account ? ACCOUNT_ADVICE : INSTALL_ADVICE);
    if (st == ST_OK && WIFSIGNALED(r->status))
        st = error_set(ret_error, ST_IO, "ssh-keygen crashed or was killed (%s); check its memory limit, or upgrade OpenSSH",
                       strsignal(WTERMSIG(r->status)));
    if (st == ST_OK)
        (void)!pread(complaint.fd, r->complaint, sizeof r->complaint - 1, 0);
    close(in.fd);
    close(complaint.fd);
    return st;
}

/* The complaint of an interactive run is not seen, so ssh_keygen_probe must come before it. */
static enum status run(struct run *r, const char *const *argv, struct slice input, struct error *ret_error)
{
    enum status st = run_once(r, argv, input, ret_error);

    if (st != ST_OK || lacks_account || buf_len(&r->output) || !strstr(r->complaint, NO_ACCOUNT))
        return st;
    lacks_account = true;
    return run_once(r, argv, input, ret_error);
}

/* ---- verifying ---- */

/* Joins the lines of the complaint, without the "FILE:LINE: " that names a file in memory. */
static void quote_complaint(const struct run *r, struct keygen_answer *ret_answer)
{
    struct buf text = {0};

    for (struct slice rest = slice_trim(slice_of_text(r->complaint)); rest.len;) {
        struct slice line = slice_trim(slice_cut_at(&rest, '\n'));
        if (slice_has_prefix(line, slice_of_text("/proc/self/fd/")))
            slice_cut_at(&line, ' ');
        buf_append_text(&text, buf_len(&text) ? " | " : "");
        buf_append_slice(&text, line);
    }
    snprintf(ret_answer->text, sizeof ret_answer->text, "%s", buf_text(&text));
    buf_fini(&text);
}

/* ssh-keygen prints its verdict on the standard output. Without one, it has failed before it looked at the signature. */
static enum status ask(const char *const *argv, struct slice statement, struct keygen_answer *ret_answer, struct error *ret_error)
{
    struct keygen_answer a = {0};
    struct run r = {0};
    enum status st = run(&r, argv, statement, ret_error);
    const char *key = strstr(buf_text(&r.output), KEY_LABEL);

    a.is_good = r.status == 0 && key;
    if (a.is_good)
        snprintf(a.text, sizeof a.text, "%.*s", (int)strcspn(key + strlen(KEY_LABEL), "\n"), key + strlen(KEY_LABEL));
    else
        quote_complaint(&r, &a);
    if (st == ST_OK && strstr(r.complaint, "usage: ssh-keygen"))
        st = error_set(ret_error, ST_IO,
                       "ssh-keygen is too old for signatures, as are those of Red Hat 8 and Debian 10; " INSTALL_ADVICE
                       ", or run raftctl in a container that has it");
    else if (st == ST_OK && !buf_len(&r.output))
        st = error_set(ret_error, ST_IO, "ssh-keygen does not work: %s; repair it, or " INSTALL_ADVICE, *a.text ? a.text : "no output");
    if (st == ST_OK)
        *ret_answer = a;
    buf_fini(&r.output);
    return st;
}

enum status ssh_keygen_check(const struct signature *s, const char *namespace, struct keygen_answer *ret_answer, struct error *ret_error)
{
    struct memory_file armor;
    enum status st = memory_file_open(&armor, s->armor, ret_error);

    if (st == ST_OK)
        st = ask(COMMAND("check-novalidate", "-n", namespace, "-s", armor.path), s->statement, ret_answer, ret_error);
    close(armor.fd);
    return st;
}

enum status ssh_keygen_verify(const struct signature *s, const char *namespace, struct slice line, const char *principal,
                              struct keygen_answer *ret_answer, struct error *ret_error)
{
    struct memory_file armor, signers = {.fd = -1};
    enum status st = memory_file_open(&armor, s->armor, ret_error);

    if (st == ST_OK)
        st = memory_file_open(&signers, line, ret_error);
    if (st == ST_OK)
        st = ask(COMMAND("verify", "-n", namespace, "-f", signers.path, "-s", armor.path, "-I", principal), s->statement, ret_answer,
                 ret_error);
    close(armor.fd);
    close(signers.fd);
    return st;
}

enum status ssh_keygen_probe(struct error *ret_error)
{
    struct keygen_answer ignored;

    return ssh_keygen_check(&(struct signature){0}, NAMESPACE_TREE, &ignored, ret_error);
}

/* ---- signing ---- */

/* Since the standard input is no terminal, ssh-keygen would prefer a graphical prompt for the passphrase, even if none is installed. */
enum status ssh_keygen_sign(const char *key, const char *namespace, struct slice statement, struct buf *out, struct error *ret_error)
{
    struct run r = {.is_interactive = true};
    struct memory_file copy = {.fd = -1};
    struct signing_key file;
    enum status st = signing_key_read(&file, key, ret_error);

    if (isatty(STDIN_FILENO))
        setenv("SSH_ASKPASS_REQUIRE", "never", false);
    if (st == ST_OK)
        st = ssh_keygen_probe(ret_error);
    if (st == ST_OK && buf_len(&file.copy))
        st = memory_file_open(&copy, buf_slice(&file.copy), ret_error);
    if (st == ST_OK)
        st = run(&r, COMMAND("sign", "-q", "-n", namespace, "-f", copy.fd < 0 ? key : copy.path), statement, ret_error);
    buf_append_slice(out, buf_slice(&r.output));
    if (st == ST_OK && r.status)
        st = error_set(ret_error, ST_IO, "ssh-keygen cannot sign with %s, so nothing was published; %s%s", key, file.advice,
                       lacks_account && copy.fd < 0 ? OWN_COPY_ADVICE : "");
    close(copy.fd);
    buf_fini(&file.copy);
    buf_fini(&r.output);
    return st;
}
