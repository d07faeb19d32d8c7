# SPDX-License-Identifier: Apache-2.0
"""Rollouts on fleets whose hosts sync different paths, and whose services die or harm each other."""

import contextlib
import json
import shutil
import signal
import subprocess

import heavy
import kv
import programs
import pytest
import raftctl
import servers
import syncing
from admin import Admin
from conftest import put
from syncing import fill, texts
from waiting import wait_until

RECORD = '--reload=cat "$RAFTFS_DIR"/c >> loaded'
HEALTH = '--health=test ! -e ../ill && ! grep -r sick "$RAFTFS_DIR"', "--health-interval=20ms"
# The service dies when it loads a sick file, and the reload command cannot start it.
MORTAL = '--reload=test ! -e dead || exit 1; ! grep -rq sick "$RAFTFS_DIR" || touch dead', "--health=test ! -e dead", HEALTH[1]
WAVES = "--waves=1,100%", "--soak=0s"


@pytest.fixture
def fleet(node, start):
    """fleet(NAMES, OPTION..., path=PATH) starts hosts, and waits until they have reported."""

    def run(names, *options, path="/app", directory=None):
        hosts = [start(node, name, *options, path=path) for name in names.split()]
        wait_until(
            "they have applied it", lambda: all(listed(node, directory or path).get(name, {}).get("revision") for name in names.split())
        )
        return hosts

    return run


@pytest.fixture
def begin(node, tmp_path):
    """Starts a publisher, whose output goes to pipes."""
    with contextlib.ExitStack() as stack:

        def run(files, *options, path="/app"):
            source = fill(tmp_path / f"source-{len(list(tmp_path.glob('source-*')))}", files)
            command = raftctl.command(node, "publish", source, path, *options)
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
            stack.callback(process.kill)
            return process

        yield run


def listed(node, path):
    return {row["host"]: row for row in json.loads(raftctl.run(node, "rollout", path, "--json"))}


def end(process):
    """Returns the exit status, and the rest of standard output and standard error."""
    output = process.stdout.read() + process.stderr.read()
    return process.wait(), output


def read_until(process, text):
    assert any(text in line for line in process.stderr)


def loaded(host):
    return (host.home / "loaded").read_text().split()


@contextlib.contextmanager
def paused(host):
    host.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        host.process.send_signal(signal.SIGCONT)


# ---- reach ----


def test_a_host_whose_files_stay_the_same_is_no_canary(publish, fleet, begin):
    publish({"c": "1 ", "other": "1"})
    fleet("db1", path="/app/other", directory="/app")
    fleet("db2", '--render=cp other "$RAFTFS_OUTPUT"')
    web = fleet("web1 web2", RECORD, *HEALTH)
    status, output = end(begin({"c": "sick ", "other": "1"}, *WAVES))
    assert status == 1 and [loaded(host) for host in web] == [["1", "sick", "1"], ["1"]], output
    status, output = end(begin({"c": "2 ", "other": "1"}, *WAVES))
    assert status == 0 and "applied on 3 hosts" in output and "db1" not in output


def test_each_synced_path_has_its_own_canary_and_a_parent_is_named(node, publish, fleet, begin):
    publish({"c": "1 ", "web/c": "1 "})
    (top,), (parent,) = fleet("a", RECORD), fleet("backup", path="/")
    web = fleet("web1 web2", RECORD, *HEALTH, path="/app/web")
    status, output = end(begin({"c": "2 ", "web/c": "sick "}, *WAVES))
    assert status == 1 and "host web1 (/app/web) became unhealthy" in output and "not in the waves: host backup (/)" in output
    assert [loaded(host) for host in web] == [["1", "sick", "1"], ["1"]] and texts(top.dir) == {"c": "1 ", "web/c": "1 "}
    assert "applied on 4 hosts" in end(begin({"c": "2 ", "web/c": "2 "}, *WAVES))[1]
    assert texts(parent.dir) == {"app/c": "2 ", "app/web/c": "2 "} and loaded(web[1]) == ["1", "2"]
    assert (
        "raftctl rollout /app/web"
        in subprocess.run(raftctl.command(node, "rollout", "/app"), capture_output=True, text=True, check=True).stderr
    )


