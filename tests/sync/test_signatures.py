# SPDX-License-Identifier: Apache-2.0
"""publish --sign, sync --allowed-signers and verify, together with rollouts, undo, users and earlier releases."""

import json
import os
import re
import signal
import subprocess

import programs
import pytest
import raftctl
import servers
from admin import Admin
from conftest import CHECK, once, put, refusal, wait_states
from pages import GUIDE
from signatures import SIGNATURE, Key, attempt, needs_ssh_keygen, wait_row
from syncing import fill, hosts, texts
from waiting import wait_until

pytestmark = needs_ssh_keygen

WAVES = ("--waves=1,100%", "--soak=0s")
RENDER = '--render=cp -R ./. "$RAFTFS_OUTPUT" && echo >> "$RAFTFS_OUTPUT/../../renders"'
WARNING = "warning: /app/ is signed, and this change leaves it without a valid signature"


@pytest.fixture
def key(tmp_path):
    return Key(tmp_path, "ci")


def test_a_host_says_why_it_rejects_a_tree_and_who_signed_what_it_runs(node, publish, start, key, tmp_path):
    publish({"limit": "0"})
    host, plain = start(node, "a", key.verify), start(node, "b")
    wait_row(node, "a", "rejected", None, "/app/ is unsigned")
    assert "(none)" in raftctl.run(node, "rollout", "/app") and not host.dir.exists()
    good = publish({"limit": "1"}, key.sign)
    wait_states(node, {"a": "applied", "b": "applied"})
    assert {name: (row["verifies"], row["signer"]) for name, row in hosts(node).items()} == {"a": (True, "ci"), "b": (False, None)}
    assert texts(host.dir) == texts(plain.dir) == {"limit": "1"}
    for path in "/app", "//app/", "/app/limit":
        assert raftctl.run(node, "verify", path, key.verify).endswith(": /app/ is signed by ci\n")
    assert "no such file" in raftctl.refusal(node, "verify", "/app/none", key.verify)
    assert not raftctl.run(node, "diff", tmp_path / "source", "/app")
    put(node, b"/app/limit", b"2")
    wait_row(node, "a", "rejected", "ci", "/app/ is altered")
    assert texts(host.dir) == {"limit": "1"}
    raftctl.run(node, "revert", "--to", good, "/app", "--wait")


def test_verify_checks_the_signatures_below_path(node, publish, key, tmp_path):
    team = Key(tmp_path, "team")
    publish({"sub/deep/limit": "1", "top": "1"}, key.sign)
    publish({"limit": "1"}, team.sign, path="/app/sub/deep")
    for path in "/app", "/app/sub":
        done = attempt(node, "verify", path, key.verify)
        assert done.returncode == 1 and "/app/sub/deep/ is untrusted" in done.stderr, done
    key.allowed.write_text(key.line + team.line)
    assert re.findall(r"(\S+) is signed by (\w+)", raftctl.run(node, "verify", "/app", key.verify)) == [
        ("/app/", "ci"),
        ("/app/sub/deep/", "team"),
    ]
    put(node, f"/app/sub/{SIGNATURE}".encode(), b"stray")
    done = attempt(node, "verify", "/app", key.verify)
    assert done.returncode == 1 and "/app/sub/ is altered" in done.stderr, done
    raftctl.run(node, "verify", "/app/top", key.verify)


@pytest.mark.parametrize("fault", ["--allowed-signers=/nonexistent", "--endpoints=ftp://127.0.0.1"])
def test_a_wrong_setup_ends_sync_only_after_it_has_finished_the_switch_and_left_an_unproven_version(node, publish, start, key, clock, fault):
    publish({"limit": "1"}, key.sign)
    reload = '--reload=if rm crash; then kill -KILL $PPID; else cat "$RAFTFS_DIR/limit" >> loaded; fi'
    host = start(node, "a", key.verify, reload, clock=clock)
    host.wait_logged("sync.applied")
    (host.home / "crash").touch()
    publish({"limit": "2"}, key.sign, "--confirm=1h")
    assert host.process.wait() == -signal.SIGKILL
    host.command.append(fault)
    for loaded in "12", "121":
        host.start()
        assert host.process.wait() > 0 and (host.home / "loaded").read_text() == loaded, host.log()
        clock.advance(3601)


