# SPDX-License-Identifier: Apache-2.0
"""publish --waves, the health command, and hosts that return from an unproven version by themselves."""

import contextlib
import os
import signal
import subprocess

import clocks
import pytest
import raftctl
import servers
import syncing
from admin import Admin
from conftest import CHECK, put, visible, wait_states
from h2c import field
from syncing import describe, fill
from waiting import wait_until

HEALTH = '--health=echo >> checks; test ! -e ill && ! grep sick "$RAFTFS_DIR/limit"'
RECORD = '--reload=cat "$RAFTFS_DIR/limit" >> loaded; echo >> loaded'
ONE, TWO = {"limit": "1"}, {"limit": "2"}


def loaded(host):
    return (host.home / "loaded").read_text().split()


def stored(node):
    return raftctl.run(node, "get", "/app/limit")


@pytest.fixture
def node(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, clock=clock) as node:
        yield node


@pytest.fixture
def host_clock():
    """Advancing it leaves the leases of the store alone."""
    with contextlib.closing(clocks.Clock()) as clock:
        yield clock


@pytest.fixture
def fleet(node, publish, start):
    """fleet("abc") starts these hosts on the version ONE."""

    def run(names, *options, **how):
        publish(ONE)
        hosts = [start(node, name, CHECK, RECORD, HEALTH, "--health-interval=50ms", *options, **how) for name in names]
        wait_states(node, dict.fromkeys(names, "applied"))
        return hosts

    return run


@pytest.fixture
def roll(node, tmp_path):
    """Runs publish --waves, by default without a soak. Returns the exit status and standard error."""

    def run(files, waves, *options):
        command = raftctl.command(node, "publish", fill(tmp_path / "next", files), "/app", f"--waves={waves}", "--soak=0s", *options)
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.returncode, done.stderr

    return run


@pytest.fixture
def soaking(node, tmp_path):
    """Starts a rollout of TWO, and returns the publisher once its first wave has begun an endless soak."""
    with contextlib.ExitStack() as stack:

        def run(*options):
            words = ["publish", fill(tmp_path / "soaking", TWO), "/app", "--waves=1,100%", "--soak=1d", "--hold=1h", *options]
            publisher = stack.enter_context(subprocess.Popen(raftctl.command(node, *words), stderr=subprocess.PIPE, text=True))
            stack.callback(publisher.kill)
            assert any("soaking, " in line for line in publisher.stderr)
            return publisher

        yield run


def test_a_good_change_reaches_each_host_with_one_reload(node, fleet, tmp_path):
    hosts = fleet("abc")
    source = fill(tmp_path / "next", {"limit": "2", "dir/script": "x" * 700_000})
    (source / "dir/script").chmod(0o750)
    (source / "link").symlink_to("limit")
    (source / "empty").mkdir(0o700)
    assert "applied on 3 hosts" in raftctl.run(node, "publish", source, "/app", "--waves=1,50%,100%", "--soak=0s")
    assert [(describe(host.dir), loaded(host)) for host in hosts] == [(describe(source), ["1", "2"])] * 3
    assert "applied on 3 hosts" in raftctl.run(node, "publish", fill(source, ONE), "/app", "--waves=2", "--soak=0s")
    assert [(describe(host.dir), loaded(host)) for host in hosts] == [(describe(source), ["1", "2", "1"])] * 3
    assert not any((host.state / "trial").exists() for host in hosts)


def test_the_canary_of_a_first_rollout_has_a_health_command(node, start, roll):
    blind = start(node, "a", RECORD)
    start(node, "b", HEALTH)
    wait_states(node, {"a": "rejected", "b": "rejected"})
    status, errors = roll({"limit": "sick"}, "1,100%")
    assert status == 1 and "wave 1 of 2: host b " in errors and "its check and its reload: a\n" in errors, errors
    assert not (blind.home / "loaded").exists()


