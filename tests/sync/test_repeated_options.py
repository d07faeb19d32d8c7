# SPDX-License-Identifier: Apache-2.0
"""No option is dropped in silence: those that protect add up, and for any other the last value wins with a warning."""

import re
import stat
import subprocess

import mounts
import raftctl
import servers
from conftest import once, refusal
from syncing import fill, hosts
from waiting import wait_until

# Every option that takes a text or a file has to be in one of these sets, so that a new one gets a decision. Numbers never add up.
# doc/design/decisions.md says why the trust anchors do not.
ADDS_UP = {
    "raftctl": "canary check chmod endpoints exclude exclude-from health max-delete prefix san",
    "raftd": "client-cert-allowed-hostname client-crl-file cors feature-gates host-whitelist peer-cert-allowed-cn "
    "peer-cert-allowed-hostname peer-crl-file",
}
LAST_WINS = {
    "raftctl": "allowed-signers auth-jwt-token cacert cert forget from git install key message mode name owner password password-file "
    "reload render sign since state-dir to uninstall user waves",
    "raftd": "advertise-client-urls auth-token auto-compaction-mode auto-compaction-retention backup-dir cert-file cipher-suites "
    "client-limits-file config-file data-dir discovery-srv discovery-srv-name initial-advertise-peer-urls initial-cluster "
    "initial-cluster-state initial-cluster-token key-file listen-client-http-urls listen-client-urls listen-metrics-urls listen-peer-urls "
    "log-format log-level log-outputs name peer-cert-file peer-client-cert-file peer-client-key-file peer-key-file peer-trusted-ca-file "
    "run-as snapshot-format tls-max-version tls-min-version trusted-ca-file wal-dir",
}
MOUNT_LAST_WINS = "cacert cert commit credentials gid keep key max_staleness prefix timeout uid user wait"
MOUNT_OWN_RULES = "umask context fscontext defcontext rootcontext"  # the masks add up, and SELinux takes the labels
NUMBERS = {"N", "SIZE", "MS", "SECONDS", "DURATION", "YEARS"}


def complete(command):
    return subprocess.run(command, capture_output=True, text=True, check=True)


def text_options(*command):
    """Maps each option in a help text that takes a text or a file to whether it may be repeated."""
    found = re.findall(r"^  --(\S+) (\S+)\n((?:      .*\n)+)", complete([*command, "--help"]).stdout, re.MULTILINE)
    return {name: "May be repeated." in " ".join(text.split()) for name, value, text in found if value not in NUMBERS}


def assert_decided(program, options):
    assert {name for name, adds_up in options if adds_up} == set(ADDS_UP[program].split())
    assert {name for name, adds_up in options if not adds_up} == set(LAST_WINS[program].split())


def test_every_option_of_raftctl_adds_up_or_warns():
    program = raftctl.find()
    commands = [name.split() for name in re.findall(r"^  ([a-z-]+(?: [a-z-]+)?) +[A-Z]", complete([program, "--help"]).stdout, re.MULTILINE)]
    connection = text_options(program, "help", "connection")
    found = []
    for command in commands:
        options = text_options(program, *command) | (connection if command == ["sync"] else {})
        done = complete([program, *command, "--help", *(f"--{name}={value}" for name in options for value in "12")])
        assert set(re.findall(r"--(\S+) is given more than once", done.stderr)) == {name for name in options if not options[name]}
        found += options.items()
    assert_decided("raftctl", found)


def test_every_option_of_raftd_and_raftfs_has_a_decision(raftd):
    assert_decided("raftd", text_options(raftd).items())
    found = re.findall(r"^  -o (\w+)=", complete([mounts.find_raftfs(), "--help"]).stdout, re.MULTILINE)
    assert set(found) == {*MOUNT_LAST_WINS.split(), *MOUNT_OWN_RULES.split()}


def test_raftd_refuses_more_revocation_files_than_it_can_load(raftd):
    done = subprocess.run([raftd, *(f"--peer-crl-file={n}" for n in range(9)), "--unknown"], capture_output=True, text=True, check=False)
    assert done.returncode and "--peer-crl-file takes at most 8 files" in done.stderr


def test_modes_add_up(node, publish, tmp_path):
    publish({"dir/file": "text"})
    once(node, tmp_path / "app", "--chmod", "F640", "--chmod=", "--chmod", "Dg+s")
    assert stat.S_IMODE((tmp_path / "app/dir/file").stat().st_mode) == 0o640
    assert (tmp_path / "app/dir").stat().st_mode & stat.S_ISGID


def test_every_check_must_pass(node, publish, tmp_path):
    checks = ["--check=grep -q 'first' file\nexit # with the status of grep", "--check=", "--check=grep -q second file"]
    for text in "first", "second":
        publish({"file": text})
        assert "check failed" in refusal(node, tmp_path / "app", *checks)
    publish({"file": "first second"})
    assert "applied" in once(node, tmp_path / "app", *checks)


def test_every_health_command_must_pass(node, publish, start):
    publish({"file": "text"})
    start(node, "web", "--health=false", "--health=true")
    wait_until("the host is unhealthy", lambda: hosts(node).get("web", {}).get("health") == "failing")


def test_every_limit_on_deletions_must_hold(node, publish, tmp_path):
    publish({"a": "", "b": "", "c": ""})
    fewer = fill(tmp_path / "fewer", {"a": ""})
    assert "more than --max-delete 1," in raftctl.refusal(node, "publish", fewer, "/app", "--max-delete=1", "--max-delete=90%")
    raftctl.run(node, "publish", fewer, "/app", "--max-delete=2", "--max-delete=90%")


def test_the_last_of_another_option_wins_with_a_warning(node, publish, tmp_path):
    publish({"file": "text"})
    reloads = [f"--reload=touch {tmp_path}/{name}" for name in ("first", "last")]
    done = complete(raftctl.command(node, "sync", "/app", tmp_path / "app", "--once", "--once", *reloads))
    assert done.stderr == "raftctl: warning: --reload is given more than once, and only its last value is used; remove the others\n"
    assert (tmp_path / "last").exists() and not (tmp_path / "first").exists()


def test_a_settings_file_warns_of_a_repeated_setting(tmp_path):
    (tmp_path / "app.env").write_text("SYNC_PATH=/app\nSYNC_DIR=app\nSYNC_CHECK=first\nSYNC_CHECK=last\n")
    done = complete([raftctl.find(), "sync-unit", tmp_path / "app.env", "--dry-run"])
    assert "app.env:4: this line replaces an earlier SYNC_CHECK" in done.stderr and "--check=last" in done.stdout


def test_raftd_adds_up_allowed_origins_and_warns_of_other_repeats(raftd, tmp_path):
    origins = ["http://a.example", "http://b.example"]
    gates = ["--feature-gates=LeaseCheckpoint=true", "--feature-gates=InitialCorruptCheck=true"]
    with servers.Node(raftd, tmp_path, flags=[*(f"--cors={o}" for o in origins), *gates, "--max-txn-ops=5", "--max-txn-ops=6"]) as node:
        for origin in origins:
            complete(["curl", "-fsS", "--noproxy", "*", "-H", f"Origin: {origin}", f"{node.client_url}/version"])
        log = node.log_path.read_text()
        assert "--max-txn-ops is given more than once" in log and "--cors is given" not in log and "LeaseCheckpoint is ignored" in log
