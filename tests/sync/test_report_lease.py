# SPDX-License-Identifier: Apache-2.0
"""The lease by which sync shows that its host is alive."""

import gateway
from conftest import put
from waiting import wait_until

UNAVAILABLE = 14  # a gRPC code
TTL = 3600
KEEP_ALIVE = "Lease/LeaseKeepAlive"


def test_a_failed_keep_alive_is_repeated_long_before_the_next_is_due(node, start, clock):
    def keep_alives():
        return sum(path.endswith(KEEP_ALIVE) for path in proxy.calls)

    put(node, b"/app/limit", b"1")
    with gateway.Gateway(node.client_port) as proxy:
        # The jumps of the clock must not time out the periodic read, since sync would then reconnect with a new lease.
        start(proxy.url, "host", f"--ttl={TTL}s", "--command-timeout=24h", clock=clock).wait_logged("sync.applied")
        wait_until("the lease is granted", lambda: any(path.endswith("LeaseGrant") for path in proxy.calls))
        with proxy.refusing(KEEP_ALIVE, UNAVAILABLE, "etcdserver: no leader"):
            wait_until("a keep-alive is due", lambda: keep_alives() or clock.advance(TTL / 30))
            wait_until("it is repeated", lambda: keep_alives() >= 4)
