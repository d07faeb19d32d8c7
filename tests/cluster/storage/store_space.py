# SPDX-License-Identifier: Apache-2.0
"""Measures a store, compacts it, and probes its quota."""

import h2c
import kv
import servers

QUOTA_BYTES = 4 << 20
QUOTA_FLAG = f"--quota-backend-bytes={QUOTA_BYTES}"
VALUE = b"v" * (100 << 10)
USED_UP = "event=storage.quota_exceeded"


def compact(node, revision, physical=False):
    node.call(kv.COMPACT, h2c.field(1, revision) + h2c.field(2, int(physical)), timeout_seconds=servers.PATIENCE_SECONDS)


def stored_bytes(node):
    return sum(servers.bytes_in(path) for path in node.files("member/store*"))


def accepts(node, key, value=b"1"):
    try:
        return bool(node.call(kv.PUT, kv.put_message(key, value)))
    except h2c.CallFailed:
        return False


def has_logged(node, text):
    return text in node.log_path.read_text()
