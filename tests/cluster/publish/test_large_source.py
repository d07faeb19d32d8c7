# SPDX-License-Identifier: Apache-2.0
"""publish and diff keep only the changed contents of a large source, publish what they have signed, and refuse an oversized one."""

import os
import shlex
import shutil
import subprocess

import kv
import programs
import pytest
import raftctl
import servers
from publish import publishing
from publish.publishing import CONFIRM, attempt, fill, stored
from publish.repositories import commit, git

shared_node, app = publishing.shared_node, publishing.app  # fixtures

FILE_BYTES = 500_000
NAMES = [f"dir{i % 2}/{i}" for i in range(10)]  # beyond SOURCE_SMALL_BYTES, in any order
FILES = {name: name[-1] * FILE_BYTES for name in NAMES}
CHANGED = FILES | {NAMES[0]: "c" * FILE_BYTES, NAMES[-1]: "short\n"}
LARGEST_BYTES = 15 << 20
OVERSIZED_FILES = 540  # 8 GB


@pytest.fixture
def key(tmp_path):
    if not shutil.which("ssh-keygen"):
        pytest.skip("no ssh-keygen")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "key"], check=True, timeout=servers.PATIENCE_SECONDS)
    (tmp_path / "signers").write_text(f"test {(tmp_path / 'key.pub').read_text()}")
    return tmp_path / "key"


def publish_signed(node, source, app, key, commands, *options):
    """Runs the commands while raftctl waits for the signature, after it has read the source."""
    script = "".join(f"{shlex.join(map(str, command))} </dev/null >/dev/null\n" for command in commands)
    script = f'#!/bin/sh -e\nif mkdir "$0.ran" 2>/dev/null; then\n{script}fi\nexec {shutil.which("ssh-keygen")} "$@"\n'
    tools = fill(key.with_name("tools"), {"ssh-keygen": script})
    (tools / "ssh-keygen").chmod(0o755)
    return attempt(node, "publish", source, app, f"--sign={key}", *options, env=os.environ | {"PATH": f"{tools}:{os.environ['PATH']}"})


def assert_signed(node, app, key, files):
    raftctl.run(node, "verify", app, f"--allowed-signers={key.with_name('signers')}")
    assert {name: value for name, value in stored(node, app).items() if name.startswith("dir") and value} == files


def overwrite(source):
    """Returns a command that changes every file, and keeps its size."""
    return ["cp", "-rT", fill(source.with_name("other"), dict.fromkeys(NAMES, "x" * FILE_BYTES)), source]


def replace_stored(node, app, tmp_path):
    """Returns a command that changes every stored file."""
    return raftctl.command(node, "publish", fill(tmp_path / "rival", dict.fromkeys(NAMES, "rival")), app)


def test_a_source_that_changes_later_is_published_as_it_was_signed(shared_node, app, key, tmp_path):
    raftctl.run(shared_node, "publish", source := fill(tmp_path / "source", FILES), app)
    done = publish_signed(shared_node, fill(source, CHANGED), app, key, [overwrite(source)])
    assert done.stdout.endswith(": 3 changes\n"), done
    assert_signed(shared_node, app, key, CHANGED)


@pytest.mark.parametrize("options", [[], ["--git=HEAD"]], ids=["directory", "git"])
def test_files_that_another_client_changes_are_read_again(shared_node, app, key, tmp_path, options):
    commit(source := tmp_path / "source", FILES)
    raftctl.run(shared_node, "publish", source, app)
    commands = [replace_stored(shared_node, app, tmp_path)]
    if options:
        commit(source, {NAMES[1]: "later", NAMES[2]: "later"})
        git(source, "tag", "later")
        git(source, "reset", "--soft", "HEAD~")
        commands += [overwrite(source), ["git", "-C", source, "reset", "--soft", "later"]]
    done = publish_signed(shared_node, source, app, key, commands, *options)
    assert done.returncode == 0, done
    assert_signed(shared_node, app, key, FILES)


def test_a_file_that_another_client_deletes_is_read_again(shared_node, app, key, tmp_path):
    raftctl.run(shared_node, "publish", source := fill(tmp_path / "source", FILES), app)
    done = publish_signed(shared_node, source, app, key, [raftctl.command(shared_node, "rm", f"{app}/{name}") for name in NAMES])
    assert done.returncode == 0, done
    assert_signed(shared_node, app, key, FILES)


