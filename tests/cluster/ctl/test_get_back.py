# SPDX-License-Identifier: Apache-2.0
"""Finding the revision to return to: by a time, or by the advice of revert for a directory. A denial is no empty history."""

import datetime
import re
import shlex
import subprocess

import clocks
import kv
import pytest
import raftctl
import servers
from h2c import field
from publish.publishing import AUTH, fill, let_in, log_in

MINUTE, DAY = 60, 86400
BERLIN = "CET-1CEST,M3.5.0,M10.5.0/3"


@pytest.fixture
def node(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"], clock=clock) as node, clock.wall_stopped():
        servers.wait_version_raised([node])
        kv.put(node, b"/other", b"")
        yield node


@pytest.fixture
def run(node, clock, tmp_path):
    """Runs raftctl on the member's clock, and checks its exit status."""

    def command(*words, status=0, zone=BERLIN):
        environment = clocks.environment(clock, {"TZ": zone, "PATH": "/usr/bin:/bin"})
        done = subprocess.run(raftctl.command(node, *words), env=environment, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == status, done
        return done

    return command


@pytest.fixture
def history(node, clock):
    """/app/limit became 1, 2 and 3 at 30, 20 and 10 minutes ago."""
    for value in b"1", b"2", b"3":
        kv.put(node, b"/app/limit", value)
        kv.put(node, b"/other", value)
        clock.advance_wall(10 * MINUTE)


def times(run):
    """Returns the times of the log, newest first."""
    return [line.split()[1] for line in run("log", "/app").stdout.splitlines()]


def revisions(done):
    return [int(line.split()[0]) for line in done.stdout.splitlines()]


@pytest.mark.parametrize(
    "spell",
    [
        str,
        lambda time: time[:-5],
        lambda time: time[:-5].replace("T", " "),
        lambda time: datetime.datetime.fromisoformat(time).isoformat(),
        lambda time: datetime.datetime.fromisoformat(time).astimezone(datetime.UTC).strftime("%FT%TZ"),
        lambda _: "15m",
    ],
    ids=["log", "local", "blank", "colon", "json", "age"],
)
@pytest.mark.usefixtures("history")
def test_a_time_stands_for_the_state_then(node, run, spell):
    when = spell(times(run)[1])
    shown = run("diff", when, "/app")
    assert "\n-2\n" in shown.stdout and "\n+3\n" in shown.stdout
    named = re.fullmatch(r"note: .* is revision (\d+)\n", shown.stderr)[1]
    assert run("diff", named, "/app").stdout == shown.stdout
    assert run("revert", "--to", when, "/app").stderr == shown.stderr
    assert kv.get(node, b"/app/limit") == b"2"


@pytest.mark.usefixtures("history")
def test_the_log_since_a_time_or_after_a_revision(run):
    everything = revisions(run("log", "/app"))
    for since, count in ("15m", 1), (times(run)[1], 2), (everything[1], 1), (everything[0], 0), ("1w", 3), ("1m", 0), ("2200-01-01", 0):
        assert revisions(run("log", "--since", since, "/app")) == everything[:count], since
    assert "does not exist yet" in run("log", "--since", 999, "/app", status=1).stderr
    assert "give a revision, a time such as" in run("log", "--since", "yesterday", "/app", status=2).stderr


@pytest.mark.usefixtures("history")
def test_an_existing_directory_wins_in_diff(run, tmp_path):
    fill(tmp_path / "15m", {"limit": "local\n"})
    assert "+local" in run("diff", "15m", "/app").stdout
    assert "+local" in run("diff", "25m", "15m", "/app").stdout


@pytest.mark.parametrize(
    ("when", "status", "message"),
    [
        ("2200-01-01", 1, "is in the future"),
        ("1h", 1, "is before the history of that path, which begins at 20"),
        ("2026-10-25T02:30", 1, "occurred twice in the local time zone; add an offset, as in 2026-10-25T02:30:00+0200"),
        ("2026-03-29T02:30", 1, "did not occur"),
        ("2026-02-30", 2, "or an age such as 15m"),
    ],
)
@pytest.mark.usefixtures("history")
def test_a_time_that_names_no_state_is_refused(node, run, when, status, message):
    assert message in run("revert", "--to", when, "/app", status=status).stderr
    assert run("diff", when, "/app", status=1).stdout == ""
    assert kv.get(node, b"/app/limit") == b"3"


def test_a_second_with_two_changes_is_ambiguous(node, run, clock):
    first, last = (kv.put(node, b"/app/limit", value) for value in (b"good", b"bad"))
    clock.advance_wall(MINUTE)
    assert f"changed in revisions {first} to {last} at that time" in run("revert", "--to", times(run)[0], "/app", status=1).stderr


@pytest.mark.parametrize("path", ["/app", "/app/limit"])
def test_a_time_after_the_last_compacted_change_is_within_the_history(node, run, clock, path):
    kv.put(node, b"/app/limit", b"older")
    clock.advance_wall(DAY)
    kv.put(node, b"/app/limit", b"good")
    clock.advance_wall(7 * DAY)
    node.call("/etcdserverpb.KV/Compact", field(1, kv.put(node, b"/other", b"")))
    kv.put(node, b"/app/limit", b"bad")
    assert "is before the history" in run("revert", "--to", "7d12h", path, status=1).stderr
    run("revert", "--to", "6d", path)
    assert kv.get(node, b"/app/limit") == b"good"


@pytest.mark.usefixtures("history")
def test_a_log_that_a_compaction_has_cut_says_so(node, run):
    oldest = revisions(run("log", "/app"))[-1]
    node.call("/etcdserverpb.KV/Compact", field(1, kv.put(node, b"/other", b"")))
    newest = kv.put(node, b"/app/limit", b"4")
    for since, is_cut in ("25m", True), (oldest, True), ("5m", False), (newest - 1, False):
        done = run("log", "--since", since, "/app")
        assert revisions(done) == [newest]
        assert ("compacted" in done.stderr) == is_cut, done
    assert "25m is revision" not in run("log", "--since", "25m", "/app").stderr


@pytest.mark.usefixtures("history")
def test_a_mistyped_path_is_not_taken_for_an_unchanged_one(run):
    assert "no files and no history" in run("log", "--since", "1m", "/ap").stderr


@pytest.mark.usefixtures("history")
def test_a_time_before_the_directory_is_no_denial_for_its_user(node, run):
    let_in(node, alice=b"/app/")
    assert len(revisions(run("log", "--since", "1h", "/app", "--user=alice:alice"))) == 3
    assert "is before the history" in run("diff", "1h", "/app", "--user=alice:alice", status=1).stderr


@pytest.mark.full
@pytest.mark.usefixtures("history")
def test_a_time_behind_many_other_revisions(node, run):
    with node.channel() as channel:
        for _ in range(11_000):
            kv.put(channel, b"/other", b"")
    run("revert", "--to", "15m", "/app")
    assert kv.get(node, b"/app/limit") == b"2"


# ---- the advice for a directory ----


def advised(done):
    return shlex.split(done.stderr.rpartition("run raftctl ")[2])


@pytest.mark.parametrize("path", ["/my app", "/my app/", "/my app/sub"])
def test_revert_names_the_state_before_a_slow_removal(node, run, clock, path):
    keys = [f"/my app/sub/{number}".encode() for number in range(50)]
    for key in keys:
        kv.put(node, key, key)
    clock.advance_wall(MINUTE)
    for key in keys:
        kv.delete(node, key)
        clock.advance_wall(1.5)
    clock.advance_wall(MINUTE)
    kv.put(node, b"/my app/", b"")  # a mkdir
    done = run("revert", path, status=2)
    assert "with 50 removals and 0 writes of files" in done.stderr
    run(*advised(done))
    assert [kv.get(node, key) for key in keys] == keys


def test_a_publication_is_a_change_of_its_own(node, run, tmp_path):
    for content in "1", "2":
        run("publish", "--message", content, fill(tmp_path / content, {"a": content, "b": content}), "/app")
    kv.delete(node, b"/app/a")
    run(*advised(run("revert", "/app", status=2)))
    assert (kv.get(node, b"/app/a"), kv.get(node, b"/app/b")) == (b"2", b"2")


# ---- denials ----


@pytest.mark.parametrize("command", ["log", "diff {old}", "revert --to {old}", "revert {new}", "log --since 1h"])
def test_a_denial_is_no_empty_history_and_its_advice_works(node, run, command):
    old, new = (kv.put(node, b"/app/limit", value) for value in (b"1", b"2"))
    let_in(node, alice=b"/elsewhere/")
    words = [*command.format(old=old, new=new).split(), "/app", "--user=alice:alice"]
    assert "raftctl user grant alice /app" in run(*words, status=1).stderr
    with log_in(node, b"root") as root:
        root.call(AUTH + "RoleGrantPermission", field(1, b"alice") + field(2, field(2, b"/app")))
    denial = run(*words, status=1).stderr
    assert "needs read permission on the keys with prefix /app/" in denial
    run(*shlex.split(denial.rpartition("run raftctl ")[2]), *["--read-write"] * command.startswith("revert"), "--user=root:root")
    assert re.search("limit|1 change undone", run(*words).stdout)


@pytest.mark.parametrize("path", ["/app", "/app/", "/app/limit"])
def test_the_advice_of_revert_names_a_denial(node, run, path):
    kv.put(node, b"/app/limit", b"1")
    let_in(node, alice=b"/elsewhere/")
    assert "raftctl user grant alice /app" in run("revert", path, "--user=alice:alice", status=2).stderr


def test_the_right_to_a_directory_does_not_hide_a_file_of_its_name(node, run):
    kv.put(node, b"/app", b"1")
    let_in(node, alice=b"/app/")
    assert "needs read permission on key /app" in run("log", "/app", "--user=alice:alice").stderr
    assert "no changes found" in run("log", "/app/", "--user=alice:alice").stderr
