# SPDX-License-Identifier: Apache-2.0
"""
Weeks of ordinary use on a small member with the packages' settings. Each day has a few rounds through a mount. The temporary names of
the rest of the day are written in bulk, and are long so that fewer fill the index.
"""

import fcntl
import os
import pathlib

import bulk
import h2c
import heavy
import kv
import mounts
import raftctl
import servers
import tiers

DAY = 24 * 3600
ROUNDS = tiers.size(3, 100, soak=300)  # of each day
NAMES, NAME_BYTES = 3000, 240  # of each day: an ordinary week takes 40 percent of the index
WEEKS = [1, 1, 4, 1]  # the load of each; in the busy one, seven days of history do not fit into the index
COUNTERS = "index_visits", "record_reads"


def packaged_settings():
    lines = (pathlib.Path(__file__).parents[3] / "etc/raftd.default").read_text().splitlines()
    return dict(line.split("=", 1) for line in lines if line.startswith("ETCD_"))


def one_round(top, number):
    with open(top / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        (top / f"config.{number}").write_text(f"{number}")
        os.replace(top / f"config.{number}", top / "config")
    (top / "status").write_text(f"{number}")
    with open(top / "log", "a") as log:
        log.write(f"line {number}\n")
    assert sorted(os.listdir(top)) == ["config", "lock", "log", "status"]


def one_day(node, mount, source, numbers):
    """Returns the median of each counter over the rounds. Background work adds to some of them."""
    top, work = pathlib.Path(mount.at("app")), []
    top.mkdir(exist_ok=True)
    lease = pathlib.Path(mount.at(".leases", f"day{numbers[0]}"))
    lease.mkdir()
    (lease / "keys" / f"present{numbers[0]}").write_text("here")
    for number in numbers:
        before = node.counters()
        one_round(top, number)
        after = node.counters()
        work.append([after[name] - before[name] for name in COUNTERS])
    lease.rmdir()
    (source / "release").write_text(f"{numbers[0]}")
    raftctl.run(node, "publish", source, "/published")
    return [sorted(column)[len(column) // 2] for column in zip(*work, strict=True)]


def leave_temporary_names(node, day, count):
    for first in range(0, count, NAMES):
        prefix = b"/app/config.%d.%d." % (day, first)
        bulk.load(node, ((prefix + b"%0*d" % (NAME_BYTES, i), b"") for i in range(NAMES)), connections=1)
        node.call(*heavy.range_delete(prefix))


def is_readable(node, revision):
    try:
        kv.get(node, b"any", revision=revision)
    except h2c.CallFailed as failure:
        assert "compacted" in str(failure)
        return False
    return True


def test_the_last_day_costs_what_the_first_did(raftd, raftfs, tmp_path, clock):
    source = tmp_path / "source"
    source.mkdir()
    node = servers.Node(raftd, tmp_path, flags=["--memory-bytes=64MiB", "--corrupt-check-time=6h"], clock=clock)
    node.environment.update(packaged_settings())
    work, mornings, rounds = [], [], 0
    with node:
        servers.wait_version_raised([node])
        for load in WEEKS:
            for _ in range(7):
                mornings.append(kv.put(node, b"morning", b""))
                with mounts.Mount(raftfs, node.client_url, ["timeout=120"]) as mount:
                    work.append(one_day(node, mount, source, range(rounds, rounds + ROUNDS)))
                rounds += ROUNDS
                leave_temporary_names(node, len(mornings), load * NAMES)
                clock.advance_wall(DAY)
                clock.advance(DAY)
                node.wait_idle()
            if len(mornings) == 14:
                assert "compacted_for_space" not in node.log_path.read_text()
                assert not is_readable(node, mornings[5]) and is_readable(node, mornings[8])
            node.stop()
            node.start()
        assert "compacted_for_space" in node.log_path.read_text()
        assert kv.get(node, b"/app/log") == "".join(f"line {i}\n" for i in range(rounds)).encode()
    for first, most in zip(work[0], map(max, zip(*work, strict=True)), strict=True):
        assert 0 < most <= 2 * first, work
