# SPDX-License-Identifier: Apache-2.0
"""Mounts of a single file, as by `docker -v`, and on one, as by systemd's InaccessiblePaths, when the file changes while it is open."""

import os

import pytest
from bind_mounts import bind_mount
from conftest import read, sh, wait_until, write
from late_events import opened
from timers import catch_up

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@pytest.fixture(params=["allow_other", "rw"])
def mount(request, store, mount_on):
    return mount_on(store.followers()[0], request.param)


@pytest.fixture
def target(tmp_path):
    (tmp_path / "target").touch()
    return tmp_path / "target"


def assert_shows(path, content):
    """close(2) returns before raftfs learns of it."""
    wait_until(f"the size is {len(content)}", lambda: os.stat(path).st_size == len(content))
    assert read(path) == content


@pytest.mark.parametrize("view", ["", ".linearizable"])
@pytest.mark.parametrize("writer", ["this mount", "another mount", "the bind mount"])
def test_a_bound_file_follows_its_file_after_the_reader_has_left(mount, there, target, view, writer):
    write(mount.at("f"), b"the first content")
    catch_up(there)
    path = {"this mount": mount.at("f"), "another mount": there.at("f"), "the bind mount": target}[writer]
    with bind_mount(mount.at(view, "f"), target):
        with opened(target) as fd:
            assert os.stat(target).st_size == len(os.pread(fd, 99, 0))
            write(path, b"short")
            catch_up(mount)
            assert os.pread(fd, os.fstat(fd).st_size, 0) == b"the first content"
            os.stat(target)
        assert_shows(target, b"short")
        for content in (b"longer than the first content", b"", b"last"):
            sh(f"printf %s '{content.decode()}' >{path}; sync {path}")
            catch_up(mount)
            assert_shows(target, content)
            assert os.stat(target).st_mtime_ns == os.stat(mount.at("f")).st_mtime_ns


def test_a_bound_log_grows_after_a_local_append_beside_a_reader(mount, there, target):
    write(mount.at("log"), b"1\n")
    with bind_mount(mount.at("log"), target):
        with opened(target):
            sh("echo 2 >>log", cwd=mount.path)
        catch_up(there)
        sh("echo 3 >>log", cwd=there.path)
        catch_up(mount)
        assert_shows(target, b"1\n2\n3\n")
        os.stat(target)
        with opened(target) as fd:
            sh("echo 4 >>log", cwd=there.path)
            catch_up(mount)
            assert os.pread(fd, 99, 0) == b"1\n2\n3\n4\n"


def test_a_bound_file_takes_a_write_although_only_its_size_is_cached(mount, there, target):
    write(mount.at("f"), b"old")
    catch_up(there)
    with bind_mount(mount.at("f"), target):
        with opened(target):
            write(there.at("f"), b"x" * 100_000)
            catch_up(mount)
        wait_until("the size is new", lambda: os.listdir(mount.path) and os.stat(target).st_size == 100_000)
        sh(f"printf y >>{target}")
        assert_shows(target, b"x" * 100_000 + b"y")


def test_a_bound_file_outlasts_its_removal(mount, there, target):
    write(mount.at("f"), b"old")
    catch_up(there)
    with bind_mount(mount.at("f"), target):
        with opened(target):
            write(there.at("f"), b"newer")
            catch_up(mount)
        assert_shows(target, b"newer")
        os.unlink(there.at("f"))
        catch_up(mount)
        assert os.stat(target).st_size == len(b"newer")


def test_a_mount_that_hides_a_directory_outlasts_an_overwrite_in_it(mount, there, tmp_path):
    """A mount on the file itself does not: the name gets another inode, and the kernel then detaches what is mounted on it."""
    sh("mkdir secrets; echo old >secrets/key", cwd=mount.path)
    catch_up(there)
    (tmp_path / "empty").mkdir()
    with opened(mount.at("secrets/key")), bind_mount(tmp_path / "empty", mount.at("secrets")):
        write(there.at("secrets/key"), b"new")
        mount.wait_idle()
        assert os.listdir(mount.at("secrets")) == []
