# SPDX-License-Identifier: Apache-2.0
"""
Members in cgroups survive a seeded mix of all request types at their limits, and keep serving a well-behaved client. RAFTFS_SEED repeats
a mix, and RAFTFS_ROUNDS sets how often each kind of load occurs.
"""

import concurrent.futures
import contextlib
import gzip
import itertools
import json
import os
import random
import socket
import struct
import threading
from base64 import b64encode

import cgroups
import h2c
import heavy
import kv
import pytest
import servers
import tiers
from api.rate_limits import PATIENT
from h2c import field
from h2raw import RawConnection, frame, header_block, request_headers
from memory_use import Client, enable_auth, gauge, sample_peak, watch_json
from rpcs import AUTH, CAMPAIGN, OBSERVE
from waiting import wait_until

pytestmark = pytest.mark.full

MIB = 1 << 20
LARGEST = 1_500_000
BLOB = random.Random(0).randbytes(LARGEST)
USERS = ["u0", "u1", "u2"]
THREADS = 6
HELD_MAX = 60  # connections that each thread leaves open
SHED = "raftd_memory_shed_connections_total"
FRAGMENT, PREV_KV = field(8, 1), field(6, 1)


class Pipe:
    """A connection that sends any number of requests, and never reads a response."""

    def __init__(self, node, token):
        self.socket = socket.create_connection(("127.0.0.1", node.client_port), 5)
        self.socket.sendall(h2c.PREFACE + frame(h2c.SETTINGS, 0, 0, struct.pack(">HI", h2c.INITIAL_WINDOW, 0)))
        self.token, self.streams = token, itertools.count(1, 2)

    def send(self, path, *messages, ends=True, cut=0, packed=False):
        metadata = {"token": self.token} | ({"grpc-encoding": "gzip"} if packed else {})
        body = b"".join(bytes([packed]) + h2c.grpc_frame(message)[1:] for message in messages)
        self._send(request_headers(path, metadata.items()), body[: len(body) - cut], ends)

    def send_http(self, method, path, body=b"", ends=True):
        headers = {":method": method, ":scheme": "http", ":path": path, ":authority": "127.0.0.1", "authorization": self.token}
        self._send(headers.items(), body, ends)

    def _send(self, headers, body, ends):
        stream = next(self.streams)
        frames = [frame(h2c.HEADERS, h2c.END_HEADERS, stream, header_block(headers))]
        frames += [frame(h2c.DATA, 0, stream, body[at : at + h2c.FRAME_BYTES_MAX]) for at in range(0, len(body), h2c.FRAME_BYTES_MAX)]
        self.socket.sendall(b"".join(frames) + (frame(h2c.DATA, h2c.END_STREAM, stream) if ends else b""))


