/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs another program, and waits for it up to a time limit. The calls block, and install no signal handler.
 *
 *     struct subprocess p = {.argv = argv, .streams = {[STDOUT_FILENO] = SUBPROCESS_CAPTURE}, .limit_s = SUBPROCESS_BRIEF_S};
 *     st = subprocess_start(&p, &error);
 *     ... read p.output ...
 *     st = subprocess_finish(&p, NULL, &error);
 *
 * The limit applies to each wait for output and to the wait for the exit, so a program that keeps printing may run for longer.
 * The program starts without blocked signals.
 */
#ifndef COMMON_SUBPROCESS_H
#define COMMON_SUBPROCESS_H

#include <stdio.h>
#include <sys/types.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/error.h"

#define SUBPROCESS_BRIEF_S 300u /* for a program that normally ends within a second */
#define SUBPROCESS_LONG_S 3600u /* for a program whose time grows with the user's data */
#define SUBPROCESS_NO_LIMIT 0u  /* for a program that may wait for a person */
#define SUBPROCESS_COMPLAINT_BYTES 4096
#define SUBPROCESS_COMMAND_BYTES 300

enum subprocess_stream {
    SUBPROCESS_INHERIT,
    SUBPROCESS_DISCARD, /* /dev/null */
    SUBPROCESS_CAPTURE, /* the field `input`, `output` or `complaint` */
};

/* Makes the program's descriptor `to` a copy of `from`, as dup2(2) does. */
struct subprocess_dup {
    int from, to;
};

/* The struct must not move while the program runs. A caller that forks by itself sets `pid` and `command` instead of starting it. */
struct subprocess {
    const char *const *argv; /* argv[0] is looked up in PATH. Only subprocess_start reads argv, environment, input, dups and advice. */
    char **environment;      /* NULL: that of this process */
    enum subprocess_stream streams[STDERR_FILENO + 1];
    struct slice input;
    const struct subprocess_dup *dups;
    size_t dup_count;
    const char *advice; /* what to do if the program cannot be started; may be NULL */
    unsigned limit_s;

    /* Results. */
    pid_t pid;    /* 0 once the program has ended */
    FILE *output; /* until subprocess_finish; a read fails at the limit */
    int status;   /* of waitpid(2); -1 if the program did not start, or hung */
    bool has_hung;
    char complaint[SUBPROCESS_COMPLAINT_BYTES]; /* the beginning of the standard error, after subprocess_finish */
    char command[SUBPROCESS_COMMAND_BYTES];     /* for error messages */

    /* Private. */
    int output_fd, complaint_fd;
    bool has_complaint_fd, was_sigchld_ignored;
};

/* After a success, call subprocess_finish or subprocess_stop. After a failure they do nothing. */
enum status subprocess_start(struct subprocess *p, struct error *ret_error) MUST_CHECK;
/* Does not block, and applies no limit. */
bool subprocess_has_ended(struct subprocess *p);
/*
 * Appends the rest of the output to `out`, or closes the pipe if that is NULL, and waits for the exit. It fails only if the output cannot
 * be read, or if the program has hung, which is then killed. The caller judges p->status.
 */
enum status subprocess_finish(struct subprocess *p, struct buf *out, struct error *ret_error) MUST_CHECK;
/* Sends SIGTERM, and finishes. */
enum status subprocess_stop(struct subprocess *p, struct error *ret_error);
/* Starts and finishes. */
enum status subprocess_run(struct subprocess *p, struct buf *out, struct error *ret_error) MUST_CHECK;
/* Runs a brief command without input or output, and returns whether it has succeeded. */
bool subprocess_run_quietly(const char *const *argv);

/* A file in memory, which every program that starts while it is open can read at `path`. */
struct subprocess_file {
    int fd;
    size_t len;
    char path[sizeof "/proc/self/fd/2147483647"];
};

/* `program` is for the error message. Close the file even after a failure. */
enum status subprocess_file_open(struct subprocess_file *f, const char *program, struct slice content, struct error *ret_error) MUST_CHECK;
/* Replaces the content of an open file. After a failure, the file is fit only for closing. */
bool subprocess_file_replace(struct subprocess_file *f, struct slice content) MUST_CHECK;
/* Does nothing if the descriptor is negative. */
void subprocess_file_close(struct subprocess_file *f);

#endif
