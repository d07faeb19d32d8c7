# SPDX-License-Identifier: Apache-2.0
"""Fixtures for the web page: members, a browser, and raftctl ui."""

import contextlib
import subprocess
import types
import urllib.parse

import chromium
import pytest
import raftctl
import servers
import web
from deployment import Deployment
from web import b64

FLAGS = ["--bcrypt-cost=4"]
MARKUP = '<img src=x onerror="window.ran=1"><script>window.ran=1</script>'


def page(node, fragment=""):
    return f"{node.client_url}/ui/{fragment}"


def put(node, key, value, token=None, **fields):
    """Returns the revision."""
    return int(web.call(node, "kv/put", token, key=b64(key), value=b64(value), **fields)["header"]["revision"])


def grant(node, token, key, end="", kind="READ"):
    web.call(node, "auth/role/grant", token, name="alice", perm={"permType": kind, "key": b64(key), "range_end": b64(end)})


@contextlib.contextmanager
def raftctl_ui(store, *options):
    """Runs raftctl ui. The result has its url and path, and the attributes of a node that web.py needs."""
    with subprocess.Popen(raftctl.command(store, "ui", *options), stdout=subprocess.PIPE, text=True) as process:
        try:
            url = process.stdout.readline().strip()
            parts = urllib.parse.urlsplit(url)
            yield types.SimpleNamespace(url=url, path=parts.path, client_port=parts.port, client_url=f"http://{parts.netloc}")
        finally:
            process.terminate()
    assert process.returncode == 0


@pytest.fixture
def node(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=FLAGS) as node:
        yield node


@pytest.fixture
def deployment(node, tmp_path):
    servers.wait_version_raised([node])
    with Deployment(node, tmp_path) as deployment:
        yield deployment


@pytest.fixture
def cluster(raftd, tmp_path):
    with servers.Cluster(raftd, 3, tmp_path, flags=FLAGS) as cluster:
        servers.wait_version_raised(cluster.nodes)
        yield cluster


@pytest.fixture(scope="session")
def shared_browser():
    if reason := chromium.why_not():
        pytest.skip(reason)
    with chromium.Browser() as browser:
        yield browser


@pytest.fixture
def browser(shared_browser):
    """A script error or a violation of the Content-Security-Policy fails the test."""
    shared_browser.resize(1280, 900)
    yield shared_browser
    shared_browser.run("sessionStorage.clear(); localStorage.clear()")
    shared_browser.driver.get("about:blank")
    assert shared_browser.errors() == []
