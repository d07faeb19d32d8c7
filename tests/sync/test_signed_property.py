# SPDX-License-Identifier: Apache-2.0
"""No command of a host sees a tree that a writer or a member has altered.

Each round draws a tree and a kind of host, and tries one alteration. The commands record what they see, and the test compares that with the
signed trees. The host must then accept the repaired tree, so a host that rejects everything does not pass.
"""

import contextlib
import hashlib
import itertools
import random
import shutil
import subprocess

import kv
import programs
import pytest
import raftctl
import servers
import tiers
from signatures import SIGNATURE, Key, Liar, needs_ssh_keygen
from syncing import describe, fill

pytestmark = needs_ssh_keygen

NAMES = ["a.conf", "with space", "new\nline", "é", "%25value", "-x", ".hidden", "z/deep/file", "z.conf", "z-1"]
PATHS = ["/app", "/app/sub", "/app/sub/target"]
MODES = [(), ("--in-place",), ("--render",)]


class Round:
    def __init__(self, node, liar, home, rng, key):
        self.node, self.liar, self.home, self.rng, self.key = node, liar, home, rng, key
        self.root = f"/{home.name}"
        files = {f"{parent}{name}": self.text() for parent in ("", "sub/") for name in rng.sample(NAMES, 3)}
        self.source = fill(home / "source", files | {"sub/target": self.text(), "sub/other": "short"})
        (self.source / "sub/link").symlink_to("other")
        (self.source / "sub/empty").mkdir(rng.choice([0o705, 0o755]))
        (self.source / "sub/other").chmod(rng.choice([0o604, 0o644, 0o755]))

    def text(self):
        """It is longer than a digest."""
        return self.rng.randbytes(24).hex()

    def publish(self, source, *options, path="/app"):
        return raftctl.revision(raftctl.run(self.node, "publish", source, self.root + path, *options))

    def put(self, name, value):
        with self.node.channel() as channel:
            kv.put(channel, f"{self.root}/app/{name}".encode(), value)

    def get(self, path):
        with self.node.channel() as channel:
            return kv.get(channel, (self.root + path).encode())

    @contextlib.contextmanager
    def rewritten(self):
        """Yields sub/ of a copy that has the signature, and then publishes the copy without a key."""
        copy = shutil.copytree(self.source, self.home / "copy", symlinks=True)
        (copy / SIGNATURE).write_bytes(self.get(f"/app/{SIGNATURE}"))
        yield copy / "sub"
        self.publish(copy)

    def target(self):
        return (self.source / "sub/target").read_bytes()


def content(r):
    r.put("sub/target", r.text().encode())


def mode(r):
    with r.rewritten() as sub:
        (sub / "target").chmod(0o644 ^ 1 << r.rng.choice([0, 2, 3, 4, 5, 6, 7, 9]))


def directory_mode(r):
    with r.rewritten() as sub:
        directory = r.rng.choice([sub, sub.parent, sub / "empty"])
        directory.chmod(directory.stat().st_mode ^ r.rng.choice([0o020, 0o1000]))


def file_becomes_link(r):
    with r.rewritten() as sub:
        (sub / "target").unlink()
        (sub / "target").symlink_to(r.target().decode())


def link_becomes_file(r):
    with r.rewritten() as sub:
        (sub / "link").unlink()
        (sub / "link").write_text("other")
        (sub / "link").chmod(0o777)


def directory_becomes_file(r):
    with r.rewritten() as sub:
        (sub / "empty").rmdir()
        (sub / "empty").touch()


def link_target(r):
    with r.rewritten() as sub:
        (sub / "link").unlink()
        (sub / "link").symlink_to("target")


def added(r):
    name = r.rng.choice(["new", "new/", "empty/", "other/below", "nul\0", "..", "/x", f"new/{SIGNATURE}", f"{SIGNATURE}/x"])
    r.put(f"sub/{name}", b"" if name == "new/" else b"evil")


def removed(r):
    with r.rewritten() as sub:
        name = r.rng.choice(["other", "link", "empty"])
        (sub / name).rmdir() if name == "empty" else (sub / name).unlink()


def renamed(r):
    with r.rewritten() as sub:
        (sub / "other").rename(sub / "otter")


def swapped(r):
    r.put("sub/other", r.target())
    r.put("sub/target", b"short")


def signature_of_another_path(r):
    """The files are the same, and so is the signer."""
    r.publish(r.source, r.key.sign, path=(other := r.rng.choice(["/staging", "/app2", "/ap"])))
    r.put(SIGNATURE, r.get(f"{other}/{SIGNATURE}"))


def forged_statement(r):
    """The statement is right for the altered tree, and the rest is from the good signature."""
    armor = r.get(f"/app/{SIGNATURE}").split(b"\n", 3)[3]
    another_key(r)
    r.put(SIGNATURE, b"\n".join([*r.get(f"/app/{SIGNATURE}").split(b"\n")[:3], armor]))


def garbled_signature(r):
    good = r.get(f"/app/{SIGNATURE}")
    content(r)
    r.put(SIGNATURE, r.rng.choice([b"", good[:-40], r.rng.randbytes(300), good + b"\n" * (1 << 20)]))