@pytest.mark.parametrize(("text", "error"), [("1", "is untrusted"), ("edited", "modified on the host: limit")])
def test_a_host_that_returns_reports_its_signer_and_its_local_changes(node, publish, start, key, tmp_path, clock, text, error):
    other = Key(tmp_path, "other")
    key.allowed.write_text(key.line + other.line)
    publish({"limit": "1"}, key.sign)
    host = start(node, "a", key.verify, clock=clock)
    wait_row(node, "a", "applied", "ci")
    (host.dir / "limit").write_text(text)
    publish({"limit": "2"}, other.sign, "--confirm=1h")
    wait_row(node, "a", "applied", "other")
    node.kill9()
    key.allowed.write_text(key.line)
    clock.advance(3601)
    host.wait_logged("sync.returned")
    node.start()
    wait_row(node, "a", "rejected", "ci", error)
    assert texts(host.dir) == {"limit": text}


def test_a_changed_file_of_signers_takes_effect_on_sighup(node, publish, start, key, tmp_path):
    publish({"limit": "1"}, key.sign)
    host = start(node, "a", key.verify)
    wait_row(node, "a", "applied", "ci")
    for text, state, signer, error in [
        ("", "rejected", "ci", "is untrusted"),
        (f"\ufeffrenamed\x1b[2J {key.public}\r\n# comment", "applied", "renamed\\033[2J", ""),
        (f'ci valid-before="20200101" {key.public}', "rejected", "renamed\\033[2J", f"{key.allowed}:1: key has expired"),
        (None, "rejected", "renamed\\033[2J", "cannot read"),
        (f'ci namespaces="git" {key.public}', "rejected", "renamed\\033[2J", "is untrusted"),
        (f'ci,team namespaces="raftfs-tree" {key.public}', "applied", "ci", ""),
    ]:
        key.allowed.unlink() if text is None else key.allowed.write_text(text)
        host.process.send_signal(signal.SIGHUP)
        wait_row(node, "a", state, signer, error)
    assert texts(host.dir) == {"limit": "1"} and host.log().count("sync.applied") == 1
    other = Key(tmp_path, "other")
    key.allowed.write_text(f"{key.line}c* {other.public}")
    publish({"limit": "1"}, other.sign, "--wait")
    wait_row(node, "a", "applied", "c*")


@pytest.mark.parametrize("path", [pytest.param(path, marks=pytest.mark.full) for path in ("/app", "/app/sub")] + ["/app/sub/limit"])
def test_without_the_store_a_host_renders_only_what_it_can_verify(node, publish, start, key, path):
    publish({"sub/limit": "1", "other": "1"}, key.sign)
    host = start(node, "a", RENDER, path=path)
    host.wait_logged("sync.applied")
    host.close()
    command = [*host.command, key.verify]

    def count_renders(until, *options):
        """Runs the host until it has logged a text."""
        for name in "log", "renders":
            (host.home / name).write_text("")
        host.command = [*command, *options]
        host.start()
        host.wait_logged(until)
        host.close()
        return len((host.home / "renders").read_text())

    offline = "--command-timeout=100ms"
    node.stop()
    assert count_renders("was never verified", offline) == 0
    node.start()
    assert count_renders("sync.unchanged") == 1
    node.stop()
    assert count_renders("sync.unchanged", offline) == 1
    key.allowed.write_text("")
    assert count_renders("is untrusted", offline) == 0