@pytest.mark.parametrize("render", [[], ['--render=echo 1 > "$RAFTFS_OUTPUT"/c']], ids=["waiting", "unchanged"])
def test_a_canary_that_harms_its_neighbours_stops_the_rollout(publish, fleet, begin, render):
    """No periodic health check finds the harm."""
    publish({"c": "1 "})
    fleet("a", '--reload=if grep -q 2 "$RAFTFS_DIR"/c; then touch ../ill; fi', "--health=true", HEALTH[1])
    (neighbour,) = fleet("b", RECORD, HEALTH[0], "--health-interval=1d", *render)
    status, output = end(begin({"c": "2 "}, *WAVES))
    assert status == 1 and "host b is unhealthy" in output and loaded(neighbour) == ["1"]


def test_a_host_without_a_health_command_is_the_last_choice_of_canary(publish, fleet, begin):
    publish({"c": "1 "})
    hosts = fleet("a", RECORD) + fleet("b c", RECORD, *HEALTH)
    assert end(begin({"c": "sick "}, *WAVES))[0] == 1 and [loaded(host) for host in hosts] == [["1"], ["1", "sick", "1"], ["1"]]


def test_hosts_whose_files_stay_the_same_prove_nothing_for_a_parent(node, publish, fleet, begin):
    publish({"c": "1 ", "other": "1"})
    fleet("same", '--render=cp other "$RAFTFS_OUTPUT"')
    assert end(begin({"c": "2 ", "other": "1"}, *WAVES))[0] == 0
    fleet("parent", path="/")
    assert "host parent (/) is not in the waves, and no other" in end(begin({"c": "3 ", "other": "1"}, *WAVES))[1]
    assert raftctl.run(node, "get", "/app/c") == "2 "


def test_check_only_lists_the_hosts_and_changes_nothing(node, publish, fleet, begin):
    publish({"c": "1 ", "other": "1"})
    (edited,) = fleet("edited", RECORD)
    (rendering,) = fleet("rendering", '--render=cp c "$RAFTFS_OUTPUT"')
    fleet("same", '--render=cp other "$RAFTFS_OUTPUT"')
    fleet("strict", "--check=! grep 2 c")
    (edited.dir / "other").write_text("local")
    status, output = end(begin({"c": "2 ", "other": "1"}, "--check-only"))
    assert status == 1 and output.splitlines()[:4] == [
        "change  edited  /app",
        "change  rendering  /app",
        "reject  strict  /app  check failed with exit status 1: 2",
        "2 hosts would change, 1 would reject the change, and 1 would stay the same",
    ]
    assert end(begin({"c": "3 ", "other": "1"}, "--check-only", *WAVES))[0] == 0
    assert texts(edited.dir) == {"c": "1 ", "other": "local"} and loaded(edited) == ["1"] and raftctl.run(node, "get", "/app/c") == "1 "
    assert listed(node, "/app")["strict"]["state"] == "applied"
    rendering.kill9()
    node.kill9()
    (rendering.dir / "c").unlink()
    rendering.command.append("--command-timeout=100ms")
    rendering.start()
    rendering.wait_for({"c": "1 "})  # it renders the tree that it fetched last


# ---- success ----


def test_wait_covers_a_subdirectory_and_its_health(node, publish, fleet, begin):
    publish({"web/c": "1 "})
    (host,) = fleet("web1", "--check=! grep broken c", *HEALTH, path="/app/web")
    for text, reason in ("broken", "rejected revision"), ("sick", "is unhealthy"):
        status, output = end(begin({"web/c": text}, "--wait"))
        assert status == 1 and f"host web1 (/app/web) {reason}" in output and output.count("status 1: ") == 1
        assert texts(host.dir) == {"c": "1 "} and raftctl.run(node, "get", "/app/web/c") == "1 "


