/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stream is written to FILE.part, which is renamed to FILE once it has been synced and read back. Standard output cannot be read back,
 * so that stream is verified while it passes.
 */
#include "ctl/data/save.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/codec.h"
#include "common/escape.h"
#include "common/file.h"
#include "common/progress.h"
#include "common/units.h"
#include "ctl/client/client.h"
#include "ctl/client/rpc.h"
#include "ctl/data/output_file.h"
#include "fskeys/request.h"
#include "net/tls/digest.h"
#include "proto/rpc.pb-c.h"
#include "raftd/convert/backup_info.h"
#include "raftd/convert/etcd/bolt_reader.h"

#define IDLE_TIMEOUT_NS (60 * NS_PER_S) /* a member may wait for its disk between two chunks */
#define EMPTY_REVISION 1                /* of a store that has never had a key */

struct save_conf {
    struct client_conf client;
    const char *words[1];
};

struct download {
    struct output_file file;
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
    uint64_t confirmed_connection; /* the client's connection_count at the linearizable read; 0: that failed */
    bool is_unconfirmed;
    bool is_verifying; /* verify_stream is running */
    struct buf unread; /* the bytes that it has yet to read */
};

/* ---- receiving ---- */

static void write_chunk(struct download *s, struct slice blob)
{
    s->bytes += blob.len;
    if (!s->write_error && !file_write_all(s->file.fd, blob.data, blob.len))
        s->write_error = errno;
    if (s->is_verifying)
        buf_append_slice(&s->unread, blob);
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

    if (!r) {
        end_stream(s, ST_BAD_MESSAGE);
        return;
    }
    write_chunk(s, slice_of(r->blob.data, r->blob.len));
    s->is_unconfirmed |= r->unconfirmed || s->confirmed_connection != s->client->connection_count;
    s->received_ns = clock_monotonic_ns(); /* a pipe may have blocked the write for long */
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

/* Receives until that many bytes are unread, or the stream has ended. */
static void await_bytes(struct download *s, size_t count)
{
    while (s->stream && buf_len(&s->unread) < count)
        loop_run_once(s->client->loop, -1);
}

static ssize_t read_stream(void *arg, char *ret_bytes, size_t len)
{
    struct download *s = arg;

    await_bytes(s, 1);
    if (len > buf_len(&s->unread))
        len = buf_len(&s->unread);
    put_bytes((uint8_t *)ret_bytes, buf_slice(&s->unread).data, len);
    buf_consume(&s->unread, len);
    return (ssize_t)len;
}

/* Reads a raftd backup as a restore would. An etcd snapshot needs random access, so only its checksum protects it. */
static enum status verify_stream(struct download *s, struct error *ret_error)
{
    struct backup_file backup;
    CLEANUP(backup_info_fini) struct backup_info info = {0};
    struct error why;
    enum status st = ST_OK;

    s->is_verifying = true;
    await_bytes(s, BACKUP_MAGIC_BYTES);
    if (slice_has_prefix(buf_slice(&s->unread), slice_of_text(BACKUP_MAGIC))) {
        FILE *file = fopencookie(s, "r", (cookie_io_functions_t){.read = read_stream});

        INVARIANT(file != NULL);
        backup_file_adopt(&backup, file, s->file.path);
        st = backup_verify(&backup, "checking", &info, &why);
        st = output_file_note_verified(&s->file, st, &info, &why, ret_error);
        backup_file_close(&backup);
    }
    s->is_verifying = false;
    buf_fini(&s->unread);
    return st;
}

/* Returns the result of verify_stream. That of the call is in s->status. */
static enum status receive(struct download *s, struct error *ret_error)
{
    struct loop *loop = s->client->loop;
    enum status st;

    loop_timer_init(&s->idle_timer, on_idle_timer, s);
    s->received_ns = loop_now_ns(loop);
    loop_timer_set(loop, &s->idle_timer, s->received_ns + s->client->conf->timeout_ns);
    s->stream = grpc_stream_open(s->client->channel, rpc_methods[RPC_SNAPSHOT].path, false, on_message, on_end, s);
    grpc_stream_send(s->stream, slice_of(NULL, 0));
    grpc_stream_end(s->stream);
    st = s->file.part ? ST_OK : verify_stream(s, ret_error);
    await_bytes(s, SIZE_MAX);
    loop_timer_cancel(loop, &s->idle_timer);
    return st;
}

/* ---- the file ---- */

static bool digest_matches(struct download *s)
{
    uint8_t computed[DIGEST_SHA256_BYTES];

    digest_end(s->digest, computed);
    return buf_len(&s->tail) == sizeof computed && memcmp(computed, buf_slice(&s->tail).data, sizeof computed) == 0;
}

/*
 * etcd sends whatever it has. After a linearizable read, that includes every acknowledged write. The read also moves the client on from a
 * member that serves no calls. Fails only if no member is reachable.
 */
static enum status confirm_member(struct download *s, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    enum status st;

    current_check_request(&request, slice_of(NULL, 0));
    st = client_try_call(s->client, PATH_RANGE, buf_slice(&request));
    failover_stop(s->client->failover); /* a download cannot continue on another member */
    if (st == ST_OK)
        s->confirmed_connection = s->client->connection_count;
    return st == ST_UNREACHABLE ? client_explain(s->client, st, slice_of(NULL, 0), ret_error) : ST_OK;
}

static enum status reject_if_empty(const struct download *s, struct error *ret_error)
{
    if (!s->is_unconfirmed || s->file.revision != EMPTY_REVISION)
        return ST_OK;
    return error_set(ret_error, ST_NO_LEADER,
                     "%s: not saved, because the member has no keys and could not confirm with a quorum that it is current; save from "
                     "another member",
                     s->file.path);
}

static void download_fini(struct download *s)
{
    if (s->file.part) /* not standard output */
        output_file_close(&s->file);
    digest_free(s->digest);
    buf_fini(&s->tail);
    buf_fini(&s->text);
}

static enum status download_file(struct download *s, struct error *ret_error)
{
    struct error why;
    enum status verified;

    RETURN_IF_ERROR(confirm_member(s, ret_error));
    s->digest = digest_new_sha256();
    verified = receive(s, &why);
    progress_end(&s->progress);
    if (s->write_error)
        return output_file_fail(&s->file, s->write_error, ret_error);
    if (s->status == ST_PERMISSION_DENIED)
        return error_set(ret_error, s->status, RPC_NEEDS_ROOT_TEXT);
    RETURN_IF_ERROR(client_explain(s->client, s->status, buf_slice(&s->text), ret_error));
    if (!digest_matches(s))
        return error_set(ret_error, ST_CORRUPT, "%s: the downloaded backup does not match its SHA-256 checksum; try again", s->file.path);
    return verified == ST_OK ? ST_OK : error_set(ret_error, verified, "%s", why.text);
}

static void warn_if_unconfirmed(const struct download *s)
{
    if (!s->is_unconfirmed)
        return;
    fputs("raftctl: warning: the member could not confirm with a quorum that it is current, so the backup may lack recent writes; ",
          stderr);
    if (s->file.written_ns)
        fprintf(stderr, "its last write is from %s\n", units_format_utc(s->file.written_ns / NS_PER_S).text);
    else if (s->file.revision)
        fprintf(stderr, "it ends at revision %" PRId64 "\n", s->file.revision);
    else
        fputs("raftctl snapshot status shows its revision\n", stderr);
}

enum status backup_save(struct client *client, const char *path, bool is_quiet, struct error *ret_error)
{
    CLEANUP(download_fini) struct download s = {.client = client};
    CLEANUP(buf_fini) struct buf shown = {0};

    RETURN_IF_ERROR(output_file_open(&s.file, path, ret_error));
    RETURN_IF_ERROR(download_file(&s, ret_error));
    RETURN_IF_ERROR(output_file_verify_backup(&s.file, ret_error));
    RETURN_IF_ERROR(reject_if_empty(&s, ret_error));
    RETURN_IF_ERROR(output_file_commit(&s.file, ret_error));
    warn_if_unconfirmed(&s);
    if (is_quiet)
        return ST_OK;
    escape_name(slice_of_text(path), &shown);
    printf("%s: saved%s\n", buf_text(&shown),
           bolt_has_magic(s.file.fd) && !s.file.needs_etcd ? "; this is an etcd snapshot, which both raftctl and etcdutl can restore" : "");
    return ST_OK;
}

static enum status save_to_stdout(struct client *client, struct error *ret_error)
{
    CLEANUP(download_fini) struct download s = {.client = client, .file = {.path = "standard output", .fd = STDOUT_FILENO}};

    RETURN_IF_ERROR(download_file(&s, ret_error));
    RETURN_IF_ERROR(reject_if_empty(&s, ret_error));
    warn_if_unconfirmed(&s);
    return ST_OK;
}

static enum status run_save(struct command_call *call, struct error *ret_error)
{
    const struct save_conf *conf = call->conf;
    bool is_stdout = strcmp(conf->words[0], "-") == 0;

    if (is_stdout && isatty(STDOUT_FILENO))
        return error_set(ret_error, ST_BAD_ARGUMENT, "refusing to write a backup to a terminal; redirect the output, or specify a file");
    if (!is_stdout)
        RETURN_IF_ERROR(output_file_validate(conf->words[0], ret_error));
    RETURN_IF_ERROR(client_open(call->client, &conf->client, ret_error));
    return is_stdout ? save_to_stdout(call->client, ret_error) : backup_save(call->client, conf->words[0], false, ret_error);
}

const struct command save_command = {
    .name = "snapshot save",
    .arguments = "FILE",
    .summary = "Save a backup of a running cluster.",
    .details = "It has the keys, history, leases, users and roles of the first endpoint that responds. The FILE - is standard output.",
    .example = "raftctl snapshot save backup.db",
    .kind = COMMAND_CONNECTS_ITSELF,
    COMMAND_CONF(struct save_conf),
    .run_fn = run_save,
};