@pytest.mark.parametrize("problem", ["has changed since raftctl read it", "cannot be read again"])
def test_a_file_that_changes_on_both_sides_stops_the_publication(shared_node, app, key, tmp_path, problem):
    raftctl.run(shared_node, "publish", source := fill(tmp_path / "source", FILES), app)
    local = overwrite(source) if "changed" in problem else ["rm", "-r", source]
    done = publish_signed(shared_node, source, app, key, [replace_stored(shared_node, app, tmp_path), local])
    assert done.returncode == 1 and problem in done.stderr and "nothing was published" in done.stderr, done
    assert stored(shared_node, app) == dict.fromkeys(NAMES, "rival")


def test_a_compaction_during_the_signing_does_no_harm(shared_node, app, key, tmp_path):
    revision = raftctl.revision(raftctl.run(shared_node, "publish", source := fill(tmp_path / "source", FILES), app))
    compact = [programs.any_etcdctl(), f"--endpoints={shared_node.client_url}", "compact", revision + 1]
    commands = [raftctl.command(shared_node, "put", f"{app}-other", "1"), compact]
    done = publish_signed(shared_node, fill(source, CHANGED), app, key, commands, CONFIRM)
    assert done.returncode == 0, done


def test_the_last_release_signs_and_compares_in_the_same_way(shared_node, app, key, tmp_path):
    def run_released(*words):
        return subprocess.check_output([programs.peer("raftctl-e79a464"), *raftctl.command(shared_node, *words)[1:]], text=True)

    source = fill(tmp_path / "source", FILES | {f"{i}/%empty": "e" * 100 for i in range(10)})
    first = raftctl.revision(run_released("publish", source, app, f"--sign={key}"))
    assert raftctl.run(shared_node, "publish", source, app, f"--sign={key}").endswith(": nothing to change\n")
    fill(source, {name: value for name, value in CHANGED.items() if value != FILES[name]} | {"new": "n" * 100})
    for words in ["diff", source], ["diff", source, first], ["diff", "--brief", source], ["publish", "--dry-run", source]:
        assert raftctl.run(shared_node, *words, app) == run_released(*words, app)


@pytest.mark.full
def test_etcd_values_are_replaced_by_digests(tmp_path):
    files = {f"{i:02}": f"{i:02}" * FILE_BYTES for i in range(12)}
    with servers.Node(programs.peer("etcd-3.7.1"), tmp_path) as node, node.channel() as channel:
        for name, value in files.items():
            kv.put(channel, f"/app/{name}".encode(), value.encode())
        files["11"] = "xx" * FILE_BYTES
        source = fill(tmp_path / "source", files)
        assert f"\n-{'11' * FILE_BYTES}\n" in raftctl.run(node, "diff", source, "/app")
        assert raftctl.run(node, "publish", source, "/app").endswith(": 1 change\n")
        assert not raftctl.run(node, "diff", source, "/app")


def make_sparse(source, count):
    fill(source, {})
    for i in range(count):
        with open(source / f"{i}", "wb") as file:
            file.truncate(LARGEST_BYTES)
    return source


def attempt_in_2_gb(node, *words):
    cap = [] if servers.is_sanitized(raftctl.find()) else ["prlimit", "--as=2000000000"]
    return subprocess.run([*cap, *raftctl.command(node, *words)], capture_output=True, text=True, check=False)


@pytest.mark.full
def test_a_source_too_large_for_etcd_is_refused(tmp_path):
    with servers.Node(programs.peer("etcd-3.7.1"), tmp_path) as node:
        done = attempt_in_2_gb(node, "publish", make_sparse(tmp_path / "source", 64), "/app")
        assert done.returncode == 1 and "exceeds the limit for one transaction" in done.stderr, done


@pytest.mark.parametrize("options", [[], ["--git=HEAD"]], ids=["directory", "git"])
def test_an_oversized_source_is_refused(shared_node, app, tmp_path, options):
    source = make_sparse(tmp_path / "source", OVERSIZED_FILES)
    if options:
        git(source, "init", "--quiet")
        blob = git(source, "hash-object", "-w", "0")
        tree = git(source, "mktree", stdin="".join(f"100644 blob {blob}\t{i}\n" for i in range(OVERSIZED_FILES)))
        git(source, "update-ref", "HEAD", git(source, "commit-tree", "-m", "large", tree))
    with shared_node.channel() as channel:
        before = kv.revision(channel)
        for command, advice in ("publish", "one subdirectory at a time"), ("diff", "--brief"):
            done = attempt_in_2_gb(shared_node, command, source, app, *options)
            assert done.returncode == 1 and "exceed the 1536 MiB" in done.stderr and advice in done.stderr, done
        assert kv.revision(channel) == before