def test_wait_sees_a_service_that_fails_just_after_its_reload(publish, fleet, begin):
    publish({"c": "1 "})
    fleet("a", '--health=mkdir asked 2>/dev/null || ! grep 2 "$RAFTFS_DIR"/c', HEALTH[1], "--reload=rm -rf asked")
    assert "host a is unhealthy" in end(begin({"c": "2 "}, "--wait"))[1]


def test_wait_knows_that_a_host_had_recovered_and_fails_again_when_it_is_repeated(node, publish, fleet, begin, tmp_path):
    publish({"c": "1 "})
    (tmp_path / "ill").touch()
    fleet("a", HEALTH[0], "--health-interval=1d")
    raftctl.run(node, "rollout", "/app", "--wait")
    (tmp_path / "ill").unlink()
    assert "rolled back" in end(begin({"c": "sick "}, "--wait"))[1]
    publish({"c": "sick "})
    assert "host a is unhealthy" in end(begin({"c": "sick "}, "--wait"))[1]


def test_a_retired_host_of_another_path_is_only_named(node, publish, fleet, begin):
    publish({"web/c": "1 "})
    fleet("a")
    for key in b"rollout://gone", b"rollout:/app/web//gone":
        put(node, key, b"{}")
    status, output = end(begin({"web/c": "2 "}, "--wait"))
    assert status == 0 and "not covered: host gone (/) is missing" in output and "not covered: host gone (/app/web)" in output


def test_waves_fix_a_broken_fleet_and_mention_health_only_where_it_is_checked(publish, fleet, begin):
    publish({"sick/c": "sick ", "plain/c": "1 "})
    sick = fleet("a b", RECORD, *HEALTH, path="/app/sick")
    fleet("c", path="/app/plain")
    assert "is still failing with the change" in end(begin({"c": "still-sick "}, *WAVES, path="/app/sick"))[1]
    assert end(begin({"c": "2 "}, *WAVES, path="/app/sick"))[0] == 0 and loaded(sick[1]) == ["sick", "2"]
    status, output = end(begin({"c": "2 "}, *WAVES, path="/app/plain"))
    assert status == 0 and output.count("without a health command") == 1 and "checking health" not in output


def test_a_host_that_comes_back_with_another_identity_counts_once(node, publish, fleet, begin):
    """The identity depends on the boot and on the inode of the state directory."""
    publish({"c": "1 "})
    (host,) = fleet("a")
    host.kill9()
    shutil.copytree(host.state.rename(host.home / "old"), host.state)
    host.start()
    status, output = end(begin({"c": "2 "}, *WAVES))
    assert status == 0 and "applied on 1 host" in output and list(listed(node, "/app")) == ["a"]


def test_publishers_above_and_below_take_turns(node, publish, fleet, begin):
    publish({"web/c": "1 "})
    (host,) = fleet("a", RECORD, "--check=! grep broken c", path="/app/web")
    for first_path, second_path in ("/app", "/app/web"), ("/app/web", "/app"), ("/app/web", "/app/web"):
        name = {"/app": "web/c", "/app/web": "c"}
        text = f"{len(loaded(host)) + 1} "
        with paused(host):
            first = begin({name[first_path]: "broken"}, "--wait", path=first_path)
            first.stdout.readline()
            second = begin({name[second_path]: text}, "--wait", path=second_path)
            read_until(second, "waiting for its turn")
        assert (first.wait(), second.wait()) == (1, 0) and texts(host.dir) == {"c": text}


# ---- return ----


