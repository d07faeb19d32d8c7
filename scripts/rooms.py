# SPDX-License-Identifier: Apache-2.0
"""The rooms, and what each may use: the one table that check-includes (words) and check-links (the linker's view) go by.

A room is a directory; those below it that are no rooms themselves are its subjects."""

import os

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))

MAY_USE = {
    "common": set(),
    "raft": {"common"},
    "mvcc": {"common"},
    "net": {"common"},
    "proto": {"common"},
    "auth": {"common", "mvcc", "proto", "net"},
    "raftd/wal": {"common", "raft"},
    "raftd/state": {"common", "raft", "mvcc", "proto", "auth"},
    "raftd/node": {"common", "raft", "mvcc", "proto", "auth", "raftd/state", "raftd/wal"},
    "raftd/peer": {"common", "raft", "net"},
    "raftd/convert": {"common", "raft", "mvcc", "proto", "auth", "net", "raftd/state", "raftd/node"},
    "raftd/api": {"common", "raft", "mvcc", "proto", "auth", "net", "web", "raftd/state", "raftd/node", "raftd/convert"},
    "raftd": {"common", "raft", "mvcc", "proto", "auth", "net", "raftd/wal", "raftd/state", "raftd/node", "raftd/peer", "raftd/api", "raftd/convert"},
    "ctl": {"common", "raft", "mvcc", "proto", "auth", "net", "raftd/state", "raftd/node", "raftd/convert", "raftd", "fskeys", "web"},
    "web": {"common", "net", "proto"},
    "fskeys": {"common", "net", "proto"},
    "fsd": {"common", "net", "proto", "fskeys"},
}

# Whoever includes a header that starts so must be one of these; a file instead of a room is the one door in its room.
HEADERS = {
    "event2/": {"net"},
    "event.h": {"net"},
    "nghttp2/": {"net"},
    "zlib.h": {"net/http/gunzip.c"},
    "openssl/": {"net", "auth"},
    "crypt.h": {"auth/password.c"},
    "json": {"auth", "proto/json_fields.c", "common/strict_json.c", "proto/json_decode.c"},
    "llhttp.h": {"net/http/http1_parser.c"},
    "tdb.h": {"mvcc/segment/dbfile.c"},
    "yaml.h": {"raftd/config/conf_file.c"},
    "fuse": {"fsd"},
    "protobuf-c/": {"proto"},
    "sys/socket.h": {"net", "raftd/peer", "raftd/sandbox/syscall_filter.c", "fsd"},
}

# The same of the libraries' functions, for the linker's view. Generated code and who packs messages use protobuf-c.
SYMBOLS = {
    "event_": {"net"},
    "evbuffer_": {"net"},
    "evthread_": {"net"},
    "nghttp2_": {"net"},
    "inflate": {"net"},
    "EVP_": {"net", "auth"},
    "SSL_": {"net"},
    "crypt_": {"auth"},
    "SHA": {"net"},
    "tdb_": {"mvcc"},
    "yaml_": {"raftd"},
    "json_": {"auth", "common", "proto"},
    "llhttp_": {"net"},
    "fuse_": {"fsd"},
    "protobuf_c_": {"proto", "auth", "raftd/state", "raftd/node", "raftd/api", "raftd", "fskeys", "fsd", "ctl"},
}

# What the replicated part may not even be able to do: read a clock, draw a random number, and in raft/ any I/O at all.
CLOCK_AND_CHANCE = {"clock_gettime", "gettimeofday", "time", "rand", "random", "getrandom", "rand_r", "localtime"}
INPUT_OUTPUT = {"open", "openat", "read", "write", "pread", "pwrite", "socket", "send", "recv", "fopen", "printf", "puts"}
MAY_NOT_CALL = {
    "raft": CLOCK_AND_CHANCE | INPUT_OUTPUT | {"log_write", "rng_seed_from_system"},
    "mvcc": CLOCK_AND_CHANCE | {"socket", "printf", "fprintf", "log_write", "rng_seed_from_system"},
    "raftd/state": CLOCK_AND_CHANCE | INPUT_OUTPUT | {"log_write", "rng_seed_from_system"},
    "raftd/node": CLOCK_AND_CHANCE | INPUT_OUTPUT,
}


def is_library_of(room, name):
    """libraft.a; and a room may be split: libfsd.a, libfsd-pure.a."""
    base = os.path.basename(room)
    return name == f"lib{base}.a" or (name.startswith(f"lib{base}-") and name.endswith(".a"))
