/* SPDX-License-Identifier: Apache-2.0 */
/*
 * To start diff(1) takes far longer than to compare two small files, so one run compares a batch of pairs:
 *
 *     diff -u --to-file=/proc/RAFTCTL/fd /proc/self/fd/5 /proc/self/fd/7 ...
 *
 * That compares each operand with the file of the same name in the directory. A descriptor holds the old value in diff, and the same number
 * holds the new value in raftctl. The output has one section for each pair, whose first line has the old label.
 */
#include "ctl/config/text_diff.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/escape.h"
#include "common/rng.h"

static bool has_compared(const struct subprocess *p)
{
    return WIFEXITED(p->status) && WEXITSTATUS(p->status) <= 1;
}

/* ---- one run for a batch ---- */

static void close_files(struct text_diff *t)
{
    while (t->file_count)
        subprocess_file_close(&t->files[--t->file_count]);
}

void text_diff_fini(struct text_diff *t)
{
    close_files(t);
    buf_fini(&t->output);
}

static bool fill_file(struct text_diff *t, size_t at, struct slice value)
{
    struct error ignored;

    if (at < t->file_count)
        return subprocess_file_replace(&t->files[at], value);
    return subprocess_file_open(&t->files[t->file_count++], "diff", value, &ignored) == ST_OK;
}

/* Returns the offset of `label` in the text, or the text's length. */
static size_t find_label(struct slice text, const char *label)
{
    const uint8_t *found = text.len ? memmem(text.data, text.len, label, strlen(label)) : NULL;

    return found ? (size_t)(found - text.data) : text.len;
}

/* Returns the length of the first section of some output. */
static size_t section_len(const struct text_diff *t, struct slice output)
{
    struct slice rest = output;
    size_t len;

    slice_cut_at(&rest, '\n');
    len = output.len - rest.len + find_label(rest, t->old_label);
    while (len < output.len && output.data[len - 1] != '\n')
        len--;
    return len;
}

static size_t count_sections(const struct text_diff *t)
{
    size_t count = 0;

    for (struct slice rest = buf_slice(&t->output); rest.len; rest = slice_behind(rest, section_len(t, rest)))
        count++;
    return count;
}

/* getpid() would be wrong if /proc belongs to another PID namespace. */
static bool append_own_descriptors(struct buf *out)
{
    char pid[sizeof "2147483647"] = {0};

    if (readlink("/proc/self", pid, sizeof pid - 1) <= 0)
        return false;
    buf_printf(out, "/proc/%s/fd", pid);
    return true;
}

static bool run_batch(struct text_diff *t, const struct text_pair *pairs, size_t count)
{
    CLEANUP(buf_fini) struct buf directory = {0};
    bool has_directory = append_own_descriptors(&directory);
    const char *const first[] = {"diff", "-u", "--label", t->old_label, "--label", t->new_label, "--to-file", buf_text(&directory)};
    const char *argv[COUNT_OF(first) + TEXT_DIFF_PAIRS_MAX + 1] = {0};
    struct subprocess_dup dups[TEXT_DIFF_PAIRS_MAX];
    struct subprocess p = {.argv = argv,
                           .streams = {SUBPROCESS_DISCARD, SUBPROCESS_CAPTURE, SUBPROCESS_DISCARD},
                           .dups = dups,
                           .dup_count = count,
                           .limit_s = SUBPROCESS_LONG_S};
    struct error ignored;

    if (!has_directory)
        return false;
    memcpy(argv, first, sizeof first);
    for (size_t i = 0; i < count; i++) {
        if (!fill_file(t, 2 * i, pairs[i].old) || !fill_file(t, 2 * i + 1, pairs[i].new))
            return false;
        dups[i] = (struct subprocess_dup){.from = t->files[2 * i].fd, .to = t->files[2 * i + 1].fd};
        argv[COUNT_OF(first) + i] = t->files[2 * i + 1].path;
    }
    return subprocess_run(&p, &t->output, &ignored) == ST_OK && has_compared(&p) && count_sections(t) == count;
}

/* A batch fails with BusyBox's diff, under a low limit on descriptors, or if other processes may not read those of raftctl. */
void text_diff_prepare(struct text_diff *t, const struct text_pair *pairs, size_t count)
{
    uint64_t secret;

    INVARIANT(count <= TEXT_DIFF_PAIRS_MAX && !buf_len(&t->output));
    if (count < 2 || t->has_batch_failed)
        return;
    secret = rng_seed_from_system();
    snprintf(t->old_label, sizeof t->old_label, "old%016" PRIx64, secret);
    snprintf(t->new_label, sizeof t->new_label, "new%016" PRIx64, secret);
    t->has_batch_failed = !run_batch(t, pairs, count);
    if (!t->has_batch_failed)
        return;
    buf_clear(&t->output);
    close_files(t);
}

/* Moves the next section of the batch to `out`, with the real labels. A translated message may have them in either order. */
static void take_section(struct text_diff *t, const char *old_label, const char *new_label, struct buf *out)
{
    size_t len = section_len(t, buf_slice(&t->output));
    struct slice rest = slice_of(buf_slice(&t->output).data, len);

    for (;;) {
        size_t old_at = find_label(rest, t->old_label), new_at = find_label(rest, t->new_label);
        size_t at = old_at < new_at ? old_at : new_at;

        buf_append(out, rest.data, at);
        if (at == rest.len)
            break;
        buf_append_text(out, at == old_at ? old_label : new_label);
        rest = slice_behind(rest, at + strlen(t->old_label));
    }
    buf_consume(&t->output, len);
}

/* ---- printing ---- */

static enum status run_for_pair(const struct text_pair *pair, const char *old_label, const char *new_label, struct buf *out,
                                struct error *ret_error)
{
    CLEANUP(subprocess_file_close) struct subprocess_file from = {.fd = -1}, to = {.fd = -1};
    const char *const argv[] = {"diff", "-u", "--label", old_label, "--label", new_label, from.path, to.path, NULL};
    struct subprocess p = {.argv = argv,
                           .streams = {[STDOUT_FILENO] = SUBPROCESS_CAPTURE},
                           .advice = "install diffutils, or use --brief",
                           .limit_s = SUBPROCESS_LONG_S};

    RETURN_IF_ERROR(subprocess_file_open(&from, "diff", pair->old, ret_error));
    RETURN_IF_ERROR(subprocess_file_open(&to, "diff", pair->new, ret_error));
    RETURN_IF_ERROR(subprocess_run(&p, out, ret_error));
    if (!has_compared(&p))
        return error_set(ret_error, ST_IO, "%s: diff failed; use --brief to list only the names", new_label);
    return ST_OK;
}

static void print_escaped(struct slice text)
{
    CLEANUP(buf_fini) struct buf out = {0};

    for (size_t len; text.len; text = slice_behind(text, len))
        if (escape_classify(text, &len) == CHAR_PRINTABLE || text.data[0] == '\t' || text.data[0] == '\n')
            buf_append(&out, text.data, len);
        else
            escape_name(slice_of(text.data, len), &out);
    fputs(buf_text(&out), stdout);
}

enum status text_diff_print(struct text_diff *t, const struct text_pair *pair, const char *old_label, const char *new_label,
                            struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf output = {0};

    if (buf_len(&t->output))
        take_section(t, old_label, new_label, &output);
    else
        RETURN_IF_ERROR(run_for_pair(pair, old_label, new_label, &output, ret_error));
    if (isatty(STDOUT_FILENO))
        print_escaped(buf_slice(&output));
    else
        fwrite(buf_text(&output), 1, buf_len(&output), stdout);
    return ST_OK;
}