@pytest.mark.parametrize("options", [WAVES, ["--wait"]], ids=["waves", "wait"])
def test_a_dead_service_gets_the_proven_files_back_and_then_the_fix(publish, fleet, begin, options):
    publish({"web/c": "1"})
    (host,) = fleet("a", *MORTAL, path="/app/web")
    status, output = end(begin({"web/c": "sick"}, *options))
    assert status == 1 and "the hosts are back" in output and "warning: host a (/app/web) has the proven files, but is unhealthy" in output
    assert texts(host.dir) == {"c": "1"}
    status, output = end(begin({"web/c": "2"}, "--wait"))
    assert status == 1 and "stays published" in output and "Start it" in output and texts(host.dir) == {"c": "2"}


def test_a_rollback_is_not_undone_without_a_health_command(publish, fleet, begin):
    publish({"c": "1"})
    (mortal,), (strict,) = fleet("mortal", MORTAL[0]), fleet("strict", "--check=! grep sick c")
    with paused(strict):
        publisher = begin({"c": "sick"}, "--wait")
        wait_until("the service is dead", (mortal.home / "dead").exists)
    assert end(publisher)[0] == 1 and texts(mortal.dir) == {"c": "1"}


def test_a_retry_goes_back_although_the_first_attempt_has_killed_the_service(publish, fleet):
    publish({"c": "1"})
    (host,) = fleet("a", '--reload=! grep -q sick "$RAFTFS_DIR"/c || touch dead; test ! -e dead')
    publish({"c": "sick"})
    host.wait_logged("event=sync.rejected")
    host.process.send_signal(signal.SIGHUP)
    host.wait_logged("event=sync.rejected", 2)
    assert texts(host.dir) == {"c": "1"}


def test_an_unhealthy_canary_returns_without_its_publisher(publish, fleet, begin, tmp_path):
    publish({"c": "1 "})
    (host,) = fleet("a", RECORD, *HEALTH)
    publisher = begin({"c": "2 "}, "--waves=1", "--soak=1d", "--hold=1d")
    read_until(publisher, "soaking")
    publisher.kill()
    (tmp_path / "ill").touch()
    host.wait_logged("event=sync.returned")
    assert loaded(host) == ["1", "2", "1"]


@pytest.mark.parametrize("options", [("--waves=1", "--soak=1d"), ["--wait"]], ids=["waves", "wait"])
def test_sigterm_takes_the_change_back(node, publish, fleet, begin, options):
    publish({"c": "1 "})
    (host,) = fleet("a", RECORD, "--health=while grep -q 2 app/c && test ! -e go; do sleep 0.01; done")
    publisher = begin({"c": "2 "}, *options)
    wait_until("it is loaded", lambda: "2" in loaded(host))
    publisher.terminate()
    read_until(publisher, "waiting for the hosts to return")
    (host.home / "go").touch()
    status, output = end(publisher)
    assert status == 1 and "a signal has interrupted" in output and "the hosts are back" in output
    assert loaded(host) == ["1", "2", "1"] and raftctl.run(node, "get", "/app/c") == "1 "


def test_a_signal_is_answered_while_the_store_is_down(node, publish, fleet, begin):
    publish({"c": "1 "})
    fleet("a")
    publisher = begin({"c": "2 "}, "--waves=1", "--soak=1d", "--hold=1d", "--command-timeout=2s")
    read_until(publisher, "soaking")
    node.kill9()
    publisher.terminate()
    read_until(publisher, "aborting")


@pytest.fixture
def abandoned(node, publish, fleet, begin):
    """Returns a host of a subdirectory that runs the candidate of a killed publisher."""
    publish({"web/c": "1 "})
    (host,) = fleet("a", RECORD, path="/app/web")
    publisher = begin({"web/c": "2 "}, "--waves=1", "--soak=1d", "--hold=1d")
    read_until(publisher, "soaking")
    publisher.kill()
    publisher.wait()
    with node.channel() as channel:
        kv.delete(channel, b"\0stage:/app/\0%024x" % 5)  # as the end of the lock's lease would
    return host


