# SPDX-License-Identifier: Apache-2.0
"""A member that is silent for a few seconds fails no command. One that stays silent, or whose machine is gone, is noticed."""

import os
import socket
import subprocess

import kv
import pytest
import raftctl
import relays
import servers
from syncing import fill

OVERDUE_SECONDS = 2.5  # raftctl probes after 1 s, and expects the response within another
TIMEOUT_SECONDS = 3600
IP_MINTTL, MAXTTL = 21, 255


def drop_packets(sock):
    """The kernel no longer acknowledges anything on this socket, as if the machine were off."""
    sock.setsockopt(socket.IPPROTO_IP, IP_MINTTL, MAXTTL)  # a socket filter would need CAP_NET_ADMIN


@pytest.mark.parametrize("member", ["busy", "frozen", "gone"])
def test_a_call_waits_for_a_silent_member_while_its_machine_responds(raftd, tmp_path, clock, member):
    """A relay withholds the response to the write, or to the first read if the member is busy. It accepts no second connection."""
    source = fill(tmp_path / "source", {"file": "new value"})
    last_text = b"/app" if member == "busy" else b"new value"
    with servers.Node(raftd, tmp_path) as node, relays.SteppedRelay(node.client_port) as relay:
        command = raftctl.command(relay, "publish", source, "/app", f"--command-timeout={TIMEOUT_SECONDS}s")
        with subprocess.Popen(command, env=clock.add_to(os.environ), stderr=subprocess.PIPE, text=True) as process:
            try:
                relay.copy(until=lambda data, _: last_text in data)
                if member == "gone":
                    drop_packets(relay.client)
                else:
                    with pytest.raises(subprocess.TimeoutExpired):
                        process.wait(OVERDUE_SECONDS)
                if member == "busy":
                    relay.copy()
                elif member == "frozen":
                    clock.advance(TIMEOUT_SECONDS)
                error = process.communicate(timeout=servers.PATIENCE_SECONDS)[1]
            finally:
                process.kill()
        assert process.returncode == (0 if member == "busy" else 1), error
        assert member != "gone" or "the member stopped responding" in error
        assert kv.get(node, b"/app/file") == b"new value"