class Abuser:
    """Each method that starts with `do_` is one kind of load. Any request may fail."""

    def __init__(self, nodes, tokens, memory, seed):
        self.random, self.nodes, self.memory = random.Random(seed), nodes, memory
        user = self.random.choice(USERS)
        self.token, self.home = tokens[user], b"/%s/" % user.encode()
        self.held, self.done = [], set()

    def run(self, actions):
        for name in actions:
            with contextlib.suppress(h2c.CallFailed, OSError):
                getattr(self, name)()
                self.done.add(name)
            while len(self.held) > HELD_MAX:
                self.held.pop(self.random.randrange(len(self.held))).close()

    def close(self):
        for connection in self.held:
            connection.close()

    def count(self, each_bytes, most=400):
        """Returns how many items of that size fill up to a third of a member."""
        return min(most, 1 + self.random.randrange(self.memory // 3) // each_bytes)

    def size(self):
        return self.random.choice([100, 60_000, LARGEST, LARGEST])

    def name(self):
        return self.home + b"%08x" % self.random.getrandbits(32)

    def big(self):
        return self.home + b"big/%d" % self.random.randrange(24)

    def pipe(self):
        pipe = Pipe(self.random.choice(self.nodes), self.token)
        self.held.append(pipe.socket)
        return pipe

    def channel(self):
        channel = self.random.choice(self.nodes).channel(5)
        channel.metadata["token"] = self.token
        return channel

    def http(self, requests, ends=True):
        """Sends (method, path, body) to one member, each on its own HTTP/1.1 connection or all on one of HTTP/2, and reads nothing."""
        node, pipe = self.random.choice(self.nodes), self.pipe() if self.random.random() < 0.5 else None
        for method, path, body in requests:
            if pipe:
                pipe.send_http(method, path, body, ends)
                continue
            connection = socket.create_connection(("127.0.0.1", node.client_port), 5)
            self.held.append(connection)
            length = len(body) + (not ends)
            head = f"{method} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: {self.token}\r\nContent-Length: {length}\r\n\r\n"
            with contextlib.suppress(ConnectionError):
                connection.sendall(head.encode() + body)

    def do_puts(self):
        pipe, size = self.pipe(), self.size()
        for _ in range(self.count(size, 60)):
            pipe.send(kv.PUT, kv.put_message(self.big(), BLOB[:size]) + field(4, 1))

    def do_packed_puts(self):
        pipe, message = self.pipe(), gzip.compress(kv.put_message(self.big(), bytes(LARGEST)))
        for _ in range(self.count(LARGEST, 100)):
            pipe.send(kv.PUT, message, packed=True)

    def do_long_keys(self):
        with self.channel() as channel:
            extra = field(3, heavy.grant(channel, 5)) if self.random.random() < 0.5 else b""
            for _ in range(self.count(3 * LARGEST, 60)):
                channel.call(kv.PUT, field(1, self.name() + BLOB[:1_400_000]) + extra)

    def do_many_keys(self):
        with self.channel() as channel:
            heavy.fill(channel, self.home + b"many/" + b"n" * self.random.choice([0, 4000]), self.count(4000, 8000))

    def do_copies(self):
        with self.channel() as channel:
            puts = (field(1, self.home + b"big/%d" % i) + field(4, 1) + field(5, 1) for i in range(24))
            channel.call(kv.TXN, b"".join(field(2, field(2, put)) for put in puts))

    def do_move(self):
        with self.channel() as channel:
            channel.call(*heavy.exchange(self.home + self.random.choice([b"many/", b"big/"]), self.home + b"m" * 500 + b"/"))
            channel.call(*heavy.exchange(self.home + b"big/", self.home + b"m" * 500 + b"/"))

    def do_commit(self):
        directory = self.name() + b"/"
        with self.channel() as channel:
            lease, chunks, key_bytes = heavy.grant(channel, 30), self.count(MIB, 30), self.random.choice([10, 5000])
            for number in range(chunks):
                writes = (field(1, directory + b"%d-%d" % (number, i) + b"k" * key_bytes) + field(2, BLOB[:5000]) for i in range(100))
                chunk = field(1, b"".join(field(2, write) for write in writes))
                channel.call(kv.PUT, kv.put_message(heavy.chunk_key(directory, lease, number), chunk) + field(3, lease))
            channel.call(heavy.COMMIT, field(1, directory) + field(2, field(1, lease) + field(3, chunks)))

    def do_delete(self):
        self.pipe().send(kv.DELETE, field(1, self.home + b"0") + field(2, self.home + b"8") + field(3, 1))

    def do_unread_ranges(self):
        method = self.random.choice([kv.RANGE, "/etcdserverpb.KV/RangeStream"])
        for _ in range(12):
            pipe = self.pipe()
            for _ in range(8):
                pipe.send(method, self.random.choice([field(1, self.big()), heavy.span(self.home), heavy.span(self.home) + field(6, 4)]))

    def do_large_reads(self):
        with self.channel() as channel:
            channel.call(kv.TXN, field(2, field(1, field(1, self.big()))) * self.count(LARGEST, 128))

    def do_incomplete_requests(self):
        for _ in range(4):
            pipe = self.pipe()
            for _ in range(self.count(LARGEST, 40)):
                pipe.send(kv.PUT, kv.put_message(self.big(), BLOB), ends=False, cut=1)

    def do_streams(self):
        pipe = self.pipe()
        for _ in range(self.count(1000, 3000)):
            pipe.send("/etcdserverpb.Lease/LeaseKeepAlive", field(1, 1), ends=False)

    def do_watches_of_long_keys(self):
        creates = (field(1, field(1, self.name() + BLOB[:1_400_000])) for _ in range(self.count(LARGEST, 63)))
        self.pipe().send(kv.WATCH, *creates, ends=False)

    def do_unread_watches(self):
        for _ in range(8):
            options = (self.random.choice([b"", FRAGMENT]), self.random.choice([b"", PREV_KV]), field(3, self.random.choice([0, 1])))
            self.pipe().send(kv.WATCH, *[field(1, heavy.span(self.home) + b"".join(options))] * self.random.choice([1, 200]), ends=False)

    def do_locks(self):
        with self.channel() as channel:
            request = field(1, self.name() + b"l" * self.random.choice([1, 100_000])) + field(2, heavy.grant(channel, 10))
        pipe = self.pipe()
        for _ in range(50):
            pipe.send("/v3lockpb.Lock/Lock", request)

    def do_elections(self):
        with self.channel() as channel:
            name, lease = self.name(), heavy.grant(channel, 10)
        pipe = self.pipe()
        for _ in range(self.count(LARGEST, 40)):
            pipe.send(CAMPAIGN, field(1, name) + field(2, lease) + field(3, BLOB))
            pipe.send(OBSERVE, field(1, self.random.choice([name, self.name() + BLOB[:1_400_000]])))

    def do_leases(self):
        pipe = self.pipe()
        for _ in range(1000):
            pipe.send(heavy.GRANT, field(1, 5))
        pipe.send("/etcdserverpb.Lease/LeaseLeases", b"")

    def do_tiny_fields(self):
        method = self.random.choice([kv.TXN, kv.RANGE, kv.WATCH, heavy.GRANT, AUTH + "Authenticate"])
        self.pipe().send(method, self.random.choice([b"\x78\x00", b"\x0a\x00"]) * self.random.choice([32_000, 199_000, 1_000_000]))

    def do_gateway(self):
        put = {"key": b64encode(self.big()).decode(), "value": b64encode(BLOB).decode()}
        txn = {"success": [{}] * self.random.choice([6_000, 39_000])}
        path, body = self.random.choice([("put", put), ("range", {"key": put["key"]}), ("txn", txn)])
        self.http([("POST", f"/v3/kv/{path}", json.dumps(body).encode())] * 8)

    def do_gateway_watches(self):
        keys = [self.name() + BLOB[:1_000_000] for _ in range(min(128, self.memory // 2 // MIB))]
        self.http((("POST", "/v3/watch", watch_json(key)) for key in keys), ends=self.random.random() < 0.5)

    def do_gateway_unread_streams(self):
        span = {"key": b64encode(self.home).decode(), "range_end": b64encode(kv.prefix_end(self.home)).decode()}
        watch = {"create_request": span | {"start_revision": 1, "prev_kv": True}}
        self.http([("POST", "/v3/watch", json.dumps(watch).encode()), ("POST", "/v3/kv/rangestream", json.dumps(span).encode())] * 10)
        self.http([("POST", "/ui/api/range", json.dumps(span).encode()), ("GET", "/ui/", b""), ("GET", "/metrics", b"")] * 10)

    def do_gateway_observers(self):
        bodies = (json.dumps({"name": b64encode(self.name() + BLOB[:1_000_000]).decode()}) for _ in range(self.count(MIB, 60)))
        self.http(("POST", "/v3/election/observe", body.encode()) for body in bodies)

    def do_kv_puts(self):
        self.http([("PUT", "/kv" + self.big().decode(), BLOB)] * self.count(LARGEST, 60), ends=self.random.random() < 0.5)

    def do_kv_unread_gets(self):
        home = "/kv" + self.home.decode()
        self.http([("GET", path, b"") for path in ("/kv" + self.big().decode(), home + "?recursive", home + "?wait=1")] * 20)

    def do_kv_long_polls(self):
        self.http(("GET", f"/kv{self.name().decode()}{'k' * 15_000}?wait", b"") for _ in range(self.count(60_000, 200)))


def behave(node, token, stop):
    """Creates, reads and watches small files, one request at a time, and returns how many. Nothing is retried."""
    with node.channel(servers.PATIENCE_SECONDS) as channel, node.channel(servers.PATIENCE_SECONDS) as watch:
        channel.metadata["token"] = watch.metadata["token"] = token
        watch.open(kv.WATCH, field(1, heavy.span(b"/good/")))
        assert watch.message()[3]
        for done in itertools.count():
            key, value = b"/good/%d" % (done % 200), BLOB[: 200_000 if done % 20 == 0 else 1000]
            kv.put(channel, key, value)
            assert kv.get(channel, key) == value and len(watch.message()[11]) == 1
            if stop.wait(0.02):
                return done


def administer(node, token, stop):
    with node.channel(servers.PATIENCE_SECONDS) as channel:
        channel.metadata["token"] = token
        while not stop.wait(3):
            with contextlib.suppress(h2c.CallFailed):
                channel.call(kv.COMPACT, field(1, kv.revision(channel)))
                channel.call(kv.HASH_KV)


@pytest.mark.real_clock  # with a fraction of a core, the members need longer for the modest client's put than its timeout allows
@pytest.mark.soak
@pytest.mark.parametrize(("mib", "count"), [(128, 3), (512, 3), (2048, 1)])
def test_no_load_kills_a_member_or_stops_a_modest_client(raftd, disk_path, memory, mib, count):
    seed, rounds, stop = tiers.seed(), int(os.environ.get("RAFTFS_ROUNDS", "2")), threading.Event()
    actions = [name for name in dir(Abuser) if name.startswith("do_")] * rounds
    random.Random(seed).shuffle(actions)
    flags = ["--bcrypt-cost=4", "--election-timeout=5000"]
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(cgroups.limited_cluster(raftd, count, disk_path, mib * MIB, flags))
        leader = cluster.leader()
        with leader.channel() as channel:
            for user, i in itertools.product(USERS, range(24)):
                kv.put(channel, b"/%s/big/%d" % (user.encode(), i), BLOB[: LARGEST if i < 8 else 100])
        tokens = enable_auth(leader, "good", *USERS)
        abusers = [stack.enter_context(contextlib.closing(Abuser(list(cluster), tokens, mib * MIB, f"{seed}/{i}"))) for i in range(THREADS)]
        threads = stack.enter_context(concurrent.futures.ThreadPoolExecutor(THREADS + 3))
        stack.callback(stop.set)
        modest, admin = threads.submit(behave, leader, tokens["good"], stop), threads.submit(administer, leader, tokens["root"], stop)
        peak = threads.submit(sample_peak, list(cluster), stop)
        list(threads.map(lambda i: abusers[i].run(actions[i::THREADS]), range(THREADS)))
        stop.set()
        assert [node.is_running() for node in cluster] == [True] * count, f"seed {seed}"
        assert modest.result() > 0
        admin.result()
        assert len(set().union(*(abuser.done for abuser in abusers))) > 10
        print("connections that the guard closed:", [gauge(node, SHED) for node in cluster])
        memory.at_most("MiB of the largest member", peak.result() / MIB, mib)


def test_watches_of_long_keys_through_the_gateway_do_not_kill_a_member(raftd, disk_path):
    with cgroups.limited_cluster(raftd, 1, disk_path, 256 * MIB) as cluster, contextlib.ExitStack() as stack:
        client = Client(cluster[0], stack)
        for i in range(128):
            with contextlib.suppress(ConnectionError):
                client.gateway_watch(i, 1_000_000).recv(1)
        assert gauge(cluster[0], SHED) == 0, "the pool has missed memory"


def test_compacting_a_long_history_does_not_kill_a_member(raftd, disk_path):
    """Six million old versions take a few bytes each in the index, and must not take much more once they are dead."""
    puts = b"".join(field(2, field(2, field(1, b"%d" % i))) for i in range(1000))
    flags = ["--max-txn-ops=1000", *PATIENT]
    with cgroups.limited_cluster(raftd, 1, disk_path, 128 * MIB, flags) as cluster, cluster[0].channel() as channel:
        for _ in range(6000):
            channel.call(kv.TXN, puts)
        heavy.compact(channel, kv.revision(channel))
        cluster.wait_idle()
        assert kv.get(channel, b"999") is not None


@pytest.mark.real_clock  # a disk that other tests keep busy can stall the leader beyond the election timeout
def test_a_member_with_a_full_index_can_install_a_snapshot(raftd, disk_path):
    """It holds the old index and the new one for a moment."""
    with cgroups.limited_cluster(raftd, 3, disk_path, 128 * MIB, ["--snapshot-count=1", "--snapshot-catchup-entries=1"]) as cluster:
        leader, follower = cluster.leader(), cluster.followers()[0]
        with leader.channel() as channel:
            heavy.fill_index(channel)
            cluster.wait_idle()
            follower.stop()
            for _ in range(20):
                kv.put(channel, b"/full/0" + b"n" * 500_000, BLOB[:500_000])
            heavy.fill_index(channel, b"\0attr:/app/\0")
        leader.wait_idle()
        follower.start()
        wait_until("the snapshot is installed", lambda: "snapshot.installed" in follower.log_path.read_text())
        assert len(kv.hashes(list(cluster), servers.PATIENCE_SECONDS)) == 1


@pytest.mark.parametrize("connections", [120, 4])
def test_requests_that_all_complete_at_once_do_not_kill_a_member(raftd, disk_path, connections):
    """120 incomplete requests fit into the pool, and then each takes six times its size, in one iteration of the event loop."""
    with cgroups.limited_cluster(raftd, 1, disk_path, 256 * MIB, PATIENT) as cluster, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(RawConnection(cluster[0].client_port)) for _ in range(connections)]
        streams = [(clients[i % connections], h2c.grpc_frame(field(1, b"%03d" % i + BLOB[:1_000_000]))) for i in range(120)]
        streams = [(client, client.open(OBSERVE, body, end=False)) for client, body in streams]
        assert all(client.ping() for client in clients)
        cluster[0].pause()
        for client, stream in streams:
            client.send(frame(h2c.DATA, h2c.END_STREAM, stream))
        cluster[0].resume()
        assert sum(client.ping() for client in clients) < connections
        kv.put(cluster[0], b"alive", b"")