def delete_plan(node):
    """Takes the first of the two steps that stop a rollout."""
    with node.channel() as channel:
        kv.delete(channel, b"\0stage:/app/\0%024x" % 1)


@pytest.mark.parametrize("end_plan", [lambda node: put(node, b"/app/other", b""), delete_plan], ids=["outdated", "half stopped"])
def test_the_plan_of_a_subdirectory_does_not_outlast_the_next_publisher(node, abandoned, begin, end_plan):
    end_plan(node)
    assert end(begin({"web/c": "3 "}, *WAVES))[0] == 0 and loaded(abandoned) == ["1", "2", "1", "3"]


def test_abort_returns_the_hosts_of_a_half_stopped_rollout(node, abandoned):
    delete_plan(node)
    assert "no rollout of /app is in progress" in raftctl.refusal(node, "rollout", "/app", "--abort")
    wait_until("the host returns", lambda: loaded(abandoned) == ["1", "2", "1"])


def test_a_rollback_does_not_wait_for_hosts_that_it_does_not_concern(node, publish, fleet, begin):
    publish({"c": "1 ", "web/c": "1 "})
    (strict,), _ = fleet("strict", "--check=! grep broken c"), fleet("web", path="/app/web")
    with paused(strict):
        publisher = begin({"c": "broken", "web/c": "2 "}, "--wait")
        publisher.stdout.readline()
        put(node, b"/app/web/c", b"theirs")
    assert "the hosts are back" in end(publisher)[1] and listed(node, "/app/web")["web"]["state"] == "applied"


def test_a_host_that_never_had_the_change_counts_as_returned(publish, fleet, begin):
    publish({"c": "1 "})
    (host,) = fleet("a")
    (host.dir / "c~").touch()
    assert "the hosts are back" in end(begin({"c": "2 "}, "--wait"))[1]


def test_a_host_that_cannot_return_is_named(node, publish, fleet, begin):
    publish({"c": "1 "})
    (host,) = fleet("a")
    with paused(host):
        status, output = end(begin({"c": "2 "}, "--wait", "--wait-timeout=1ms"))
    assert status == 1 and "not returned: host a" in output and "the hosts are back" not in output
    assert raftctl.run(node, "get", "/app/c") == "1 "


@pytest.mark.parametrize("count", [1, 5000], ids=["transaction", "staged"])
def test_a_rollback_needs_neither_history_nor_room_in_the_index(raftd, start, tmp_path, count):
    files = {"c": "1", "deleted": "1"} | {f"many/{i}": "1" for i in range(count)}
    with servers.Node(raftd, tmp_path, flags=["--memory-bytes=64MiB"]) as node, node.channel() as channel:
        servers.wait_version_raised([node])
        raftctl.run(node, "publish", fill(tmp_path / "old", files), "/app")
        host = start(node, "a", "--check=! grep broken $RAFTFS_FILE", path="/app/c")
        wait_until("it has applied it", lambda: syncing.states(node) == {"a": "applied"})
        command = raftctl.command(node, "publish", fill(tmp_path / "new", {"c": "broken"}), "/app", "--wait")
        with contextlib.ExitStack() as stack:
            with paused(host):
                publisher = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
                stack.callback(publisher.kill)
                publisher.stdout.readline()
                heavy.compact(channel, put(node, b"/elsewhere", b""))
                heavy.fill_index(channel)
            assert "rolled back in revision" in end(publisher)[1]
        assert not raftctl.run(node, "diff", "--brief", tmp_path / "old", "/app")
        assert "the index of keys" in raftctl.refusal(node, "publish", fill(tmp_path / "more", files | {"more": "1"}), "/app")


# ---- truth ----