def another_key(r):
    copy = shutil.copytree(r.source, r.home / "copy", symlinks=True)
    (copy / "sub/target").write_text(r.text())
    r.publish(copy, Key(r.home, "thief").sign)
    return "untrusted"


def no_signature(r):
    content(r)
    raftctl.run(r.node, "rm", f"{r.root}/app/{SIGNATURE}")
    return "unsigned"


def false_digest(r):
    evil = r.text().encode()
    r.put("sub/target", evil)
    r.liar.lies = {hashlib.sha256(evil).digest(): hashlib.sha256(r.target()).digest()}


def change_after_the_listing(r):
    r.liar.lies = {r.target(): r.text().encode()}


def false_name(r):
    r.liar.lies = {b"/sub/other": b"/sub/otter"}


ALTERATIONS = [content, mode, directory_mode, file_becomes_link, link_becomes_file, directory_becomes_file, link_target, added, removed]
ALTERATIONS += [renamed, swapped, signature_of_another_path, forged_statement, garbled_signature, another_key, no_signature]
ALTERATIONS += [false_digest, change_after_the_listing, false_name]


class Host:
    """Each command copies what it sees into seen/."""

    def __init__(self, r, path, how):
        self.round, self.path, self.seen, self.dir = r, path, r.home / "seen", r.home / "live"
        self.is_file = path.endswith("target")
        record = f'cp -a "${{RAFTFS_FILE:-$RAFTFS_DIR/.}}" "$(mktemp -d -p {self.seen})/x"'
        how = [f'--render={record} && cp -a ./. "$RAFTFS_OUTPUT"'] if how == ("--render",) else how
        self.options = ["--once", r.key.verify, f"--check={record}", f"--reload={record}", *how]

    def sync(self):
        shutil.rmtree(self.seen, ignore_errors=True)
        self.seen.mkdir()
        command = raftctl.command(self.round.liar, "sync", self.round.root + self.path, self.dir, *self.options)
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def view(self, path):
        if not self.is_file:
            return describe(path)
        path = path / "target" if path.is_dir() else path
        return path.lstat().st_mode, path.read_bytes()

    def assert_applies(self):
        done, signed = self.sync(), self.view(self.round.source / self.path.removeprefix("/app").lstrip("/"))
        assert done.returncode == 0, done
        seen = [self.view(path) for path in self.seen.glob("*/x")]
        assert len(seen) >= 2 and all(view == signed for view in [*seen, self.view(self.dir)])


def test_no_command_sees_an_altered_tree(node, tmp_path):
    rng, key = random.Random(tiers.seed()), Key(tmp_path, "ci")
    kinds = list(itertools.product(PATHS, MODES))
    cases = [(alter, kind) for i, alter in enumerate(ALTERATIONS) for kind in tiers.size([kinds[i % len(kinds)]], kinds)]
    with Liar(node) as liar:
        for number, (alter, (path, how)) in enumerate(cases):
            print(number, alter.__name__, path, how)
            (home := tmp_path / f"round{number}").mkdir()
            r = Round(node, liar, home, rng, key)
            host, has_version = Host(r, path, how), rng.random() < 0.6
            if has_version:
                r.publish(r.source, key.sign)
                host.assert_applies()
            before = has_version and host.view(host.dir)
            (r.source / "sub/target").write_text(r.text())
            good = r.publish(r.source, key.sign)

            liar.lie_count = 0
            verdict = alter(r) or "altered"
            done = host.sync()
            assert done.returncode == 1 and f" is {verdict}: " in done.stderr, done
            assert not list(host.seen.iterdir()) and bool(liar.lies) == bool(liar.lie_count)
            assert host.view(host.dir) == before if has_version else not host.dir.exists() or not list(host.dir.iterdir())
            assert f" is {verdict}: " in raftctl.refusal(liar, "verify", r.root + "/app/sub", key.verify)

            liar.lies = {}
            raftctl.run(node, "revert", "--to", good, r.root + "/app")
            host.assert_applies()


@pytest.mark.parametrize("server", ["raftd", pytest.param("etcd", marks=pytest.mark.full)])
def test_one_changed_file_is_all_that_is_transferred(server, raftd, start, tmp_path):
    key, size = Key(tmp_path, "ci"), 20_000
    files = {f"{parent}/{i}": str(i % 10) * size for parent in ("sub", "other") for i in range(20)}
    with servers.Node(raftd if server == "raftd" else programs.peer("etcd-3.7.1"), tmp_path) as node, Liar(node) as meter:
        raftctl.run(node, "publish", fill(tmp_path / "source", files), "/app", key.sign)
        host = start(meter, "host", key.verify, path="/app/sub")
        host.wait_logged("sync.applied")
        before = meter.response_bytes
        raftctl.run(node, "publish", fill(tmp_path / "source", files | {"sub/7": "x" * size}), "/app", key.sign, "--wait")
        assert (host.dir / "7").read_text() == "x" * size
        assert meter.response_bytes - before < 5 * size  # the watch has it too, and etcd sends it once more for its digest
