# SPDX-License-Identifier: Apache-2.0
# ruff: noqa: F811
"""The offline cache has whole revisions, in whatever order responses and events arrive."""

import concurrent.futures
import os

import kv
import pytest
import servers
from conftest import sh, wait_until, write
from file_calls import exchange
from late_events import LateResponse, other, proxy  # noqa: F401


@pytest.fixture
def keep(tmp_path):
    return f"keep={tmp_path}/kept"


def test_the_offline_cache_has_the_files_of_exchanged_directories(alone, mount_on, other, keep):
    sh("mkdir a b; echo 1 >a/f; echo 2 >b/f; chmod 600 a/f; chmod 640 b/f", cwd=other.path)
    mount = mount_on(alone, keep)
    mount.wait_idle()
    exchange(other, "a", "b")
    mount.wait_idle()
    alone.stop()
    look, expected = "cat a/f b/f; stat -c %a a/f b/f", ["2", "1", "640", "600"]
    assert sh(look, cwd=mount.path).stdout.split() == expected
    mount.close()
    assert sh(look, cwd=mount_on(alone, keep).path).stdout.split() == expected


def test_an_outage_separates_no_cached_content_from_its_mode(proxy, mount_on, other, keep):
    sh("echo public >file; umask 77; echo secret >new", cwd=other.path)
    mount = mount_on(proxy, keep)
    mount.wait_idle()
    proxy.last_word = b"file"
    os.rename(other.at("new"), other.at("file"))
    wait_until("the mount tries to reconnect", lambda: proxy.refusals)
    assert sh("stat -c %a file; cat file", cwd=mount.path).stdout.split() in (["644", "public"], ["600", "secret"])


def test_a_late_response_brings_no_deleted_file_back_into_the_offline_cache(raftd, mount_on, prefix, tmp_path, keep, clock):
    with servers.Node(raftd, tmp_path) as node, LateResponse(node.client_port) as proxy, node.channel() as channel:
        key, mount = f"{prefix}f".encode(), mount_on(proxy, keep, clock=clock)
        mount.wait_idle()
        with clock.slowed(), concurrent.futures.ThreadPoolExecutor(1) as pool, open(mount.at(".watch/f"), "rb") as events:
            writing = pool.submit(write, mount.at("f"), b"late")
            assert b"put" in events.readline()
            kv.delete(channel, key)
            assert b"delete" in events.readline()
            proxy.is_released.set()
            kv.put(channel, f"{prefix}g".encode(), b"")  # its event makes the proxy send the response
            writing.result()
        mount.wait_idle()
    assert os.listdir(mount.path) == ["g"]