def test_candidates_are_verified_by_hosts_of_the_directory_and_of_its_parts(node, publish, start, key, tmp_path):
    def roll(text, *options, other="1"):
        return attempt(node, "publish", fill(tmp_path / "source", {"x/sub/limit": text, "other": other}), "/app", *options)

    publish({"x/sub/limit": "0"})
    record = f"--check=cat $(find . -name limit -o -name app) >> {tmp_path}/seen"
    paths = {"whole": "/app", "part": "/app/x/sub", "file": "/app/x/sub/limit"}
    for name, path in paths.items():
        start(node, name, key.verify, record, path=path)

    def wait_all(state, signer):
        for name, path in paths.items():
            wait_row(node, name, state, signer, path=path.removesuffix("/limit"))

    wait_all("rejected", None)
    assert (done := roll("1", key.sign, *WAVES)).returncode == 0 and "applied on 3 hosts" in done.stdout, done
    assert (done := roll("2", key.sign, *WAVES, other="2")).returncode == 0 and "applied on 3 hosts" in done.stdout, done
    done = roll("3", "--check-only")
    assert done.returncode == 1 and "3 hosts failed the check" in done.stderr and WARNING in done.stderr, done
    done = attempt(node, "publish", fill(tmp_path / "sub", {"limit": "4"}), "/app/x/sub", *WAVES)
    assert done.returncode == 1 and "is altered" in done.stderr and WARNING in done.stderr, done

    new = Key(tmp_path, "new")  # only the signature changes
    for options in WAVES, ["--wait"]:
        done = roll("2", new.sign, *options, other="2")
        assert done.returncode == 1 and "is untrusted" in done.stderr, done
        wait_all("applied", "ci")
    key.allowed.write_text(key.line + new.line)
    for signer, options in (new, WAVES), (key, ["--wait"]):
        assert (done := roll("2", signer.sign, *options, other="2")).returncode == 0 and "applied on 3 hosts" in done.stdout, done
        wait_all("applied", signer.path.name)
    assert set((tmp_path / "seen").read_text()) == {"1", "2"}


@pytest.mark.full
def test_a_host_of_a_subdirectory_follows_the_nearest_signature(node, publish, start, key, tmp_path):
    other = Key(tmp_path, "team")
    key.allowed.write_text(key.line + other.line)
    publish({"sub/limit": "1", "top": "1"})
    start(node, "a", key.verify, path="/app/sub")
    wait_row(node, "a", "rejected", None, "is unsigned", path="/app/sub")
    publish({"sub/limit": "1", "top": "1"}, key.sign, "--wait")
    bad = put(node, b"/app/top", b"2")
    wait_row(node, "a", "rejected", "ci", "/app/ is altered", path="/app/sub")
    raftctl.run(node, "revert", bad)
    wait_row(node, "a", "applied", "ci", path="/app/sub")
    nested = publish({"limit": "1"}, other.sign, "--wait", path="/app/sub")
    assert not attempt(node, "revert", nested, "--dry-run").stderr
    wait_row(node, "a", "applied", "team", path="/app/sub")
    once(node, tmp_path / "whole", key.verify)
    assert texts(tmp_path / "whole") == {"sub/limit": "1", "top": "1"}
    assert not attempt(node, "publish", fill(tmp_path / "source", {"sub/limit": "2"}), "/app", key.sign).stderr
    wait_row(node, "a", "applied", "ci", path="/app/sub")


@pytest.mark.full
def test_waiting_takes_no_report_from_before_a_new_signature_of_a_parent(node, publish, start, key, tmp_path):
    publish({"sub/limit": "1"}, key.sign)
    host = start(node, "a", key.verify, path="/app/sub")
    wait_row(node, "a", "applied", "ci", path="/app/sub")
    other = Key(tmp_path, "other")
    waits = [("rollout", "/app"), ("rollout", "/app/sub"), ("publish", tmp_path / "source", "/app", other.sign)]
    host.process.send_signal(signal.SIGSTOP)
    try:
        publish({"sub/limit": "1"}, other.sign)
        for words in waits:
            assert (done := attempt(node, *words, "--wait", "--wait-timeout=200ms")).returncode == 1 and "0 of 1" in done.stderr, done
    finally:
        host.process.send_signal(signal.SIGCONT)
    assert "is untrusted" in attempt(node, *waits[0], "--wait").stderr
    publish({"sub/limit": "1"}, key.sign)
    for words in waits[:2]:
        assert "applied on 1 host" in raftctl.run(node, *words, "--wait")


