/* SPDX-License-Identifier: Apache-2.0 */
/* What comes is written to FILE.part. It gets its name when it is as the member has sent it, which the digest at its end tells, and durable. */
#include "ctl/data/save.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/escape.h"
#include "common/file.h"
#include "common/mem.h"
#include "ctl/client/client.h"
#include "ctl/client/progress.h"
#include "net/tls/digest.h"
#include "proto/rpc.pb-c.h"
#include "raftd/node/snapshot/backup.h"

#define PATH_SNAPSHOT "/etcdserverpb.Maintenance/Snapshot"
#define SILENCE_NS (60 * NS_PER_S) /* a member may wait for its disk between two pieces */

struct save_conf {
    struct client_conf client;
    const char *words[1];
    bool help;
};

static const struct option_row rows[] = {
    CLIENT_OPTIONS(struct save_conf, client),
    {"help", OPTION_BOOL, offsetof(struct save_conf, help), "false", 0, 0, "print this"},
};
static const struct option_table table = {.rows = rows,
                                          .row_count = sizeof rows / sizeof *rows,
                                          .env_prefix = CLIENT_ENVIRONMENT,
                                          .words_offset = offsetof(struct save_conf, words),
                                          .word_count_max = 1,
                                          .word_count_min = 1};

struct saving {
    const char *path;
    char *part;
    int fd;
    struct digest *digest;
    struct buf held; /* the last bytes so far: they may be the digest */
    uint64_t bytes;
    struct progress progress;
    struct grpc_request *stream; /* NULL: it has ended */
    struct loop_timer silence;
    int64_t heard_ns;
    struct client *client;
    enum status status;
    struct buf text; /* the server's */
    int write_error;
};

/* ---- what comes ---- */

static void take(struct saving *s, struct slice blob)
{
    s->bytes += blob.len;
    if (!s->write_error && !file_write_all(s->fd, blob.data, blob.len))
        s->write_error = errno;
    buf_append_slice(&s->held, blob);
    if (buf_len(&s->held) <= DIGEST_SHA256_BYTES)
        return;
    digest_add(s->digest, slice_of(buf_slice(&s->held).data, buf_len(&s->held) - DIGEST_SHA256_BYTES));
    buf_consume(&s->held, buf_len(&s->held) - DIGEST_SHA256_BYTES);
}

static void end(struct saving *s, enum status st)
{
    if (s->stream)
        grpc_cancel(s->stream);
    s->stream = NULL;
    s->status = st;
}

static void on_message(void *arg, struct slice message)
{
    struct saving *s = arg;
    Etcdserverpb__SnapshotResponse *r = etcdserverpb__snapshot_response__unpack(NULL, message.len, message.data);

    s->heard_ns = loop_now_ns(s->client->loop);
    if (!r) {
        end(s, ST_BAD_MESSAGE);
        return;
    }
    take(s, slice_of(r->blob.data, r->blob.len));
    progress_tell(&s->progress, "saving", s->bytes, 0); /* remaining_bytes is a guess: a packed store is half of its backup */
    etcdserverpb__snapshot_response__free_unpacked(r, NULL);
    if (s->write_error)
        end(s, ST_IO);
}

static void on_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct saving *s = arg;

    (void)message;
    s->stream = NULL;
    s->status = st;
    buf_append_slice(&s->text, text);
}

/* Without a connection nobody waits for longer than he has said. */
static void on_silence(void *arg)
{
    struct saving *s = arg;
    int64_t until_ns = s->heard_ns + SILENCE_NS;

    if (grpc_channel_is_connected(s->client->channel) && loop_now_ns(s->client->loop) < until_ns)
        loop_timer_set(s->client->loop, &s->silence, until_ns);
    else
        end(s, ST_DEADLINE);
}

static void receive(struct saving *s)
{
    struct loop *loop = s->client->loop;

    loop_timer_init(&s->silence, on_silence, s);
    s->heard_ns = loop_now_ns(loop);
    loop_timer_set(loop, &s->silence, s->heard_ns + s->client->conf->timeout_ns);
    s->stream = grpc_stream_open(s->client->channel, PATH_SNAPSHOT, false, on_message, on_end, s);
    grpc_stream_send(s->stream, slice_of(NULL, 0));
    grpc_stream_end(s->stream);
    while (s->stream)
        loop_run_once(loop, -1);
    loop_timer_cancel(loop, &s->silence);
}

