/* SPDX-License-Identifier: Apache-2.0 */
/* The stream is written to FILE.part, which is renamed to FILE once its trailing digest is verified and it is synced. */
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
#define IDLE_TIMEOUT_NS (60 * NS_PER_S) /* a member may wait for its disk between two chunks */

struct save_conf {
    struct client_conf client;
    const char *words[1];
    bool help;
};

static const struct option_row rows[] = {
    CLIENT_OPTIONS(struct save_conf, client),
    {"help", OPTION_BOOL, offsetof(struct save_conf, help), "false", 0, 0, "Print this help."},
};
static const struct option_table table = CLIENT_OPTION_TABLE(struct save_conf, rows, 1);

struct download {
    const char *path;
    char *part;
    int fd;
    struct digest *digest;
    struct buf tail; /* the last bytes received, which may be the digest */
    uint64_t bytes;
    struct progress progress;
    struct grpc_request *stream; /* NULL: it has ended */
    struct loop_timer idle_timer;
    int64_t received_ns;
    struct client *client;
    enum status status;
    struct buf text; /* the server's error message */
    int write_error;
};

/* ---- receiving ---- */

static void write_chunk(struct download *s, struct slice blob)
{
    s->bytes += blob.len;
    if (!s->write_error && !file_write_all(s->fd, blob.data, blob.len))
        s->write_error = errno;
    buf_append_slice(&s->tail, blob);
    if (buf_len(&s->tail) <= DIGEST_SHA256_BYTES)
        return;
    digest_add(s->digest, slice_of(buf_slice(&s->tail).data, buf_len(&s->tail) - DIGEST_SHA256_BYTES));
    buf_consume(&s->tail, buf_len(&s->tail) - DIGEST_SHA256_BYTES);
}

static void end_stream(struct download *s, enum status st)
{
    if (s->stream)
        grpc_cancel(s->stream);
    s->stream = NULL;
    s->status = st;
}

static void on_message(void *arg, struct slice message)
{
    struct download *s = arg;
    Etcdserverpb__SnapshotResponse *r = etcdserverpb__snapshot_response__unpack(NULL, message.len, message.data);

    s->received_ns = loop_now_ns(s->client->loop);
    if (!r) {
        end_stream(s, ST_BAD_MESSAGE);
        return;
    }
    write_chunk(s, slice_of(r->blob.data, r->blob.len));
    /* remaining_bytes is only an estimate: a packed store is half the size of its backup */
    progress_update(&s->progress, "saving", s->bytes, 0);
    etcdserverpb__snapshot_response__free_unpacked(r, NULL);
    if (s->write_error)
        end_stream(s, ST_IO);
}

static void on_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct download *s = arg;

    (void)message;
    s->stream = NULL;
    s->status = st;
    buf_append_slice(&s->text, text);
}

/* Without a connection, the stream fails after --command-timeout; with one, after IDLE_TIMEOUT_NS without data. */
static void on_idle_timer(void *arg)
{
    struct download *s = arg;
    int64_t until_ns = s->received_ns + IDLE_TIMEOUT_NS;

    if (grpc_channel_is_connected(s->client->channel) && loop_now_ns(s->client->loop) < until_ns)
        loop_timer_set(s->client->loop, &s->idle_timer, until_ns);
    else
        end_stream(s, ST_DEADLINE);
}

static void receive(struct download *s)
{
    struct loop *loop = s->client->loop;

    loop_timer_init(&s->idle_timer, on_idle_timer, s);
    s->received_ns = loop_now_ns(loop);
    loop_timer_set(loop, &s->idle_timer, s->received_ns + s->client->conf->timeout_ns);
    s->stream = grpc_stream_open(s->client->channel, PATH_SNAPSHOT, false, on_message, on_end, s);
    grpc_stream_send(s->stream, slice_of(NULL, 0));
    grpc_stream_end(s->stream);
    while (s->stream)
        loop_run_once(loop, -1);
    loop_timer_cancel(loop, &s->idle_timer);
}

/* ---- the file ---- */

/* Reports a write error. It names the requested file, unless an old FILE.part could not be opened. */
static enum status fail(const struct download *s, int error, struct error *ret_error)
{
    const char *path = s->fd < 0 && access(s->part, F_OK) == 0 ? s->part : s->path;

    return error_set(ret_error, ST_IO, "%s: cannot write the file: %s", path, strerror(error));
}

/* The backup replaces whatever has this name, so this rejects devices and links such as /dev/stdout. */
static enum status validate_path(const char *path, struct error *ret_error)
{
    struct stat st;

    if (lstat(path, &st) < 0 || S_ISREG(st.st_mode))
        return ST_OK;
    if (S_ISDIR(st.st_mode))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: this is a directory; specify a file name", path);
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s: refusing to replace a link, pipe or device; specify a regular file", path);
}

static bool digest_matches(struct download *s)
{
    uint8_t computed[DIGEST_SHA256_BYTES];

    digest_end(s->digest, computed);
    return buf_len(&s->tail) == sizeof computed && memcmp(computed, buf_slice(&s->tail).data, sizeof computed) == 0;
}

static enum status commit_file(const struct download *s, struct error *ret_error)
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

static enum status download_file(struct download *s, struct error *ret_error)
{
    enum status st;

    receive(s);
    if (s->write_error)
        return fail(s, s->write_error, ret_error);
    st = client_explain(s->client, s->status, buf_slice(&s->text), ret_error);
    if (st == ST_OK && !digest_matches(s))
        st = error_set(ret_error, ST_CORRUPT, "%s: the downloaded backup does not match its SHA-256 checksum and was discarded; try again",
                       s->path);
    return st == ST_OK ? commit_file(s, ret_error) : st;
}

/* Returns false for a backup from etcd, which has its own format. */
static bool is_raftd_backup(const struct download *s)
{
    char magic[BACKUP_MAGIC_BYTES];

    return pread(s->fd, magic, sizeof magic, 0) == sizeof magic && memcmp(magic, BACKUP_MAGIC, sizeof magic) == 0;
}

static enum status save(struct client *client, const char *path, struct error *ret_error)
{
    struct download s = {.path = path, .client = client, .digest = digest_new_sha256()};
    struct buf part = {0}, shown = {0};
    enum status st;

    buf_printf(&part, "%s.part", path);
    s.part = mem_text(buf_text(&part));
    buf_fini(&part);
    s.fd = open(s.part, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    st = s.fd < 0 ? fail(&s, errno, ret_error) : download_file(&s, ret_error);
    progress_end(&s.progress);
    if (st != ST_OK && s.fd >= 0)
        unlink(s.part);
    escape_name(slice_of_text(path), &shown);
    if (st == ST_OK)
        printf("%s: saved%s\n", buf_text(&shown),
               is_raftd_backup(&s) ? "" : "; this is an etcd snapshot, which etcdutl can restore but raftctl cannot");
    if (s.fd >= 0)
        close(s.fd);
    digest_free(s.digest);
    buf_fini(&shown);
    buf_fini(&s.tail);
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
        printf("usage: raftctl snapshot save FILE [OPTIONS]\n"
               "Save a backup of the cluster's keys, history, leases, users and roles from the first endpoint that responds.\n\n");
        options_print_help(&table);
        return ST_OK;
    }
    if (!conf.words[0])
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "missing argument FILE; usage: raftctl snapshot save FILE");
    st = validate_path(conf.words[0], ret_error);
    if (st == ST_OK)
        st = client_open(&client, &conf.client, ret_error);
    if (st == ST_OK)
        st = save(&client, conf.words[0], ret_error);
    client_close(&client);
    return st;
}
