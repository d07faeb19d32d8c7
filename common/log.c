/* SPDX-License-Identifier: Apache-2.0 */
/* Lines to standard error that never block, and a ring of the last ones for a post-mortem. */
#include "common/log.h"

#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include "common/escape.h"
#include "common/log_output.h"

#define RING_LINES 1000
#define LINE_BYTES_MAX 1024
#define EVENT_FIELD_BYTES_MAX 80
#define LAST_LINE_WAIT_MS 1000

static const char *const level_names[] = {"error", "warning", "notice", "info", "debug"};

static struct {
    pthread_mutex_t lock;
    enum log_level level;
    char program[32];
    bool (*write_fn)(const char *line, size_t len); /* NULL: standard error */
    unsigned long dropped;
    bool is_json;
    int outputs[LOG_OUTPUTS_MAX];
    unsigned output_count;
    unsigned next; /* ring slot of the next line */
    char ring[RING_LINES][LINE_BYTES_MAX];
} sink = {.lock = PTHREAD_MUTEX_INITIALIZER, .level = LOG_INFO};

static _Thread_local bool is_last_line;

void log_prepare_last_line(void)
{
    is_last_line = true;
}

void log_set_level(enum log_level level)
{
    sink.level = level;
}

int log_level_from_text(const char *text, enum log_level *ret_level)
{
    for (int i = 0; i <= LOG_DEBUG; i++)
        if (strcasecmp(text, level_names[i]) == 0) {
            *ret_level = (enum log_level)i;
            return 0;
        }
    if (strcasecmp(text, "warn") == 0) {
        *ret_level = LOG_WARNING;
        return 0;
    }
    if (strcasecmp(text, "dpanic") == 0 || strcasecmp(text, "panic") == 0 || strcasecmp(text, "fatal") == 0) {
        *ret_level = LOG_ERROR;
        return 0;
    }
    return -1;
}

void log_set_writer(bool (*write_fn)(const char *line, size_t len))
{
    pthread_mutex_lock(&sink.lock);
    sink.write_fn = write_fn;
    pthread_mutex_unlock(&sink.lock);
}

void log_use_json(void)
{
    sink.is_json = true;
}

void log_add_output(int fd)
{
    for (unsigned i = 0; i < sink.output_count; i++)
        if (sink.outputs[i] == fd)
            return;
    INVARIANT(sink.output_count < LOG_OUTPUTS_MAX);
    sink.outputs[sink.output_count++] = fd;
}

/* Write if the reader takes it now: a full pipe costs a line, never a stall (a log reader that hangs has
 * hung servers). */
static bool write_now(int fd, const char *line, size_t len)
{
    struct pollfd p = {.fd = fd, .events = POLLOUT};

    return poll(&p, 1, is_last_line ? LAST_LINE_WAIT_MS : 0) == 1 && p.revents & POLLOUT && write(fd, line, len) >= 0;
}

static void log_out(const char *line, size_t len)
{
    bool is_written = true;

    if (sink.write_fn)
        is_written = sink.write_fn(line, len);
    else if (!sink.output_count)
        is_written = write_now(STDERR_FILENO, line, len);
    for (unsigned i = 0; !sink.write_fn && i < sink.output_count; i++)
        is_written &= write_now(sink.outputs[i], line, len);
    sink.dropped += !is_written;
}

/* Copies a message as the content of a JSON string, cut between characters to fit `size` bytes. Returns the length. */
static size_t escape_json(const char *message, char *ret_text, size_t size)
{
    char printable[LINE_BYTES_MAX];
    struct slice rest = slice_of(printable, escape_message(message, printable, sizeof printable));
    size_t n = 0;

    for (size_t len; rest.len; rest = slice_behind(rest, len)) {
        bool needs_backslash = rest.data[0] == '"' || rest.data[0] == '\\';
        (void)escape_classify(rest, &len);
        if (n + needs_backslash + len >= size)
            break;
        if (needs_backslash)
            ret_text[n++] = '\\';
        memcpy(ret_text + n, rest.data, len);
        n += len;
    }
    return n;
}