@pytest.mark.full
@pytest.mark.parametrize("options", [(), ("--in-place",), (RENDER,)])
def test_a_stray_key_at_path_does_not_lock_a_new_host_out(node, publish, start, key, options):
    put(node, b"/app", b"stray")
    host = start(node, "a", key.verify, *options)
    wait_row(node, "a", "rejected", None, "is unsigned", path="/")
    raftctl.run(node, "rm", "/app")
    publish({"limit": "1"}, key.sign)
    wait_row(node, "a", "applied", "ci")
    assert texts(host.dir) == {"limit": "1"} and json.loads(raftctl.run(node, "rollout", "/", "--json")) == []


@pytest.mark.full
def test_a_host_keeps_its_files_if_it_cannot_verify_a_rollback(node, publish, start, key):
    publish({"limit": "0"})
    host = start(node, "a")
    host.wait_for({"limit": "0"})
    host.close()
    host.command.append(key.verify)
    host.start()
    wait_row(node, "a", "rejected", None, "is unsigned")
    assert texts(host.dir) == {"limit": "0"}
    signed = publish({"limit": "1"}, key.sign)
    wait_row(node, "a", "applied", "ci")
    raftctl.run(node, "revert", signed)
    wait_row(node, "a", "rejected", "ci", "is unsigned")
    assert texts(host.dir) == {"limit": "1"}


@pytest.mark.parametrize("path", [pytest.param("/", marks=pytest.mark.full), "/a b/new\nline\\/%2E"])
def test_odd_paths_and_names_can_be_signed(node, publish, key, tmp_path, path):
    files = {"sub/%value": "both", "sub/%empty": "marker", "sub/%00": "nul", "blank/%empty": "", "sub/.leases": "no view"}
    publish(files, key.sign, path=path)
    once(node, tmp_path / "sub", key.verify, path=f"{path}/sub")
    assert texts(tmp_path / "sub") == {"%empty": "marker", "%00": "nul", ".leases": "no view"}
    assert "would delete 4 of the 4" in raftctl.refusal(node, "publish", fill(tmp_path / "none", {}), path, key.sign, "--max-delete=3")
    publish({}, key.sign, "--max-delete=4", path=path)
    once(node, tmp_path / "empty", key.verify, path=path)
    assert not os.listdir(tmp_path / "empty")


def test_the_listing_of_the_guide_is_the_one_that_is_signed(node, key, tmp_path):
    files = {"a/b": "1", "a.b": "", "a-b": "3", "!": "4", "new\nline %s": "5", "é\\": "6", f"a/{SIGNATURE}": "7", f"d/{SIGNATURE}/x": "8"}
    source = fill(tmp_path / "source", files)
    (source / "link").symlink_to("a")
    (source / "empty").mkdir(0o1750)
    (source / "a.b").chmod(0o400)
    raftctl.run(node, "publish", source, "/app", key.sign)
    function = re.search(r"^listing\(\) \{.*?^\}", (GUIDE.parent / "formats/signature.md").read_text(), re.DOTALL | re.MULTILINE)[0]
    digest = subprocess.check_output(["sh", "-c", f"{function}\nlisting | sha256sum"], cwd=source, text=True)[:64]
    assert raftctl.run(node, "get", f"/app/{SIGNATURE}").startswith(f"raftfs tree 1\npath /app/\nlisting {digest}\n-----BEGIN")


