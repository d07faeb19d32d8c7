# SPDX-License-Identifier: Apache-2.0
"""raftd and raftctl parse command lines as etcd and etcdctl do, and as their manual pages show them."""

import os
import pathlib
import re
import shlex
import subprocess

import kv
import members
import pytest
import raftctl
import servers
from command_lines import TIMEOUT, run
from publish.publishing import fill, let_in

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "doc" / "raftd.8"
PATIENCE = 2 * servers.PATIENCE_SECONDS


@pytest.fixture(scope="module")
def node(raftd, tmp_path_factory):
    with servers.Node(raftd, tmp_path_factory.mktemp("node")) as node, node.channel() as channel:
        kv.put(channel, b"/app/limit", b"1")
        yield node


def test_raftd_accepts_each_switch_as_the_manual_shows_it(raftd, tmp_path):
    switches = re.findall(r"^\.TP\n\.B (--(?!help|version)\S+)$", MANUAL.read_text().replace("\\-", "-"), re.MULTILINE)
    assert "--client-cert-auth" in switches
    words = [word for switch in switches for word in (switch, "true")]
    assert run(*words, "--version", program=raftd).stdout.startswith("raftd ")
    with servers.Node(raftd, tmp_path, flags=["--client-cert-auth", "false", "--pre-vote", "1", "--"]):
        pass
    assert "unexpected argument" in run("--client-cert-auth", "yes", program=raftd, cwd=tmp_path, status=1).stderr


@pytest.mark.parametrize(
    "line",
    [
        "--endpoints URL log /app",
        "--endpoints=URL --limit 5 log /app",
        "--user log --password log --endpoints URL log /app",
        "--insecure-transport --endpoints URL log /app",
        "--endpoints URL --insecure-transport true log /app",
        "log --endpoints URL --insecure-skip-tls-verify false /app",
        "log --endpoints URL -- /app",
        "log /app --endpoints URL --endpoints unix://MISSING",
        "log /app --endpoints unix://MISSING --endpoints URL",
        "--keepalive-time 2s --debug --write-out simple --endpoints URL log /app",
    ],
)
def test_options_are_accepted_in_any_position(node, tmp_path, line):
    words = line.replace("URL", node.client_url).replace("MISSING", str(tmp_path / "missing")).split()
    assert run(TIMEOUT, *words).stdout.endswith("/app/limit\n")


def test_a_switch_does_not_consume_a_required_argument(node, tmp_path):
    for name in ("true", "0", "-x"):
        fill(tmp_path / name, {"file": "1"})
    for words in (["true"], ["0"], ["true", "0"], ["--", "-x"]):
        done = run("publish", TIMEOUT, "--endpoints", node.client_url, "--dry-run", *words, "/new", cwd=tmp_path)
        assert done.stdout == "add     /new/file\n"
    done = run("publish", TIMEOUT, "--endpoints", node.client_url, "--dry-run", "false", "0", "/new", cwd=tmp_path)
    assert raftctl.revision(done.stdout)


def test_snapshot_commands_take_the_connection_options(node, tmp_path):
    connection = [TIMEOUT, "--endpoints", node.client_url]
    run(*connection, "snapshot", "save", "0", cwd=tmp_path)
    run("snapshot", *connection, "save", "0", cwd=tmp_path)
    done = run(*connection, "snapshot", "status", "0", cwd=tmp_path)
    assert "revision" in done.stdout and "ignoring the connection options" in done.stderr
    run("snapshot", "restore", "--pre-vote", "0", "--data-dir", "a", cwd=tmp_path)
    run(*connection, "snapshot", "restore", "0", "--mark-compacted", "true", "--bump-revision", "9", "--data-dir", "b", cwd=tmp_path)
    run(*connection, "check", "b", cwd=tmp_path)


