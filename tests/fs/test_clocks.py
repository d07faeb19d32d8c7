# SPDX-License-Identifier: Apache-2.0
"""One member's wall clock is wrong, and the times of all files are right, whoever writes them."""

import os
import time

import kv
import servers
import tiers
from conftest import WAIT_SECONDS, wait_until, write

HOUR = 3600
# Half a second is the most that an offset can be wrong by, and a file is looked at after it was written.
WRONG_BY_NS = 1_000_000_000
ROUNDS = tiers.size(3, 20)
WRONG = "this member's clock is wrong"
RIGHT = "this member's clock gives writes their time again"


def check_times(mounts, name):
    """Files of each mount's own, and one that all of them write."""
    before = 0
    for _ in range(ROUNDS):
        for i, mount in enumerate(mounts):
            for file in f"{name}-{i}", name:
                begin = time.time_ns()
                write(mount.at(file), b"x")
                changed = os.stat(mount.at(file)).st_mtime_ns
                late = changed - begin
                assert -WRONG_BY_NS < late < time.time_ns() - begin + WRONG_BY_NS, f"{file}, through member {i}: {late / 1e9} s late"
            assert changed > before, f"{name}, through member {i}: {changed} is not behind {before}"
            before = changed


def test_a_wrong_clock_makes_no_wrong_times(raftd, tmp_path, mount_on, clock):
    with servers.Cluster(raftd, 3, tmp_path) as cluster:
        wrong = cluster[1]
        wrong.stop()
        wrong.clock = clock
        wrong.start()
        mounts = [mount_on(node) for node in cluster]

        def told(line):
            return wrong.log_path.read_text().count(line)

        check_times(mounts, "as-they-are")
        clock.set_wall_ahead(HOUR)
        wait_until("it is known to be wrong", lambda: told(WRONG) == 1)
        check_times(mounts, "ahead")
        clock.set_wall_ahead(0)
        wait_until("it is known to be right", lambda: told(RIGHT) == 1)
        check_times(mounts, "right-again")
        wrong.stop()
        clock.set_wall_ahead(-HOUR)
        wrong.start()
        check_times(mounts[1:2], "first-after-a-start")
        assert told(WRONG) == 2
        assert not any(WRONG in node.log_path.read_text() for node in cluster if node is not wrong)
        assert len(kv.hashes(list(cluster), WAIT_SECONDS)) == 1