@pytest.mark.full
def test_undo_needs_no_key(node, publish, start, key, tmp_path):
    first = publish({"limit": "1"}, key.sign)
    host = start(node, "a", key.verify, CHECK)
    wait_row(node, "a", "applied", "ci")
    done = attempt(node, "publish", fill(tmp_path / "source", {"limit": "broken"}), "/app", key.sign, "--wait")
    assert "back on the proven version" in done.stderr
    wait_row(node, "a", "applied", "ci")
    publish({"limit": "2"}, key.sign, "--confirm=1s")
    wait_until("it is rolled back", lambda: raftctl.run(node, "get", "/app/limit") == "1")
    wait_row(node, "a", "applied", "ci")
    publish({"limit": "3"}, key.sign, "--wait")
    key.path.unlink()
    done = attempt(node, "revert", "--to", first, "/app", "--wait")
    assert done.returncode == 0 and "signed" not in done.stderr and texts(host.dir) == {"limit": "1"}, done


def test_publish_and_revert_warn_before_they_break_a_signature(node, publish, key, tmp_path):
    unsigned = publish({"a": "0"})
    first = publish({"a": "1", "sub/b": "1", "gone": ""}, key.sign)
    (source := fill(tmp_path / "next", {"a": "2", "sub/b": "2"})).joinpath("link").symlink_to("a")
    (source / "a").chmod(0o600)
    second = raftctl.revision(raftctl.run(node, "publish", source, "/app", key.sign))
    part = fill(tmp_path / "part", {"b": "3"})
    for verdict, *words in [
        ("unsigned", "publish", source, "/app"),
        ("unsigned", "publish", source, "/"),
        ("altered", "publish", part, "/app/sub"),
        ("altered", "publish", part, "/app/sub", key.sign),
        ("altered", "revert", second, "/app/sub/b"),
        ("altered", "revert", first, "/app/sub", "--force"),
        ("unsigned", "revert", "--to", unsigned, "/app"),
        (None, "revert", second),
        (None, "revert", "--to", first, "/app"),
        (None, "publish", part, "/application"),
    ]:
        done = attempt(node, *words, "--dry-run")
        assert done.returncode == 0 and done.stderr.count(WARNING) == bool(verdict), done
        assert f"reject it as {verdict};" in done.stderr if verdict else not done.stderr, done
    raftctl.run(node, "revert", "--to", first, "/app")
    assert not attempt(node, "revert", "--to", second, "/app").stderr
    raftctl.run(node, "verify", "/app", key.verify)


def test_a_signed_publication_warns_of_a_signature_below_it_that_its_source_has_outdated(node, publish, key, tmp_path):
    publish({"limit": "1"}, key.sign, path="/app/sub")
    kept = {f"sub/{SIGNATURE}": raftctl.run(node, "get", f"/app/sub/{SIGNATURE}")}
    for files, warns in ({"sub/limit": "2"}, False), (kept | {"sub/limit": "1"}, False), (kept | {"sub/limit": "2"}, True):
        done = attempt(node, "publish", fill(tmp_path / "source", files), "/app", key.sign, "--dry-run")
        assert done.returncode == 0 and ("/app/sub/ is signed, and" in done.stderr if warns else not done.stderr), done


@pytest.mark.full
def test_a_key_that_signs_differently_each_time_repeats_and_resumes(node, publish, start, tmp_path):
    key = Key(tmp_path, "ci", "ecdsa")
    publish({"limit": "1"}, key.sign)
    assert "nothing to change" in raftctl.run(node, "publish", tmp_path / "source", "/app", key.sign)
    host = start(node, "a", key.verify)
    wait_row(node, "a", "applied", "ci")
    words = ("publish", fill(tmp_path / "source", {"limit": "2"}), "/app", key.sign, "--waves=1")
    with subprocess.Popen(raftctl.command(node, *words, "--soak=1h"), stderr=subprocess.DEVNULL) as first:
        try:
            host.wait_for({"limit": "2"})
            assert json.loads((host.state / "trial").read_text())["signer"] == "ci"
        finally:
            first.kill()
    assert (done := attempt(node, *words, "--soak=0s")).returncode == 0 and "resuming" in done.stderr, done


