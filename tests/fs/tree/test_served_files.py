# SPDX-License-Identifier: Apache-2.0
"""nginx serves whole versions of a changing file with the setting in raftfs(8), or if the file is replaced by a rename."""

import contextlib
import http.client
import os
import pathlib
import re
import shutil
import socket
import subprocess

import pytest
from conftest import WAIT_SECONDS, refusal, wait_until, write

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "doc/raftfs.8"
CONFIGURATION = """
daemon off; master_process off; pid pid; events {{}}
http {{
    access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
    sendfile on; {cache}
    server {{ listen unix:{address} sndbuf=16k; location / {{ root {root}; {settings} }} }}
}}
"""
RENUMBERING_SECONDS = 2  # after which an overwrite gives the file a new inode number
CACHE = "open_file_cache max=10; open_file_cache_valid 0;"

pytestmark = pytest.mark.full


@contextlib.contextmanager
def serving(mount, directory, way_out, cache=""):
    """Yields a function that requests the file f, and returns the response with its body unread."""

    def get():
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(WAIT_SECONDS)
            connection.connect(f"{directory}/s")
            connection.sendall(b"GET /f HTTP/1.0\r\n\r\n")
            response = http.client.HTTPResponse(connection)
            response.begin()
            return response

    if not shutil.which("nginx"):
        pytest.skip("no nginx (Debian: nginx-light)")
    settings = "".join(f"{line};" for line in re.findall(r"\\fB(\w+ off)\\fR", MANUAL.read_text())) if way_out == "settings" else ""
    (directory / "conf").write_text(CONFIGURATION.format(cache=cache, address=directory / "s", root=mount.path, settings=settings))
    with subprocess.Popen(["nginx", "-p", directory, "-c", "conf", "-e", "stderr"]) as nginx:
        try:
            wait_until("nginx listens", lambda: not refusal(lambda: get().read()))
            yield get
        finally:
            nginx.kill()


def change(there, mount, way_out, content):
    write(there.at("new" if way_out == "rename" else "f"), content)
    if way_out == "rename":
        os.rename(there.at("new"), there.at("f"))
    mount.wait_idle()


@pytest.mark.parametrize("way_out", [None, "rename"])
def test_a_cached_descriptor_is_replaced(store, mount_on, there, tmp_path, clock, way_out):
    mount = mount_on(store.followers()[0], "allow_other", clock=clock)
    change(there, mount, way_out, b"limit=100\n")
    with serving(mount, tmp_path, way_out, CACHE) as get:
        assert get().read() == b"limit=100\n"
        for content in (b"limit=5\n", b"limit=6\n", b"limit=1000\n"):
            change(there, mount, way_out, content)
            clock.advance(RENUMBERING_SECONDS)
            mount.counters()
            assert get().read() == content


@pytest.mark.parametrize("way_out", ["settings", "rename"])
def test_a_slow_download_keeps_its_version(store, mount_on, there, tmp_path, way_out):
    mount = mount_on(store.followers()[0], "inotify,default_permissions")
    old, new = b"o" * 1_000_000, b"n" * 1_000_000
    change(there, mount, way_out, old)
    with serving(mount, tmp_path, way_out) as get, get() as slow:
        start = slow.read(1)
        change(there, mount, way_out, new)
        assert get().read().count(b"n") == len(new)
        assert (start + slow.read()).count(b"o") == len(old)