/* ---- the file ---- */

/* Of the file that was asked for, unless an old part is in the way. */
static enum status fail(const struct saving *s, int error, struct error *ret_error)
{
    const char *path = s->fd < 0 && access(s->part, F_OK) == 0 ? s->part : s->path;

    return error_set(ret_error, ST_IO, "%s: cannot be written: %s", path, strerror(error));
}

/* The backup takes the place of what has that name: never of a device or a link, such as /dev/stdout. */
static enum status judge_name(const char *path, struct error *ret_error)
{
    struct stat st;

    if (lstat(path, &st) < 0 || S_ISREG(st.st_mode))
        return ST_OK;
    if (S_ISDIR(st.st_mode))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: is a directory: name a file in it", path);
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s: is no plain file, and the backup would take its place: give another name", path);
}

static bool is_whole(struct saving *s)
{
    uint8_t made[DIGEST_SHA256_BYTES];

    digest_end(s->digest, made);
    return buf_len(&s->held) == sizeof made && memcmp(made, buf_slice(&s->held).data, sizeof made) == 0;
}

static enum status give_name(const struct saving *s, struct error *ret_error)
{
    char *copy = mem_text(s->path);
    int dir = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok = fsync(s->fd) == 0 && rename(s->part, s->path) == 0 && dir >= 0 && fsync(dir) == 0;
    enum status st = ok ? ST_OK : fail(s, errno, ret_error);

    if (dir >= 0)
        close(dir);
    free(copy);
    return st;
}

static enum status fill(struct saving *s, struct error *ret_error)
{
    enum status st;

    receive(s);
    if (s->write_error)
        return fail(s, s->write_error, ret_error);
    st = client_explain(s->client, s->status, buf_slice(&s->text), ret_error);
    if (st == ST_OK && !is_whole(s))
        st = error_set(ret_error, ST_CORRUPT, "%s: what came is not what the member has sent: try again", s->path);
    return st == ST_OK ? give_name(s, ret_error) : st;
}

/* An etcd sends its own. */
static bool is_ours(const struct saving *s)
{
    char magic[BACKUP_MAGIC_BYTES];

    return pread(s->fd, magic, sizeof magic, 0) == sizeof magic && memcmp(magic, BACKUP_MAGIC, sizeof magic) == 0;
}

static enum status save(struct client *client, const char *path, struct error *ret_error)
{
    struct saving s = {.path = path, .client = client, .digest = digest_new_sha256()};
    struct buf part = {0}, shown = {0};
    enum status st;

    buf_printf(&part, "%s.part", path);
    s.part = mem_text(buf_text(&part));
    buf_fini(&part);
    s.fd = open(s.part, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    st = s.fd < 0 ? fail(&s, errno, ret_error) : fill(&s, ret_error);
    progress_end(&s.progress);
    if (st != ST_OK && s.fd >= 0)
        unlink(s.part);
    escape_name(slice_of_text(path), &shown);
    if (st == ST_OK)
        printf("%s: saved%s\n", buf_text(&shown), is_ours(&s) ? "" : "; it is a backup of etcd: etcdutl restores it, raftctl cannot");
    if (s.fd >= 0)
        close(s.fd);
    digest_free(s.digest);
    buf_fini(&shown);
    buf_fini(&s.held);
    buf_fini(&s.text);
    free(s.part);
    return st;
}

enum status save_command(int argc, char **argv, struct error *ret_error)
{
    struct save_conf conf = {0};
    struct client client = {0};
    enum status st = client_parse(&table, &conf, argc, argv, ret_error);

    if (st != ST_OK)
        return st;
    if (conf.help) {
        printf("usage: raftctl snapshot save FILE [OPTIONS]\nA backup of all that the cluster holds, from the first endpoint that "
               "answers.\n\n");
        options_print_help(&table);
        return ST_OK;
    }
    if (!conf.words[0])
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "to which file? raftctl snapshot save FILE");
    st = judge_name(conf.words[0], ret_error);
    if (st == ST_OK)
        st = client_open(&client, &conf.client, ret_error);
    if (st == ST_OK)
        st = save(&client, conf.words[0], ret_error);
    client_close(&client);
    return st;
}
