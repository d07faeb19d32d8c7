/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fills the small files of a data directory with arbitrary content, usually with a valid checksum. Each file must be read, or rejected
 * with an error message.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/crc32c.h"
#include "raftd/worker/commit_file.h"
#include "raftd/datadir/data_dir.h"
#include "raftd/datadir/incarnations.h"
#include "raftd/datadir/voters.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/temp_dir.h"

#define FILE_BYTES_MAX 4096

static const struct {
    const char *name, *magic;
} files[] = {{"identity", "RFTIDENT"}, {"met", "RFTMET\0\0"}, {"voters", "RFTVOTRS"}, {"current", ""},
             {"damaged", ""},          {"begun", ""},         {"commit", "RFTCOMIT"}};

/* 8 magic, 4 format, 4 checksum of what follows */
static void write_file(int dir_fd, unsigned which, struct reader *in)
{
    uint8_t data[16 + FILE_BYTES_MAX] = {0};
    bool is_sealed = files[which].magic[0] && draw_below(in, 8);
    size_t head = is_sealed ? 16 : 0;
    struct slice content = draw_bytes(in, draw_below(in, FILE_BYTES_MAX));
    int fd = openat(dir_fd, files[which].name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    if (content.len)
        memcpy(data + head, content.data, content.len);
    if (is_sealed) {
        memcpy(data, files[which].magic, 8);
        put_le32(put_le32(data + 8, 1 + (uint32_t)draw_below(in, 3)), crc32c(0, data + 16, content.len));
    }
    INVARIANT(fd >= 0 && write(fd, data, head + content.len) == (ssize_t)(head + content.len));
    close(fd);
}

static void read_files(const char *dir, int dir_fd)
{
    struct error error = {0};
    struct voters voters = {0};
    struct met met = {0}, again = {0};
    struct data_dir d = {0};

    if (met_load(&met, dir_fd, &error) == ST_OK) {
        INVARIANT(met.count <= PEER_MET_MAX && met_save(&met, dir_fd, &error) == ST_OK);
        INVARIANT(met_load(&again, dir_fd, &error) == ST_OK && again.count == met.count);
    } else {
        INVARIANT(error.text[0]);
    }
    (void)commit_file_read(&(struct data_dir){.member_fd = dir_fd});
    error.text[0] = 0;
    INVARIANT(voters_load(&voters, dir_fd, &error) == ST_OK || error.text[0]);
    error.text[0] = 0;
    if (data_dir_open(&d, dir, 1, &error) == ST_OK) {
        data_dir_get_damage(&d, &error);
        data_dir_close(&d);
    }
    INVARIANT(error.text[0]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader in = reader_of(slice_of(data, size));
    char dir[100], member[120];
    int dir_fd;

    INVARIANT(temp_dir_make(dir, sizeof dir, "fuzz"));
    snprintf(member, sizeof member, "%s/member", dir);
    INVARIANT(mkdir(member, 0700) == 0);
    dir_fd = open(member, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    while (reader_left(&in))
        write_file(dir_fd, (unsigned)draw_below(&in, sizeof files / sizeof *files), &in);
    read_files(dir, dir_fd);
    close(dir_fd);
    temp_dir_remove(dir);
    return 0;
}
