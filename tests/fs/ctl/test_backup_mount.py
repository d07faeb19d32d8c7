# SPDX-License-Identifier: Apache-2.0
"""`raftfs BACKUP DIR` shows a backup and its history to one user, changes nothing in it, and leaves nothing behind."""

import contextlib
import errno
import os
import pathlib
import shutil
import subprocess
import tarfile
import tempfile

import mounts
import pytest
import raftctl
import servers
from access.local_users import USER
from conftest import WAIT_SECONDS, read, refusal, sh, wait_until, write

RELEASED = pathlib.Path(__file__).resolve().parents[2] / "released"
WEEK_SECONDS = 7 * 86400

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@pytest.fixture
def scratch():
    """A TMPDIR that is short enough for a Unix socket."""
    with tempfile.TemporaryDirectory(prefix="t", dir="/tmp") as directory:
        os.chmod(directory, 0o1777)
        yield pathlib.Path(directory)


@pytest.fixture
def backup(tmp_path):
    """The backup of the last release's sample, which has users."""
    with tarfile.open(RELEASED / "e79a464/full.tar.xz") as sample:
        (tmp_path / "backup").write_bytes(sample.extractfile("backup").read())
    return tmp_path / "backup"


@contextlib.contextmanager
def mounted(raftfs, source, scratch, clock=None):
    mount = mounts.Mount(raftfs, str(source), environment={"TMPDIR": str(scratch)}, clock=clock)
    try:
        mount.start()
        yield mount
    finally:
        mount.close()


def processes_in(directory):
    """Returns the processes whose environment names a file below the directory."""
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            found += [path.parent.name] * (f"={directory}/".encode() in path.read_bytes())
    return found


def attempt(raftfs, scratch, *words, **how):
    environment = {**os.environ, "TMPDIR": str(scratch)}
    return subprocess.run([raftfs, *words], env=environment, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False, **how)


def test_a_backup_keeps_its_files_and_its_history(raftd, raftfs, mount_on, prefix, tmp_path, scratch, clock):
    (tmp_path / "source").mkdir()
    with servers.Cluster(raftd, 1, tmp_path) as cluster:
        live = mount_on(cluster.leader())
        sh("echo old >file; mkdir .leases/job; echo 600 >.leases/job/ttl; echo 1 >.leases/job/keys/leased", cwd=live.path)
        old = os.readlink(live.at(".revisions", "current"))
        sh("echo new >file; chmod 600 file", cwd=live.path)
        for content, options in ("confirmed", []), ("unconfirmed", ["--confirm=10m"]):
            (tmp_path / "source/f").write_text(content)
            raftctl.run(cluster, "publish", *options, tmp_path / "source", f"{prefix}app")
        newest = os.readlink(live.at(".revisions", "current"))
        subprocess.run([raftctl.find(), "snapshot", "save", f"--endpoints={cluster.endpoints()}", tmp_path / "backup"], check=True)
        live.stop()
    with mounted(raftfs, tmp_path / "backup", scratch, clock) as mount:
        top = prefix.strip("/")
        for _ in range(3):
            clock.advance(WEEK_SECONDS)
            mount.wait_idle()
        assert os.readlink(mount.at(".revisions", "current")) == newest
        assert sh("cat file leased app/f; stat -c %a file", cwd=mount.linearizable(top)).stdout == "new\n1\nunconfirmed600\n"
        assert read(mount.at(".revisions", old, top, "file")) == b"old\n"
        assert refusal(lambda: write(mount.at(top, "file"), b"")) == errno.EROFS


def test_the_users_of_the_backup_do_not_apply_and_the_unmount_removes_everything(raftfs, backup, scratch, tmp_path):
    (tmp_path / "mnt").mkdir()
    done = attempt(raftfs, scratch, "backup", "mnt", cwd=tmp_path)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    try:
        assert "published" in os.listdir(tmp_path / "mnt")
        assert processes_in(scratch)
    finally:
        subprocess.run(["fusermount3", "-u", tmp_path / "mnt"], check=True)
    wait_until("nothing is left", lambda: not os.listdir(scratch) and not processes_in(scratch))


