# SPDX-License-Identifier: Apache-2.0
"""A change that the store would refuse reaches no host, although a candidate is uploaded in small chunks."""

import programs
import pytest
import raftctl
import servers
import tiers
from conftest import records, wait_states
from syncing import fill, texts

MODES = [["--check-only"], ["--waves=1", "--soak=0s"]]
CHANGES = {
    "value": ({"large": "x" * 3_000_000}, "/app/large: the file has 3000000 bytes"),
    "count": ({f"{i}": "1" for i in range(600)}, "--max-txn-ops"),
}
CASES = [("raftd", "value"), ("etcd", "value"), ("etcd", "count")]


@pytest.mark.parametrize(("store", "change"), tiers.variants(CASES, CASES[:1]))
def test_a_change_that_exceeds_a_limit_fails_before_any_host_sees_it(raftd, start, tmp_path, store, change):
    program, (files, error) = raftd if store == "raftd" else programs.peer("etcd-3.7.1"), CHANGES[change]
    with servers.Node(program, tmp_path, flags=["--max-txn-ops=16"] * (change == "count")) as node:
        raftctl.run(node, "publish", fill(tmp_path / "old", {"limit": "1"}), "/app")
        host = start(node, "a", f"--check=echo >> {tmp_path}/checks")
        wait_states(node, {"a": "applied"})
        for options in MODES:
            assert error in raftctl.refusal(node, "publish", fill(tmp_path / "new", files), "/app", *options)
        assert (tmp_path / "checks").read_text() == "\n" and texts(host.dir) == {"limit": "1"} and len(records(node)) == 1


def test_files_that_are_only_large_together_still_pass(node, publish, start):
    files = {f"{i}": f"{i}" * 1_000_000 for i in range(3)}
    servers.wait_version_raised([node])
    publish({"limit": "1"})
    host = start(node, "a")
    wait_states(node, {"a": "applied"})
    publish(files, *MODES[1])
    assert texts(host.dir) == files