@pytest.mark.full
def test_keys_in_an_agent_with_a_passphrase_or_with_a_certificate(node, key, tmp_path):
    source, locked = fill(tmp_path / "source", {"limit": "1"}), Key(tmp_path, "locked", passphrase="secret words")
    done = attempt(node, "publish", source, "/app", locked.sign, start_new_session=True)
    assert done.returncode == 1 and "cannot sign with" in done.stderr and "nothing was published" in done.stderr
    (askpass := tmp_path / "askpass").write_text("#!/bin/sh\necho secret words\n")
    askpass.chmod(0o755)
    raftctl.run(node, "publish", source, "/app", locked.sign, environment={"SSH_ASKPASS": str(askpass), "SSH_ASKPASS_REQUIRE": "force"})
    assert "signed by locked" in raftctl.run(node, "verify", "/app", locked.verify)

    ca = Key(tmp_path, "ca")
    ca.allowed.write_text(f"*@example.com cert-authority {ca.public}\n")
    for name in "old@example.com", "new@example.com":
        subprocess.run(["ssh-keygen", "-q", "-s", ca.path, "-I", "job", "-n", name, f"{key.path}.pub"], check=True)
        raftctl.run(node, "publish", source, "/app", f"{key.sign}-cert.pub")
        assert f"signed by {name}" in raftctl.run(node, "verify", "/app", ca.verify)

    script = f'ssh-add -q {key.path} && rm {key.path} && "$@"'
    command = raftctl.command(node, "publish", source, "/app", f"{key.sign}.pub")
    subprocess.run(["ssh-agent", "sh", "-c", script, "sh", *command], check=True)
    assert "signed by ci" in raftctl.run(node, "verify", "/app", key.verify)


def test_mistakes_in_the_setup_are_explained(node, publish, key, tmp_path):
    publish({"limit": "1"}, key.sign)
    (tools := tmp_path / "bin").mkdir()
    commands = [("publish", tmp_path / "source", "/app", key.sign), ("verify", "/app", key.verify), ("sync", "/app", tmp_path / "x", key.verify)]
    for words in commands:
        assert "openssh-client" in raftctl.refusal(node, *words, environment={"PATH": str(tools)})
    (tools / "ssh-keygen").write_text("#!/bin/sh\necho 'unknown option -- Y' >&2\necho 'usage: ssh-keygen [-q]' >&2\nexit 1\n")
    (tools / "ssh-keygen").chmod(0o755)
    for words in commands:
        done = attempt(node, *words, env={"PATH": str(tools)})
        assert done.returncode == 1 and "too old" in done.stderr and "openssh-client" in done.stderr
    assert "cannot read" in raftctl.refusal(node, "sync", "/app", tmp_path / "x", "--allowed-signers=/nonexistent")
    assert "is empty" in refusal(node, tmp_path / "x", "--allowed-signers=", status=2)
    assert "is empty" in raftctl.refusal(node, "publish", tmp_path / "source", "/app", "--sign=", status=2)
    assert "needs --allowed-signers" in raftctl.refusal(node, "verify", "/app", status=2)
    assert "ci.pub:1: " in raftctl.refusal(node, "verify", "/app", f"--allowed-signers={key.path}.pub")
    (settings := tmp_path / "app.env").write_text("SYNC_PATH=/app\nSYNC_DIR=/etc/app\nSYNC_ALLOWED_SIGNERS=/etc/signers\n")
    assert "--allowed-signers=/etc/signers" in subprocess.check_output([raftctl.find(), "sync-unit", settings, "--dry-run"], text=True)