@pytest.mark.parametrize("end", [lambda mount: mount.process.terminate(), mounts.Mount.kill9], ids=["TERM", "KILL"])
def test_a_killed_mount_leaves_nothing(raftfs, backup, scratch, end):
    with mounted(raftfs, backup, scratch) as mount:
        end(mount)
        wait_until("nothing is left", lambda: not os.listdir(scratch) and not processes_in(scratch))


def test_an_interrupted_unpacking_leaves_nothing(raftfs, scratch, tmp_path):
    os.mkfifo(tmp_path / "slow")  # raftctl waits for a writer
    with subprocess.Popen([raftfs, tmp_path / "slow", tmp_path], env={**os.environ, "TMPDIR": str(scratch)}) as starting:
        wait_until("raftctl runs", lambda: processes_in(scratch))
        starting.kill()
    wait_until("nothing is left", lambda: not os.listdir(scratch) and not processes_in(scratch))


@needs_root
def test_other_local_users_see_nothing(raftfs, backup, scratch):
    with mounted(raftfs, backup, scratch) as mount:
        for path in mount.path, *scratch.iterdir():
            done = subprocess.run(["ls", path], user=USER, capture_output=True, text=True, check=False)
            assert "Permission denied" in done.stderr


@needs_root
def test_a_remount_does_not_make_it_writable(raftfs, backup, scratch):
    with mounted(raftfs, backup, scratch) as mount:
        for words in [backup], []:
            assert "always read-only" in attempt(raftfs, scratch, "-o", "remount,rw", *words, mount.path).stderr
        assert refusal(lambda: write(mount.at("f"), b"")) == errno.EROFS


@pytest.mark.parametrize(
    ("spoil", "options", "message"),
    [
        (os.remove, "ro", "cannot read the backup: No such file"),
        (lambda path: os.truncate(path, 1000), "ro", "cannot unpack the backup"),
        (lambda path: shutil.copy(__file__, path), "ro", "neither a raftd backup"),
        (lambda _: None, "allow_other", "remove -o allow_other"),
        (lambda _: None, "keep=/nonexistent", "remove -o keep"),
    ],
)
def test_a_refusal_names_its_cause_and_leaves_nothing(raftfs, backup, scratch, tmp_path, spoil, options, message):
    spoil(backup)
    (tmp_path / "mnt").mkdir()
    done = attempt(raftfs, scratch, "-o", options, backup, tmp_path / "mnt")
    assert done.returncode == 1 and message in done.stderr
    assert not os.listdir(scratch) and not os.path.ismount(tmp_path / "mnt")


def test_a_file_named_like_the_endpoint_does_not_replace_the_cluster(raftd, raftfs, backup, scratch, tmp_path, monkeypatch):
    with servers.Cluster(raftd, 1, tmp_path) as (node,):
        endpoint = node.client_url.removeprefix("http://")
        raftctl.run(node, "put", "/live", "1")
        monkeypatch.chdir(tmp_path)
        backup.rename(endpoint)
        with mounted(raftfs, endpoint, scratch) as mount:
            assert read(mount.at("live")) == b"1"
    with mounted(raftfs, f"./{endpoint}", scratch) as mount:
        assert "published" in os.listdir(mount.path)


def test_a_mistyped_path_with_a_time_in_it_is_no_endpoint(raftfs, scratch, tmp_path):
    assert "cannot read the backup: No such file" in attempt(raftfs, scratch, tmp_path / "backup-02:30:00", tmp_path).stderr


def test_a_raftd_that_does_not_start_is_named(raftfs, backup, scratch, tmp_path, monkeypatch):
    monkeypatch.setenv("RAFTFS_RAFTD", str(tmp_path / "absent"))
    assert "install raftd" in attempt(raftfs, scratch, backup, tmp_path).stderr
    assert not os.listdir(scratch)