def test_a_bad_change_stops_at_the_canary(node, fleet, roll):
    a, b = fleet("ab")
    status, error = roll({"limit": "sick"}, "1,100%", "--canary=b")
    assert status == 1 and "stopped in wave 1 of 2: host b became unhealthy: health check failed" in error
    assert error.count("exit status 1: sick") == 1 and "back on the proven version" in error
    assert (loaded(a), loaded(b), stored(node)) == (["1"], ["1", "sick", "1"], "1")


@pytest.mark.parametrize("cause", ["check", "backup file"])
def test_a_change_that_the_last_host_rejects_is_loaded_nowhere(node, fleet, start, roll, cause):
    (a,) = fleet("a")
    z = start(node, "z", *["--check=! grep 2 limit"] * (cause == "check"))
    wait_states(node, dict.fromkeys("az", "applied"))
    if cause == "backup file":
        (z.dir / "limit~").touch()
    status, error = roll(TWO, "1,100%")
    assert status == 1 and "before its first wave: host z rejected the change" in error and "no host has loaded the change" in error
    assert (loaded(a), stored(node)) == (["1"], "1")
    assert "sync.rejected" in z.log() and "sync.rejected" not in a.log()


def test_unfit_hosts_neither_block_nor_prove_and_some_may_fail(node, fleet, start, roll):
    a, _ = fleet("ab")
    start(node, "c", "--check=! grep 2 limit")
    put(node, b"rollout:/app//gone", b"{}")
    (a.home / "ill").touch()
    wait_until("a is unhealthy", lambda: syncing.hosts(node)["a"]["health"] == "failing")
    wait_states(node, dict.fromkeys("abc", "applied") | {"gone": "missing"})
    assert "host gone is missing" in roll(TWO, "1", "--canary=gone")[1] and "no host named" in roll(TWO, "1", "--canary=x")[1]
    assert "host a is still failing with the change" in roll({"limit": "3"}, "1,100%", "--canary=a")[1]
    assert roll(TWO, "1,100%")[0] == 1
    status, error = roll(TWO, "1,100%", "--max-failed=1")
    assert status == 0 and stored(node) == "2", error
    lines = "warning: host a runs the revision, and is still unhealthy", "not covered: host gone is missing", "not covered: host c rejected"
    assert all(error.count(line) == 1 for line in lines), error


def test_a_failing_service_that_cannot_reload_fails_publish_without_a_rollback(node, fleet, start, tmp_path):
    fleet("a")
    b = start(node, "b", HEALTH, "--health-interval=50ms", "--reload=test ! -e ill")
    wait_states(node, dict.fromkeys("ab", "applied"))
    (b.home / "ill").touch()
    wait_until("b is unhealthy", lambda: syncing.hosts(node)["b"]["health"] == "failing")
    command = raftctl.command(node, "publish", fill(tmp_path / "next", TWO), "/app", "--wait")
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "not covered: host b has the files, but has not loaded them" in done.stderr, done
    assert "only 1 of 2 hosts" in done.stderr and (stored(node), visible(b.dir)) == ("2", TWO)


def test_a_missing_host_does_not_fail_waves_that_have_nothing_to_change(node, fleet, roll):
    fleet("a")
    put(node, b"rollout:/app//gone", b"{}")
    status, error = roll(ONE, "1,100%")
    assert status == 0 and "not covered: host gone is missing" in error


def test_steady_health_causes_no_writes(node, fleet):
    def revision():
        return put(node, b"/elsewhere", b"")

    (host,) = fleet("a", "--health-interval=10ms")
    raftctl.run(node, "rollout", "/app", "--wait")  # for the second result after the reload
    first, checks = revision(), (host.home / "checks").stat().st_size
    wait_until("it has run five more times", lambda: (host.home / "checks").stat().st_size > checks + 5)
    assert revision() == first + 1 and "HEALTH" in raftctl.run(node, "rollout", "/app")


