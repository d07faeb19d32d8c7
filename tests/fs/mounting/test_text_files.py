# SPDX-License-Identifier: Apache-2.0
"""Credentials, the limits file and a lease's ttl are read as editors and scripts write them."""

import errno
import itertools
import os
import signal
import subprocess

import h2c
import mounts
import programs
import pytest
import raftctl
import servers
from access.store_users import PASSWORD, ROOT_PASSWORD, Users
from conftest import PATIENT, WAIT_SECONDS, read, refusal, wait_until, write

BOM = "\ufeff"
OTHER_GROUP = 54321


def spellings(line):
    """Returns the encodings and layouts of a file that contains this one line."""
    texts = [line, f"{line} \n", f"{BOM}{line}\r\n", f"# a comment\r\r\t{line}\r", f"{line}  # a comment\n\n"]
    return [text.encode() for text in texts] + [f"{BOM}{line}\r\n".encode(encoding) for encoding in ("utf-16-le", "utf-16-be")]


@pytest.fixture(scope="module")
def users(raftd, tmp_path_factory):
    with servers.Node(raftd, tmp_path_factory.mktemp("users"), flags=["--bcrypt-cost=4"]) as node:
        found = Users(node, programs.any_etcdctl())
        found.begin(is_etcd=False)
        yield found


@pytest.fixture
def try_mount(raftfs, users, tmp_path):
    """Returns a function that mounts with these credentials, and returns the error message, or "" if the mount works."""

    def attempt(content, user="alice", mode=0o600, group=-1):
        path = tmp_path / "credentials"
        path.unlink(missing_ok=True)
        path.write_bytes(content)
        os.chown(path, -1, group)
        path.chmod(mode)
        options = [PATIENT, "prefix=/app/", f"credentials={path}", *([f"user={user}"] if user else [])]
        try:
            with mounts.Mount(raftfs, users.node.client_url, options) as mount:
                assert read(mount.at("limit")) == b"first"
        except servers.ServerError as error:
            return str(error)
        return ""

    return attempt


def test_a_password_may_be_saved_in_any_way(try_mount):
    others = [f'"{PASSWORD}"\n'.encode(), f"ETCD_USER=alice\nexport ETCD_PASSWORD='{PASSWORD}'\n".encode()]
    for content in spellings(PASSWORD) + others:
        assert try_mount(content) == "", content


def test_a_token_may_be_saved_in_any_way(try_mount, users):
    answer = users.node.call("/etcdserverpb.Auth/Authenticate", h2c.field(1, b"alice") + h2c.field(2, PASSWORD.encode()))
    token = h2c.parse(answer)[2][0].decode()
    for user in ("alice", None):
        assert try_mount(token.encode(), user) == ""
        assert try_mount(f'{BOM}TOKEN="{token}"\r\n'.encode("utf-16-le"), user) == ""


def test_the_first_line_is_still_taken_literally(try_mount, users):
    for n, password in enumerate([" blanks ", '"quoted"', "#hash", "a # b", "PASSWORD=x", f"{BOM}bom", "t" * 24 + ".1"]):
        users.ctl("user", "add", f"user{n}", f"--new-user-password={password}")
        users.ctl("user", "grant-role", f"user{n}", "app")
        assert try_mount(f"{password}\nanother line\0".encode() if n % 2 else f"{password}\nnote\n".encode(), f"user{n}") == "", password


def test_a_file_of_user_add_mounts_or_the_message_names_the_cause(try_mount, users, tmp_path):
    passwords = ["plain", '"quoted"', "#hash", "a # b", "PASSWORD=x", "'open", "t" * 16 + ".1", "t" * 24 + ".1"]
    encodings = [str.encode, lambda line: f" {line} \r\n".encode(), lambda line: f"{BOM}{line}\r\n".encode("utf-16-le")]
    for n, (password, encode) in enumerate(itertools.product(passwords, encodings)):
        (tmp_path / "password").write_bytes(encode(password))
        raftctl.run(users.node, "user", "add", f"added{n}", "/app", f"--password-file={tmp_path}/password", f"--user=root:{ROOT_PASSWORD}")
        said = try_mount(encode(password), f"added{n}")
        if len(password) == 18:
            assert "has the form of a token" in said
        elif encode is str.encode or password.startswith(("plain", "'", "t")):
            assert said == "", encode(password)
        else:
            assert "without a byte order mark and without blanks" in said and password not in said, encode(password)


