# SPDX-License-Identifier: Apache-2.0
"""Plays many syncing hosts of /app in one process, for rollout.py.

The hosts share one watch. Each answers every ticket and publication with a put of its own (doc/formats/rollouts.md), but fetches no file
and runs no command. So they load the publisher as real hosts do, and the store only with their writes.
"""

import concurrent.futures
import contextlib
import hashlib
import json
import threading

import bulk
import h2c
import kv
import servers

REPORTS, STAGED, TICKET_SUFFIX = b"rollout:/app//", b"\0stage:/app/\0", b"ffffffff"
CONNECTIONS = 16


class SimulatedHosts:
    def __init__(self, cluster: servers.Cluster, count: int) -> None:
        self.cluster = cluster
        self.names = [b"host%d" % i for i in range(count)]
        self.by_ticket = {STAGED + hashlib.sha256(name).hexdigest()[:16].encode() + TICKET_SUFFIX: name for name in self.names}
        self.stack = contextlib.ExitStack()
        self.local = threading.local()
        self.pool = concurrent.futures.ThreadPoolExecutor(CONNECTIONS)
        self.watch = self.stack.enter_context(cluster[0].channel())
        self.tree_rev = kv.revision(self.watch)
        self.key_count = len(kv.scan(self.watch, b"/app/")) + len(kv.scan(self.watch, b"\0attr:"))
        bulk.load(cluster[0], ((REPORTS + name + suffix, self.report()) for name in self.names for suffix in (b"", b"/alive")))
        self.watch.open(kv.WATCH, self.watch_request(STAGED))
        self.watch.send_more(self.watch_request(b"/app/"))
        self.watch.message(), self.watch.message()
        threading.Thread(target=self.follow, daemon=True).start()

    def close(self) -> None:
        self.pool.shutdown(cancel_futures=True)
        self.stack.close()

    @staticmethod
    def watch_request(prefix: bytes) -> bytes:
        return bytes(h2c.field(1, h2c.field(1, prefix) + h2c.field(2, kv.prefix_end(prefix))))

    def report(self, **fields: object) -> bytes:
        common = {"format": 2, "keys": self.key_count, "revision": self.tree_rev, "seen": self.tree_rev, "waves": 1, "health": "ok"}
        return json.dumps(common | fields).encode()

    def put(self, name: bytes, report: bytes) -> None:
        if not hasattr(self.local, "channel"):
            self.local.channel = self.stack.enter_context(self.cluster[sum(name) % 3].channel())
        kv.put(self.local.channel, REPORTS + name, report)

    def answer(self, key: bytes, value: bytes, revision: int) -> None:
        if key in self.by_ticket and value:
            plan, kind = value.split()
            fields = {"candidate": int(plan), "seen": 0} if kind == b"admitted" else {"prepared": int(plan), "answer": "ready"}
            self.pool.submit(self.put, self.by_ticket[key], self.report(ticket=revision, **fields))
        elif key.startswith(b"/app/") and revision > self.tree_rev:
            self.tree_rev = revision
            for name in self.names:
                self.pool.submit(self.put, name, self.report())

    def follow(self) -> None:
        with contextlib.suppress(OSError, RuntimeError, h2c.CallFailed):  # the benchmark has ended
            while True:
                for event in self.watch.message().get(11, []):
                    found = h2c.parse(h2c.parse(event)[2][0])
                    self.answer(found[1][0], found.get(5, [b""])[0], found[3][0])