def test_a_rollout_is_visible_exclusive_and_resumed(node, fleet, start, soaking, roll, tmp_path):
    a, b = fleet("ab")
    publisher = soaking("--message=more")
    late = start(node, "0late")
    wait_states(node, {"0late": "applied", "a": "candidate", "b": "applied"})
    assert (visible(a.dir), visible(b.dir), visible(late.dir), stored(node)) == (TWO, ONE, ONE, "1")
    wait_until("the soak is shown", lambda: syncing.hosts(node)["a"]["soak_left"] > 80_000)
    assert "wave 1 of 2, 1 of 2 hosts, soaking" in raftctl.run(node, "rollout", "/app")
    metrics = raftctl.run(node, "rollout", "/app", "--metrics")
    assert 'raftfs_rollout_wave{path="/app"} 1\n' in metrics and '{path="/app",state="candidate"} 1\n' in metrics
    assert "is rolling out 1 change (more) to /app" in raftctl.refusal(node, "publish", fill(tmp_path / "rival", {"limit": "3"}), "/app")
    status, error = roll({"limit": "3"}, "1", "--wait-timeout=1ms")
    assert status == 1 and "is rolling out 1 change (more) to /app/, and is in wave 1 of 2; nothing was published" in error
    publisher.kill()
    a.kill9()
    a.start()
    status, error = roll(TWO, "1,100%")
    assert status == 0 and "resuming" in error and loaded(a) == loaded(b) == ["1", "2"]


def test_a_host_restores_modified_files_before_it_answers_a_roll_call(node, publish, start, roll, host_clock):
    publish(ONE)
    host_clock.set_slowdown(100_000)  # no periodic scan finds the change first
    edit = "if grep 2 app/limit && mkdir edited; then echo local > app/limit; fi"
    host = start(node, "a", f"{RECORD}; {edit}", clock=host_clock)
    wait_states(node, {"a": "applied"})
    assert roll(TWO, "1")[0] == 0 and loaded(host) == ["1", "2", "2"]


def test_a_resumed_rollout_stops_for_an_admitted_host_whose_report_has_vanished(node, fleet, soaking, roll):
    a, b = fleet("ab", "--ephemeral")
    for _ in range(2):
        publisher = soaking()
        publisher.kill()
        publisher.wait()
    a.kill9()
    raftctl.run(node, "rollout", "/app", "--forget=a")  # as the end of its lease would
    status, error = roll(TWO, "1,100%")
    assert status == 1 and "host a is missing; nothing was published" in error and loaded(b) == ["1"]


@pytest.mark.parametrize("end", ["abort", "revert", "expiry", "silence"])
def test_hosts_return_when_a_rollout_ends(node, publish, fleet, soaking, clock, end):
    publish({"limit": "0"})
    a, b = fleet("ab")
    publisher = soaking()
    if end == "expiry":
        publisher.kill()
        publisher.wait()
        wait_until("the lease expires", lambda: clock.advance(600) or syncing.hosts(node)["a"]["wave"] is None)
    elif end == "silence":
        a.kill9()
        raftctl.run(node, "rollout", "/app", "--forget=a")
    elif end == "abort":
        raftctl.run(node, "rollout", "/app", "--abort")
    else:
        raftctl.run(node, "revert", raftctl.run(node, "log", "/app").split()[0], "/app")
    reason = {"abort": "it was aborted", "revert": "another writer", "expiry": "", "silence": "host a is missing"}[end]
    assert reason in publisher.stderr.read() and publisher.wait() != 0
    if end == "silence":
        a.start()
    a.wait_for({"limit": "0"} if end == "revert" else ONE)
    assert "2" not in loaded(b) and "no rollout" in raftctl.refusal(node, "rollout", "/app", "--abort")


def test_a_compaction_during_the_waves_does_not_prevent_a_promotion_with_confirm(node, publish, start, tmp_path):
    publish({"limit": "1" * 1000})
    host = start(node, "a", "--reload=test ! -e gate || cat gate")
    wait_states(node, {"a": "applied"})
    os.mkfifo(host.home / "gate")
    command = raftctl.command(node, "publish", fill(tmp_path / "next", TWO), "/app", "--waves=1", "--soak=0s", "--confirm=1h")
    with subprocess.Popen(command) as publisher, (host.home / "gate").open("w"):
        node.call("/etcdserverpb.KV/Compact", field(1, put(node, b"/elsewhere", b"")))
    assert publisher.returncode == 0 and stored(node) == "2"