def test_a_rejection_keeps_its_output_and_is_escaped_once(node, publish, fleet):
    publish({"c": "1"})
    (host,) = fleet("a", "--check=! grep broken c", "--health=echo >> checks; echo fine", HEALTH[1])
    publish({"c": "broken \\ \x1b"})
    wait_until("it is rejected", lambda: listed(node, "/app")["a"]["error"])
    size = (host.home / "checks").stat().st_size
    wait_until("the health command runs again", lambda: (host.home / "checks").stat().st_size > size + 1)
    assert (host.state / "output").read_text() == "broken \\ \x1b\n"
    assert listed(node, "/app")["a"]["error"].endswith(r": broken \ \033") and ": broken \\ \\033\n" in raftctl.run(node, "rollout", "/app")


def test_a_user_of_one_prefix_rolls_out_to_the_reader_of_a_subdirectory(raftd, start, tmp_path):
    """The host may read only its subdirectory, and finds the note of the rollback there."""
    with servers.Node(raftd, tmp_path, flags=["--bcrypt-cost=4"]) as node:
        for name, *rights in ("root", "--admin"), ("writer", "/app"), ("reader", "/app/web", "--read-only"):
            Admin(node)("user", "add", name, *rights, stdin=b"secret")
        node.call("/etcdserverpb.Auth/AuthEnable")

        def publish(text, *options):
            source = fill(tmp_path / "source", {"web/c": text, "secret": text})
            command = raftctl.command(node, "publish", source, "/app", "--user=writer:secret", *options)
            return subprocess.run(command, capture_output=True, text=True, check=False)

        publish("1")
        host = start(node, "a", *MORTAL, "--user=reader:secret", path="/app/web")
        wait_until("it has applied it", lambda: "applied" in raftctl.run(node, "rollout", "/app/web", "--user=reader:secret"))
        done = publish("2", *WAVES)
        assert done.returncode == 0 and "not covered" not in done.stderr and "lock" not in done.stderr
        assert "rolled back" in publish("sick", "--wait").stderr and texts(host.dir) == {"c": "2"}
        assert json.loads(raftctl.run(node, "log", "/app/web", "--json", "--user=reader:secret"))[0]["rollback"]


@pytest.mark.full
def test_the_previous_release_takes_part_on_both_sides(node, publish, fleet, begin, tmp_path):
    def released(*words):
        return [programs.peer("raftctl-e79a464"), *raftctl.command(node, *words)[1:]]

    publish({"c": "1 ", "web/c": "1 "})
    (new,) = fleet("new", RECORD, *HEALTH)
    with subprocess.Popen(released("sync", "/app/web", tmp_path / "old", "--name=old", "--settle=0s", syncing.LONG_TTL)) as old:
        try:
            wait_until("it has reported", lambda: listed(node, "/app/web"))
            assert "not covered" not in end(begin({"c": "1 ", "web/c": "2 "}, "--check-only"))[1]
            publisher = begin({"c": "2 ", "web/c": "2 "}, "--waves=1", "--soak=1d")
            read_until(publisher, "soaking")
            assert texts(tmp_path / "old") == {"c": "2 "} and raftctl.run(node, "get", "/app/web/c") == "1 "
            publisher.terminate()
            assert "the hosts are back" in end(publisher)[1] and texts(tmp_path / "old") == {"c": "1 "}
        finally:
            old.terminate()
    raftctl.run(node, "rollout", "/app/web", "--forget=old")
    source = fill(tmp_path / "next", {"c": "3 "})
    with subprocess.Popen(released("publish", source, "/app", "--waves=1", "--soak=1d"), stderr=subprocess.PIPE, text=True) as publisher:
        read_until(publisher, "soaking")
        publisher.kill()
    assert "resuming" in end(begin({"c": "3 "}, *WAVES))[1] and loaded(new) == ["1", "2", "1", "3"]
    bad = subprocess.run(released("publish", fill(source, {"c": "sick "}), "/app", *WAVES), capture_output=True, text=True, check=False)
    assert bad.returncode == 1 and texts(new.dir) == {"c": "3 "}