@pytest.mark.full
def test_a_host_of_a_subdirectory_must_be_allowed_to_read_the_signed_directory(raftd, start, key, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        for name, *rights in ("root", "--admin"), ("ci", "/o/app"), ("all", "/o/app", "--read-only"), ("web", "/o/app/web", "--read-only"):
            Admin(node)("user", "add", name, *rights, stdin=b"secret")
        node.call("/etcdserverpb.Auth/AuthEnable")
        raftctl.run(node, "publish", fill(tmp_path / "source", {"web/c": "1"}), "/o/app", key.sign, "--user=ci:secret")
        assert "let this user read" in refusal(node, tmp_path / "x", key.verify, "--user=web:secret", path="/o/app/web")
        host = start(node, "a", key.verify, "--user=all:secret", path="/o/app/web")
        wait_row(node, "a", "applied", "ci", path="/o/app/web", options=["--user=ci:secret"])
        raftctl.run(node, "publish", fill(tmp_path / "source", {"web/c": "2"}), "/o/app", key.sign, "--user=ci:secret", *WAVES)
        assert texts(host.dir) == {"c": "2"}


@pytest.mark.full
def test_it_works_with_etcd(start, key, tmp_path):
    with servers.Node(programs.peer("etcd-3.7.1"), tmp_path) as etcd:
        first = raftctl.revision(raftctl.run(etcd, "publish", fill(tmp_path / "source", {"sub/%empty": "1"}), "/app", key.sign))
        host = start(etcd, "a", key.verify, path="/app/sub")
        wait_row(etcd, "a", "applied", "ci", path="/app/sub")
        raftctl.run(etcd, "publish", fill(tmp_path / "source", {"sub/limit": "2" * 40}), "/app", key.sign, *WAVES)
        put(etcd, b"/app/sub/limit", b"3" * 40)
        wait_row(etcd, "a", "rejected", "ci", "is altered", path="/app/sub")
        assert texts(host.dir) == {"limit": "2" * 40} and "is altered" in raftctl.refusal(etcd, "verify", "/app", key.verify)
        assert "signed" not in attempt(etcd, "revert", "--to", first, "/app").stderr
        host.wait_for({"%empty": "1"})


@pytest.mark.full
def test_a_staged_commit_is_signed_too(node, publish, key, tmp_path):
    files = {f"d{i % 7}/{i}": str(i) * 20 for i in range(300)}
    for change in {}, {name: "changed" * 9 for name in list(files)[::9]}:
        publish(files | change, key.sign)
        once(node, tmp_path / "app", key.verify)
        assert texts(tmp_path / "app") == files | change


@pytest.mark.full
def test_released_syncs_work_on_a_signed_directory_and_read_the_reports(node, publish, start, key, tmp_path):
    program = programs.peer("raftctl-e79a464")
    publish({"limit": "1"}, key.sign)
    old, _ = start(node, "old"), start(node, "new", key.verify)
    old.close()
    current, old.command[0] = old.command[0], program
    old.start()
    wait_states(node, {"old": "applied", "new": "applied"})
    publish({"limit": "2"}, key.sign, *WAVES)
    assert texts(old.dir)["limit"] == "2"
    assert subprocess.check_output([program, *raftctl.command(node, "rollout", "/app")[1:]], text=True).count("applied") == 2
    old.close()
    old.command[0] = current
    old.command.append(key.verify)
    old.start()
    wait_row(node, "old", "applied", "ci")
    assert texts(old.dir) == {"limit": "2"}


def test_the_signature_covers_the_mode_of_a_directory_with_a_value_in_its_marker(node, key, tmp_path):
    source = fill(tmp_path / "made", {"sub/%empty": "marker"})
    (source / "sub").chmod(0o700)
    raftctl.run(node, "publish", source, "/app", key.sign)
    once(node, tmp_path / "copy", key.verify)
    assert (tmp_path / "copy/sub").stat().st_mode & 0o777 == 0o700


def test_the_warning_checks_a_limited_number_of_signed_directories(node, publish, tmp_path):
    publish({f"{i}/.raftfs-signature": "x" for i in range(102)})
    command = raftctl.command(node, "publish", fill(tmp_path / "next", {"limit": "1"}), "/app")
    warnings = subprocess.run(command, capture_output=True, text=True, check=True).stderr.splitlines()
    assert len(warnings) == 101 and "more than 100 signed directories" in warnings[-1]