RENDER = '--render=cp limit "$RAFTFS_OUTPUT"'
MODES = [pytest.param("--in-place", marks=pytest.mark.full), pytest.param(RENDER, id="render", marks=pytest.mark.full), "--repair"]


@pytest.mark.parametrize("mode", MODES)
def test_a_host_without_the_store_returns_from_a_candidate(node, fleet, soaking, host_clock, mode):
    (host,) = fleet("a", mode, "--exec-timeout=1d", clock=host_clock)  # a health check may be running when the clock jumps
    publisher = soaking()
    node.kill9()
    host_clock.advance(3601)
    host.wait_logged("event=sync.returned")
    node.start()
    host.wait_logged("event=sync.rejected")
    assert "host a lost the store, and went back to the proven version; " in publisher.stderr.read() and publisher.wait() == 1
    assert loaded(host) == ["1", "2", "1"]


def test_a_canary_without_the_store_returns_as_soon_as_it_is_unhealthy(node, fleet, soaking):
    (host,) = fleet("a")
    soaking()
    host.kill9()
    node.kill9()
    host.command.append("--command-timeout=100ms")
    host.start()
    host.wait_logged("event=sync.store_failed")
    (host.home / "ill").touch()
    host.wait_logged('why="the service became unhealthy" event=sync.returned')
    assert loaded(host) == ["1", "2", "1"]


@pytest.mark.real_clock
def test_a_host_returns_from_a_candidate_while_the_store_is_silent(node, fleet, soaking):
    (host,) = fleet("a")
    soaking("--hold=3s")
    node.pause()
    try:
        host.wait_logged("event=sync.returned")
    finally:
        node.resume()
    assert loaded(host)[:3] == ["1", "2", "1"]


@pytest.mark.full
def test_one_file_takes_part_in_waves_and_returns_without_the_store(node, publish, start, soaking, tmp_path, host_clock):
    publish(ONE)
    file = fill(tmp_path / "etc", {"foreign": "x"}) / "limit"
    host = start(node, "a", RECORD, path="/app/limit", target=file, clock=host_clock)
    wait_states(node, {"a": "applied"})
    soaking()
    assert file.read_text() == "2"
    node.kill9()
    host_clock.advance(3601)
    host.wait_logged("event=sync.returned")
    assert visible(file.parent) == ONE | {"foreign": "x"} and loaded(host) == ["1", "2", "1"]


def test_a_host_returns_from_an_unconfirmed_version_after_a_restart_and_keeps_a_confirmed_one(node, publish, start, clock):
    publish(ONE)
    host = start(node, "a", RECORD, clock=clock)
    wait_states(node, {"a": "applied"})
    for text in "2", "3":
        publish({"limit": text}, "--confirm=1h", "--wait")
        assert (host.state / "trial").exists()
        if text == "2":
            raftctl.run(node, "confirm", "/app")
            wait_until("it knows of the confirmation", lambda: not (host.state / "trial").exists())
    host.kill9()
    node.kill9()
    host.command.append("--command-timeout=100ms")
    host.start()
    host.wait_logged("event=sync.store_failed")
    assert visible(host.dir) == {"limit": "3"}
    clock.advance(3601)
    host.wait_logged("event=sync.returned")
    assert loaded(host) == ["1", "2", "3", "2"] and not (host.state / "trial").exists()