def test_bad_credentials_are_explained_and_not_shown(try_mount):
    said = try_mount(PASSWORD.encode("utf-16-le"))
    assert "credentials:1: the file is neither UTF-8 nor UTF-16 with a byte order mark" in said and PASSWORD not in said
    assert "credentials:1: the file holds no password or token" in try_mount(b"\n")
    said = try_mount(f'{BOM} "guess"\n'.encode())
    assert "authentication failed" in said and "guess" not in said


def test_credentials_may_be_readable_by_the_mounts_group(try_mount):
    assert try_mount(PASSWORD.encode(), mode=0o440, group=os.getegid()) == ""
    for mode in (0o444, 0o460, 0o640):
        assert "chmod 600" in try_mount(PASSWORD.encode(), mode=mode, group=os.getegid())


@pytest.mark.skipif(os.geteuid() != 0, reason="changing groups needs root")
def test_a_supplementary_group_counts_and_a_foreign_one_does_not(try_mount):
    """Kubernetes gives fsGroup to a pod as a supplementary group."""
    assert "chmod 600" in try_mount(PASSWORD.encode(), mode=0o440, group=OTHER_GROUP)
    groups = os.getgroups()
    os.setgroups([*groups, OTHER_GROUP])
    try:
        assert try_mount(PASSWORD.encode(), mode=0o440, group=OTHER_GROUP) == ""
    finally:
        os.setgroups(groups)


def test_a_ttl_may_be_written_in_any_way(raftd, tmp_path, mount_on):
    with servers.Node(raftd, tmp_path) as node:
        mount = mount_on(node)
        os.mkdir(mount.at(".leases/job"))
        ttl = mount.at(".leases/job/ttl")
        for n in range(len(spellings(""))):
            write(ttl, spellings(str(300 + n))[n])
            assert read(ttl) == b"%d\n" % (300 + n)
        for content in (b"0\n", b"-5\n", b"3 0\n", b"30s\n", b"30\n40\n"):
            assert refusal(lambda content=content: write(ttl, content)) == errno.EINVAL
        assert "ttl:2: expected a single whole number" in mount.log()


def test_a_ttl_may_arrive_in_several_writes(raftd, tmp_path, mount_on):
    with servers.Node(raftd, tmp_path) as node:
        mount = mount_on(node)
        os.mkdir(mount.at(".leases/job"))
        ttl = mount.at(".leases/job/ttl")
        for n, pieces in enumerate([("N", "\n"), ("N\n", "\n", "# end\n"), (f"{BOM}# seconds\r\n", "\r\n", "N\r\n")], 300):
            with open(ttl, "wb", buffering=0) as file:
                for piece in pieces:
                    file.write(piece.replace("N", str(n)).encode())
            assert read(ttl) == b"%d\n" % n
        assert refusal(lambda: write(ttl, b"\n")) == errno.EINVAL, "echo $UNSET"


def test_limits_may_be_saved_in_any_way(raftd, tmp_path):
    name = "ETCD_MAX_CLIENT_REQUESTS_PER_SECOND"
    limits = tmp_path / "limits"
    limits.write_text(f'{name}="100"\n')
    contents = spellings(f"{name}=100") + [f"export {name} = '100'\nETCD_HEARTBEAT_INTERVAL=$BEAT\nOTHER='two\nlines'".encode()]
    results = ("event=config.limits_loaded", "event=config.limits_reload_failed")
    with servers.Node(raftd, tmp_path, flags=[f"--client-limits-file={limits}"]) as node:

        def reload(content):
            """Returns what raftd logs about the file."""
            before = len(node.log_path.read_text())
            limits.write_bytes(content)
            node.process.send_signal(signal.SIGHUP)
            wait_until("raftd has read the file", lambda: any(event in node.log_path.read_text()[before:] for event in results))
            return node.log_path.read_text()[before:]

        assert "requests_per_second=100 " in node.log_path.read_text()
        for content in contents:
            assert "requests_per_second=100 " in reload(content), content
        assert f"{limits}:3: the value has an unmatched quote" in reload(f'\n\n{name}="100\n'.encode())
        assert f"{limits}:2: line ignored" in reload(f"\n{name} 100\n".encode())
        assert f"{limits}:1: ETCD_MAXCLIENT_BYTES_BURST" in reload(b"ETCD_MAXCLIENT_BYTES_BURST=1\n")


def test_a_bad_limit_stops_the_start_with_its_line(raftd, tmp_path):
    limits = tmp_path / "limits"
    limits.write_text("# limits\r\nETCD_MAX_CLIENT_BYTES_BURST=many\r\n")
    node = servers.Node(raftd, tmp_path, flags=[f"--client-limits-file={limits}"])
    done = subprocess.run(node.command(), capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
    assert done.returncode != 0 and f"{limits}:2: ETCD_MAX_CLIENT_BYTES_BURST" in done.stderr