/* Returns the length of the line. A message that is too long is cut before the event name, which is always the last field. */
static size_t format_line(enum log_level level, const char *event, const char *message, char ret_line[LINE_BYTES_MAX])
{
    /* Log pipelines for etcd know only the levels of its logger. */
    static const char *const json_levels[] = {"error", "warn", "info", "info", "debug"};
    char seconds[32], end[EVENT_FIELD_BYTES_MAX];
    struct timespec now;
    struct tm tm;
    size_t n;

    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &tm);
    (void)strftime(seconds, sizeof seconds, "%Y-%m-%dT%H:%M:%S", &tm);
    if (sink.is_json) {
        n = (size_t)snprintf(ret_line, LINE_BYTES_MAX, "{\"level\":\"%s\",\"ts\":\"%s.%06ldZ\",\"logger\":\"%s\",\"msg\":\"",
                             json_levels[level], seconds, now.tv_nsec / 1000, sink.program);
        snprintf(end, sizeof end, "\",\"event\":\"%s\"}", event);
    } else {
        n = (size_t)snprintf(ret_line, LINE_BYTES_MAX, "%s.%03ldZ %s %s %.*s: ", seconds, now.tv_nsec / 1000000, sink.program,
                             level_names[level], (int)strcspn(event, "."), event);
        snprintf(end, sizeof end, " event=%s", event);
    }
    n += (sink.is_json ? escape_json : escape_message)(message, ret_line + n, LINE_BYTES_MAX - 1 - strlen(end) - n);
    return n + (size_t)snprintf(ret_line + n, LINE_BYTES_MAX - n, "%s\n", end);
}

static void log_out_json(enum log_level level, const char *event, const char *message)
{
    char line[LINE_BYTES_MAX];

    log_out(line, format_line(level, event, message, line));
}

static void report_dropped(void)
{
    char message[96], line[LINE_BYTES_MAX];
    unsigned long count = sink.dropped;

    snprintf(message, sizeof message, "dropped lines because the log reader was too slow count=%lu", count);
    if (sink.is_json)
        log_out_json(LOG_WARNING, "log.lines_dropped", message);
    else
        log_out(line, (size_t)snprintf(line, sizeof line, "%s warning log: %s event=log.lines_dropped\n", sink.program, message));
    if (sink.dropped == count)
        sink.dropped = 0;
}

static void log_on_broken(const char *text)
{
    /* Only the ring's lines that were above the level are news, but all of them are context. */
    for (unsigned i = 0; i < RING_LINES; i++) {
        const char *line = sink.ring[(sink.next + i) % RING_LINES];
        if (*line)
            log_out(line, strlen(line));
    }
    if (sink.is_json) {
        log_out_json(LOG_ERROR, "log.aborting", text);
        return;
    }
    log_out(sink.program, strlen(sink.program));
    log_out(": ", 2);
    log_out(text, strlen(text));
    log_out("\n", 1);
}

void log_init(const char *program)
{
    snprintf(sink.program, sizeof sink.program, "%s", program);
    invariant_reporter = log_on_broken;
}

void log_write(enum log_level level, const char *event, const char *format, ...)
{
    char line[LINE_BYTES_MAX], message[LINE_BYTES_MAX];
    va_list args;
    size_t len;

    va_start(args, format);
    vsnprintf(message, sizeof message, format, args);
    va_end(args);
    len = format_line(level, event, message, line);
    if (is_last_line) {
        log_out(line, len);
        return;
    }

    pthread_mutex_lock(&sink.lock);
    memcpy(sink.ring[sink.next], line, len + 1);
    sink.next = (sink.next + 1) % RING_LINES;
    if (level <= sink.level) {
        log_out(line, len);
        if (sink.dropped && level <= LOG_INFO)
            report_dropped();
    }
    pthread_mutex_unlock(&sink.lock);
}
