/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sign/ssh_keygen.h"

#include <errno.h>
#include <pthread.h>
#include <seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/subprocess.h"
#include "ctl/sign/signing_key.h"
#include "ctl/sign/sshsig.h"

#define INSTALL_ADVICE "install OpenSSH 8.2 or later (Debian: openssh-client; Fedora: openssh)"
#define ACCOUNT_ADVICE "add this user ID to /etc/passwd, or allow seccomp filters, which let it run without an account"
#define OWN_COPY_ADVICE "; under a user ID without an account, first copy a key of root with install -m 600"
#define COMMAND(...) ((const char *const[]){"ssh-keygen", "-Y", __VA_ARGS__, NULL})
#define KEY_LABEL " with " /* in: Good "NAMESPACE" signature with TYPE key FINGERPRINT */
#define NO_ACCOUNT "No user exists for uid"
#define SILENCE_S_MAX 60u /* it looks its user up, which can hang */

/* ---- running the program ---- */

struct run {
    bool is_interactive; /* it keeps the standard error, and has no time limit */
    /* Results. */
    struct subprocess process;
    struct buf output;
};

static void run_fini(struct run *r)
{
    buf_fini(&r->output);
}

/* ssh-keygen has refused to start, because the user ID of this process has no account. */
static bool lacks_account;

struct filtered_start {
    struct subprocess *process;
    struct error *start_error;
    /* Results. */
    int error; /* of the filter */
    enum status status;
};

/*
 * The child reads 0 as its user ID, and so finds an account; its rights do not change. A shell wrapper would call setuid(2) if the
 * effective ID differed. The filter cannot be removed, so this function needs a thread of its own.
 */
static void *start_filtered(void *arg)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    struct filtered_start *c = arg;

    c->error = filter ? -seccomp_rule_add(filter, SCMP_ACT_ERRNO(0), SCMP_SYS(getuid), 0) : ENOMEM;
    if (!c->error)
        c->error = -seccomp_rule_add(filter, SCMP_ACT_ERRNO(0), SCMP_SYS(geteuid), 0);
    if (!c->error)
        c->error = -seccomp_load(filter);
    if (!c->error)
        c->status = subprocess_start(c->process, c->start_error);
    seccomp_release(filter);
    return NULL;
}

static enum status start_without_account(struct subprocess *p, struct error *ret_error)
{
    struct filtered_start c = {.process = p, .start_error = ret_error};
    pthread_t thread;
    int error = pthread_create(&thread, NULL, start_filtered, &c);

    if (!error) {
        pthread_join(thread, NULL);
        error = c.error;
    }
    return error ? error_set(ret_error, ST_IO, "cannot run ssh-keygen: %s; " ACCOUNT_ADVICE, strerror(error)) : c.status;
}

/* Fails only if the program could not be run, hung or was killed. */
static enum status run_once(struct run *r, const char *const *argv, struct slice input, struct error *ret_error)
{
    struct subprocess *p = &r->process;

    *p = (struct subprocess){
        .argv = argv,
        .streams = {SUBPROCESS_CAPTURE, SUBPROCESS_CAPTURE, r->is_interactive ? SUBPROCESS_INHERIT : SUBPROCESS_CAPTURE},
        .input = input,
        .advice = INSTALL_ADVICE,
        .limit_s = r->is_interactive ? SUBPROCESS_NO_LIMIT : SILENCE_S_MAX};
    buf_clear(&r->output);
    RETURN_IF_ERROR(lacks_account ? start_without_account(p, ret_error) : subprocess_start(p, ret_error));
    RETURN_IF_ERROR(subprocess_finish(p, &r->output, ret_error));
    if (WIFSIGNALED(p->status))
        return error_set(ret_error, ST_IO, "ssh-keygen crashed or was killed (%s); check its memory limit, or upgrade OpenSSH",
                         strsignal(WTERMSIG(p->status)));
    return ST_OK;
}

/* The complaint of an interactive run is not seen, so ssh_keygen_probe must come before it. */
static enum status run(struct run *r, const char *const *argv, struct slice input, struct error *ret_error)
{
    RETURN_IF_ERROR(run_once(r, argv, input, ret_error));
    if (lacks_account || buf_len(&r->output) || !strstr(r->process.complaint, NO_ACCOUNT))
        return ST_OK;
    lacks_account = true;
    return run_once(r, argv, input, ret_error);
}

/* ---- verifying ---- */

