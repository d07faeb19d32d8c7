# SPDX-License-Identifier: Apache-2.0
"""Without a source raftfs starts a private store, finds it again, and starts it again when it died. And what it refuses to mount."""

import os
import subprocess
import tempfile

import clocks
import mounts
import pytest
import servers
from admin import Admin
from conftest import PATIENT, WAIT_SECONDS, read, wait_until, write


@pytest.fixture
def home():
    """A short path, for the socket in it; the store that was started there is ended."""
    with tempfile.TemporaryDirectory(prefix="h") as path:
        yield path
        mounts.end_private_stores(path)


@pytest.fixture
def embedded(raftfs, raftd, home):
    """embedded(): one more mount of the private store."""
    made = []

    def mount():
        m = mounts.Mount(raftfs, None, [PATIENT], environment={"XDG_DATA_HOME": home, "RAFTFS_RAFTD": raftd})
        made.append(m)
        m.start()
        return m

    yield mount
    for m in made:
        m.close()


def test_settings_of_another_store_are_not_its(embedded, monkeypatch):
    """Whoever administers an etcd has them in the environment."""
    monkeypatch.setenv("ETCD_NAME", "infra0")
    monkeypatch.setenv("ETCD_CERT_FILE", "server.crt")
    write(embedded().at("f"), b"value")


def test_it_starts_and_is_found_again(embedded, home):
    first = embedded()
    write(first.at("f"), b"value")
    (pid,) = mounts.private_stores(home)
    second = embedded()
    assert mounts.private_stores(home) == [pid], "one store for all mounts"
    wait_until("the same keys", lambda: read(second.at("f")) == b"value")
    assert first.stop() == 0 and second.stop() == 0
    third = embedded()
    assert read(third.at("f")) == b"value"


def test_it_survives_kill_9(embedded, home):
    mount = embedded()
    write(mount.at("f"), b"value")
    (pid,) = mounts.private_stores(home)
    assert mount.stop() == 0
    mounts.end_private_stores(home)
    assert read(embedded().at("f")) == b"value"
    (again,) = mounts.private_stores(home)
    assert again != pid


def test_a_long_home_is_refused_with_the_limit():
    refusal = Admin(None, environment={"XDG_DATA_HOME": "/" + "x" * 59}).refusal("embedded", "status")
    assert "(67 bytes, at most 47); set a shorter XDG_DATA_HOME" in refusal


def test_raftctl_inspects_and_stops_it(embedded, home):
    local, client = (Admin(store, environment={"XDG_DATA_HOME": home}) for store in (None, "embedded"))
    assert "there is no private store" in local.refusal("embedded", "status")
    mount = embedded()
    write(mount.at("f"), b"value")
    assert local.columns("state pid", "embedded", "status") == [("running", *mounts.private_stores(home))]
    assert client("get", "/f") == b"value"
    mount.stop()
    local("embedded", "stop")
    local("embedded", "stop")
    assert local.columns("state pid", "embedded", "status") == [("stopped", None)]
    assert "is not running" in client.refusal("get", "/f")
    assert read(embedded().at("f")) == b"value"


def test_its_files_are_private(embedded, home):
    embedded()
    assert os.stat(os.path.join(home, "raftfs")).st_mode & 0o077 == 0
    assert os.stat(os.path.join(home, "raftfs", "client.sock")).st_mode & 0o077 == 0