def test_help_and_version():
    for words in (["help"], ["-h"]):
        output = run(*words).stdout
        assert output.count("snapshot restore") == 1 and "\nSet up machines:\n  init " in output
    for words in (["snapshot", "--help"], ["help", "snapshot"]):
        assert "raftctl snapshot restore" in run(*words).stdout
    for command in ("publish", "log", "confirm", "revert", "check", "snapshot save", "snapshot status", "snapshot restore"):
        assert run("help", *command.split()).stdout == run(*command.split(), "--help").stdout
    assert run("version").stdout == run("--version").stdout
    assert 'unknown command "lgo"' in run("--endpoints", "unix:///missing", "lgo", "log", status=2).stderr
    assert "use raftctl invite" in run("member", "add", "b", status=2).stderr
    for option in ("--write-out", "-w"):
        assert "one output format" in run(option, "json", "log", "/app", status=2).stderr


def test_each_command_shows_its_own_options_and_an_example():
    commands = re.findall(r"^  (\S+(?: \S+)?)  ", run("help").stdout, re.MULTILINE)
    assert len(commands) >= 38 and "\n  --endpoints URLS\n" in run("help", "connection").stdout
    for command in commands:
        text = run("help", *command.split()).stdout
        assert text.startswith(f"usage: raftctl {command} ") and "--cacert" not in text
        example = shlex.split(re.search(r"\nExample:\n  raftctl ([^|\n]*)", text)[1])
        assert " ".join(example).startswith(command) and run(*example, "--help").stdout == text
        assert not re.search(r"Default:\s+(none|false)", text)
    assert "raftctl help connection" in run("help", "log").stdout and "connection" not in run("help", "check").stdout


def test_extra_arguments_are_not_quoted():
    message = run("user", "passwd", "bob", "secret", "secret", status=2).stderr
    assert "too many arguments" in message and "secret" not in message


@pytest.mark.parametrize("line", ["log /app", "diff . /app", "rollout /app --json", "publish . /unused --dry-run", "ls", "ui", "log --help"])
def test_a_command_fails_if_it_cannot_write_its_output(node, tmp_path, line):
    with open("/dev/full", "w") as full:
        command = raftctl.command(node, *line.split())
        done = subprocess.run(command, cwd=tmp_path, stdout=full, stderr=subprocess.PIPE, text=True, timeout=PATIENCE, check=False)
    assert done.returncode == 1 and "cannot write to standard output" in done.stderr


def test_a_reader_may_stop_early(node):
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "w") as pipe:
        subprocess.run(raftctl.command(node, "log", "/app"), stdout=pipe, timeout=PATIENCE, check=True)


def test_a_user_name_may_have_a_colon_if_the_password_is_separate(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        let_in(node, **{"system:app": b"/app/"})
        raftctl.run(node, "log", "/app", "--user", "system:app", "--password", "system:app")


def test_passwords_are_read_as_by_etcdctl_and_by_earlier_releases(raftd, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        let_in(node, bob=b"/app/")
        for user in ("bob:bob", "bob:", "bob:outdated"):
            raftctl.run(node, "log", "/app", "--user", user, environment={"ETCDCTL_PASSWORD": "bob"})
        assert "authentication failed" in raftctl.refusal(node, "log", "/app", "--user=bob:bob", "--password=wrong")
        for line in (b"bob", b"bob\n", b"bob\r\n"):
            command = raftctl.command(node, "log", "/app", "--user=bob")
            subprocess.run(command, input=line, start_new_session=True, timeout=2 * servers.PATIENCE_SECONDS, check=True)


def test_a_comment_in_a_variable_is_reported(raftd, tmp_path, monkeypatch):
    """systemd passes the comment after a value in /etc/default/raftd on to raftd."""
    monkeypatch.setenv("ETCD_NAME", "a # the first member")
    said = run("--initial-cluster=other=http://127.0.0.1:2380", program=raftd, cwd=tmp_path, status=1).stderr
    assert "ETCD_NAME: the # and the text after it are part of the value" in said


def test_raftctl_skips_a_learner(raftd, tmp_path):
    with servers.Cluster(raftd, 1, tmp_path) as cluster:
        learner = members.joiner(cluster, "learner")
        try:
            members.let_in(cluster[0], learner, learner=True)
            members.wait_learner(learner)
            source = fill(tmp_path / "source", {"file": "1"})
            assert "learner" in raftctl.refusal(learner, "publish", source, "/app")
            raftctl.run(f"{learner.client_url},{cluster[0].client_url}", "publish", source, "/app")
        finally:
            learner.close()