/* Joins the lines of the complaint, without the "FILE:LINE: " that names a file in memory. */
static void quote_complaint(const struct run *r, struct keygen_answer *ret_answer)
{
    CLEANUP(buf_fini) struct buf text = {0};

    for (struct slice rest = slice_trim(slice_of_text(r->process.complaint)); rest.len;) {
        struct slice line = slice_trim(slice_cut_at(&rest, '\n'));
        if (slice_has_prefix(line, slice_of_text("/proc/self/fd/")))
            slice_cut_at(&line, ' ');
        buf_append_text(&text, buf_len(&text) ? " | " : "");
        buf_append_slice(&text, line);
    }
    snprintf(ret_answer->text, sizeof ret_answer->text, "%s", buf_text(&text));
}

/* ssh-keygen prints its verdict on the standard output. Without one, it has failed before it looked at the signature. */
static enum status ask(const char *const *argv, struct slice statement, struct keygen_answer *ret_answer, struct error *ret_error)
{
    struct keygen_answer a = {0};
    CLEANUP(run_fini) struct run r = {0};
    const char *key;

    RETURN_IF_ERROR(run(&r, argv, statement, ret_error));
    key = strstr(buf_text(&r.output), KEY_LABEL);
    a.is_good = r.process.status == 0 && key;
    if (a.is_good)
        snprintf(a.text, sizeof a.text, "%.*s", (int)strcspn(key + strlen(KEY_LABEL), "\n"), key + strlen(KEY_LABEL));
    else
        quote_complaint(&r, &a);
    if (strstr(r.process.complaint, "usage: ssh-keygen"))
        return error_set(ret_error, ST_IO,
                         "ssh-keygen is too old for signatures, as are those of Red Hat 8 and Debian 10; " INSTALL_ADVICE
                         ", or run raftctl in a container that has it");
    if (!buf_len(&r.output))
        return error_set(ret_error, ST_IO, "ssh-keygen does not work: %s; repair it, or " INSTALL_ADVICE, *a.text ? a.text : "no output");
    *ret_answer = a;
    return ST_OK;
}

enum status ssh_keygen_check(const struct signature *s, const char *namespace, struct keygen_answer *ret_answer, struct error *ret_error)
{
    CLEANUP(subprocess_file_close) struct subprocess_file armor = {.fd = -1};

    RETURN_IF_ERROR(subprocess_file_open(&armor, "ssh-keygen", s->armor, ret_error));
    return ask(COMMAND("check-novalidate", "-n", namespace, "-s", armor.path), s->statement, ret_answer, ret_error);
}

enum status ssh_keygen_verify(const struct signature *s, const char *namespace, struct slice line, const char *principal,
                              struct keygen_answer *ret_answer, struct error *ret_error)
{
    CLEANUP(subprocess_file_close) struct subprocess_file armor = {.fd = -1}, signers = {.fd = -1};

    RETURN_IF_ERROR(subprocess_file_open(&armor, "ssh-keygen", s->armor, ret_error));
    RETURN_IF_ERROR(subprocess_file_open(&signers, "ssh-keygen", line, ret_error));
    return ask(COMMAND("verify", "-n", namespace, "-f", signers.path, "-s", armor.path, "-I", principal), s->statement, ret_answer,
               ret_error);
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
    CLEANUP(run_fini) struct run r = {.is_interactive = true};
    CLEANUP(subprocess_file_close) struct subprocess_file copy = {.fd = -1};
    CLEANUP(signing_key_fini) struct signing_key file = {0};

    RETURN_IF_ERROR(signing_key_read(&file, key, ret_error));
    if (isatty(STDIN_FILENO))
        setenv("SSH_ASKPASS_REQUIRE", "never", false);
    RETURN_IF_ERROR(ssh_keygen_probe(ret_error));
    if (buf_len(&file.copy))
        RETURN_IF_ERROR(subprocess_file_open(&copy, "ssh-keygen", buf_slice(&file.copy), ret_error));
    RETURN_IF_ERROR(run(&r, COMMAND("sign", "-q", "-n", namespace, "-f", copy.fd < 0 ? key : copy.path), statement, ret_error));
    if (r.process.status)
        return error_set(ret_error, ST_IO, "ssh-keygen cannot sign with %s, so nothing was published; %s%s", key, file.advice,
                         lacks_account && copy.fd < 0 ? OWN_COPY_ADVICE : "");
    buf_append_slice(out, buf_slice(&r.output));
    return ST_OK;
}