@pytest.mark.parametrize(("verb", "proven"), [("revert", "1"), ("confirm", "2")])
def test_a_host_that_misses_the_end_of_a_trial_keeps_the_right_proven_version(node, publish, fleet, verb, proven):
    (host,) = fleet("a")
    revision = publish(TWO, "--confirm=1h", "--wait", "--message=why")
    host.process.send_signal(signal.SIGSTOP)
    try:
        raftctl.run(node, verb, *[revision] * (verb == "revert"), "/app")
        publish({"limit": "3"}, "--confirm=1h")
    finally:
        host.process.send_signal(signal.SIGCONT)
    wait_states(node, {"a": "applied"})
    assert (host.state / "proven/limit").read_text() == proven


def test_users_of_one_prefix_roll_out_in_waves(raftd, start, tmp_path):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        for name, *rights in ("root", "--admin"), ("writer", "/app"), ("reader", "/app", "--read-only"):
            Admin(node)("user", "add", name, *rights, stdin=b"secret")
        node.call("/etcdserverpb.Auth/AuthEnable")
        writer = "--user=writer:secret"
        raftctl.run(node, "publish", fill(tmp_path / "source", ONE), "/app", writer)
        host = start(node, "a", RECORD, "--user=reader:secret")
        wait_states(node, {"a": "applied"}, writer)
        raftctl.run(node, "publish", fill(tmp_path / "source", TWO), "/app", "--waves=1", "--soak=0s", "--confirm=1h", writer)
        assert loaded(host) == ["1", "2"] and (host.state / "trial").exists() and "store_failed" not in host.log()


@pytest.mark.parametrize("is_confirmed", [False, True])
def test_a_reader_of_a_subdirectory_returns_from_an_unconfirmed_version(raftd, start, tmp_path, host_clock, is_confirmed):
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        for name, *rights in ("root", "--admin"), ("writer", "/app"), ("reader", "/app/fw", "--read-only"):
            Admin(node)("user", "add", name, *rights, stdin=b"secret")
        node.call("/etcdserverpb.Auth/AuthEnable")
        writer, trial = "--user=writer:secret", tmp_path / "a/.app.sync/trial"
        raftctl.run(node, "publish", fill(tmp_path / "source", {"fw/limit": "1"}), "/app", writer)
        host = start(node, "a", RECORD, "--user=reader:secret", "--command-timeout=1d", "--ttl=1d", path="/app/fw", clock=host_clock)
        wait_until("it has reported", lambda: "applied" in raftctl.run(node, "rollout", "/app/fw", writer))
        raftctl.run(node, "publish", fill(tmp_path / "source", {"fw/limit": "2"}), "/app", "--confirm=1h", "--wait", "--message=why", writer)
        assert trial.exists() and "why" in raftctl.run(node, "log", "/app", writer)
        if is_confirmed:
            raftctl.run(node, "confirm", "/app", writer)
            host_clock.advance(3602)
            wait_until("the trial is over", lambda: not trial.exists())
            host.kill9()
            host.start()
            host.wait_logged("event=sync.unchanged")
            assert not trial.exists() and loaded(host) == ["1", "2"]
        else:
            node.kill9()
            host_clock.advance(3604)
            host.wait_logged("event=sync.returned")
            assert loaded(host) == ["1", "2", "1"]


@pytest.mark.parametrize("options", [["--waves=2", "--soak=0s"], ["--wait"]], ids=["waves", "wait"])
def test_publish_names_a_host_whose_reload_hangs(node, publish, start, tmp_path, host_clock, options):
    publish(ONE)
    start(node, "a")
    gate = start(node, "b", "--reload=test ! -p gate || cat gate", "--exec-timeout=1h").home / "gate"
    wait_states(node, {"a": "applied", "b": "applied"})
    os.mkfifo(gate)
    command = raftctl.command(node, "publish", fill(tmp_path / "next", TWO), "/app", "--command-timeout=1m", *options)
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=host_clock.add_to(dict(os.environ))) as publisher:
        with gate.open("w"):
            assert any("applying" in line or "waiting: " in line for line in publisher.stderr)
            host_clock.advance(10)
            assert any("no answer from host b" in line for line in publisher.stderr)
        assert publisher.wait() == 0