def test_it_goes_to_the_background_once_it_serves(raftfs, raftd, home, tmp_path):
    environment = {**os.environ, "XDG_DATA_HOME": home, "RAFTFS_RAFTD": raftd}
    command = [raftfs, "-o", PATIENT, str(tmp_path)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
    try:
        assert done.returncode == 0, done
        write(str(tmp_path / "f"), b"value")
        assert read(str(tmp_path / "f")) == b"value"
    finally:
        subprocess.run(["fusermount3", "-u", "-z", str(tmp_path)], check=False, timeout=WAIT_SECONDS)
    assert not os.path.ismount(tmp_path)


def test_mount_a_finds_it_mounted(embedded, tmp_path):
    """Else each `mount -a` would put one more mount upon it."""
    if os.geteuid() != 0:
        pytest.skip("mount -a needs root")
    mount = embedded()
    (tmp_path / "fstab").write_text(f"none {mount.path} raftfs defaults 0 0\n")
    command = ["mount", "--all", "--verbose", "--fake", "--fstab", str(tmp_path / "fstab")]
    done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
    assert "already mounted" in done.stdout, done


@pytest.mark.parametrize("asked", [False, True], ids=["cached", "asked"])
def test_a_mount_whose_process_died_makes_room(embedded, asked):
    mount = embedded()
    write(mount.at("f"), b"value")
    os.stat(mount.path)
    mount.process.kill()
    mount.process.wait()
    if asked:
        with pytest.raises(OSError):
            os.listdir(mount.path)
    mount.start()
    wait_until("it is mounted", lambda: read(mount.at("f")) == b"value")
    assert mount.stop() == 0
    assert not os.path.ismount(mount.path) and os.listdir(mount.path) == [], "nothing is left below"


def test_a_store_that_does_not_start_is_reported(raftfs, home, tmp_path):
    environment = {**os.environ, "XDG_DATA_HOME": home, "RAFTFS_RAFTD": "/bin/false"}
    done = subprocess.run([raftfs, str(tmp_path)], env=environment, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
    assert done.returncode == 1 and "raftd.log" in done.stderr, done
    assert not os.path.ismount(tmp_path)


def run_on(clock, command):
    """raftfs reports why it cannot reach a store only when its timeout ends, so it must have found out by then."""
    environment = clocks.environment(clock, os.environ)
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)


REFUSED = [
    (["-o", "frobnicate", "http://127.0.0.1:1", "DIR"], "frobnicate"),
    (["-o", "timeout=soon", "http://127.0.0.1:1", "DIR"], "timeout=soon"),
    (["-o", "timeout=0", "http://127.0.0.1:1", "DIR"], "timeout=0"),
    (["-o", "commit=never", "http://127.0.0.1:1", "DIR"], "commit=never"),
    (["-o", "timeuot=1", "DIR"], "did you mean -o timeout?"),
    (["-o", "timeout=soon", "DIR"], "a duration such as 500ms"),
    (["-o", "timeout=7d", "DIR"], "at most 3600 seconds"),
    (["-o", "umask=9", "http://127.0.0.1:1", "DIR"], "umask=9"),
    (["ftp://h:1", "DIR"], "ftp://h:1"),
    (["http://h", "DIR"], "http://h"),
    (["-o", "timeout=1", "http://127.0.0.1:1", "DIR"], "127.0.0.1:1"),
    (["-o", "timeout=1", "unix:///nowhere.sock", "DIR"], "/nowhere.sock"),
    # why it does not answer, each in its own words
    (["-o", "timeout=1", "http://127.0.0.1:1", "DIR"], "Connection refused"),
    (["-o", "timeout=1", "http://127.0.0.1:1,http://127.0.0.1:2", "DIR"], "http://127.0.0.1:2: Connection refused"),
    (["-o", "timeout=1", "unix:///nowhere.sock", "DIR"], "No such file"),
    (["-o", "timeout=1", "http://no..name:1", "DIR"], "not known"),  # no name server is asked for such a name
    (["-o", "timeout=1", "https://127.0.0.1:1", "DIR"], "https://127.0.0.1:1: Connection refused"),
    (["-o", "cacert=/nowhere.pem", "https://127.0.0.1:1", "DIR"], "/nowhere.pem: No such file"),
    (["-o", "cacert=/nowhere.pem", "http://127.0.0.1:1", "DIR"], "use an https:// endpoint"),
    ([], "the mount point is missing"),
    (["http://127.0.0.1:1"], "the mount point is missing"),
]


@pytest.mark.parametrize("words, named", REFUSED, ids=[f"{' '.join(words) or 'nothing'}: {named}" for words, named in REFUSED])
def test_what_cannot_be_mounted_is_refused_in_a_line(raftfs, tmp_path, words, named, virtual_clock):
    command = [raftfs, *(str(tmp_path) if word == "DIR" else word for word in words)]
    done = run_on(virtual_clock, command)
    assert done.returncode != 0, done
    lines = [line for line in done.stderr.splitlines() if line.startswith(("raftfs: ", "usage: "))]
    assert len(lines) == 1 and named in lines[0], done.stderr
    assert not os.path.ismount(tmp_path)


def test_a_directory_that_is_not_there(raftfs, alone, virtual_clock):
    command = [raftfs, alone.client_url, "/nowhere/at/all"]
    done = run_on(virtual_clock, command)
    assert done.returncode == 1 and "/nowhere/at/all" in done.stderr, done


def test_the_port_of_members_is_told_from_that_of_clients(raftfs, alone, tmp_path, virtual_clock):
    command = [raftfs, "-o", "timeout=1", alone.peer_url, str(tmp_path)]
    done = run_on(virtual_clock, command)
    assert done.returncode == 1 and "or a peer port?" in done.stderr, done


def test_a_store_of_another_kind(raftfs, tmp_path, virtual_clock):
    """Something listens there and speaks no gRPC."""
    port = servers.free_port()
    program = f"import socket\ns = socket.create_server(('127.0.0.1', {port}))\nprint(flush=True)\n"
    program += "while True:\n    c, _ = s.accept(); c.recv(999); c.sendall(b'HTTP/1.1 400 Bad Request\\r\\n\\r\\n'); c.close()\n"
    server = subprocess.Popen(["python3", "-c", program], stdout=subprocess.PIPE)
    try:
        server.stdout.readline()
        command = [raftfs, "-o", "timeout=1", f"http://127.0.0.1:{port}", str(tmp_path)]
        done = run_on(virtual_clock, command)
        assert done.returncode == 1 and str(port) in done.stderr, done
        assert not os.path.ismount(tmp_path)
    finally:
        server.kill()
        server.wait()
