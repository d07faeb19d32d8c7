# SPDX-License-Identifier: Apache-2.0
"""A member whose snapshot transfer can be held at a chosen point, so that a test interrupts it there on a machine of any speed.

    cluster = servers.Cluster(raftd, 3, directory, kind=transfers.last_is_receiver)
    cluster[2].hold_after(1 << 20)
    cluster[2].start(wait=False)
    cluster[2].wait_held()
    ...
    cluster[2].release()

A relay owns the member's advertised peer port while the member runs. It holds a transfer by dropping its data frames
(doc/formats/snapshot.md). All other frames pass. The end of a hold closes the connections, so that the leader sends the dropped ones again.
"""

import concurrent.futures
import struct
import threading

import relays
import servers
from waiting import PATIENCE_SECONDS

FRAME_HEADER = struct.Struct("<II")  # length and checksum of the payload
SNAPSHOT_FRAME = 4
CHUNK, END, PIECE = 1, 2, 7


class _FrameFilter(relays.Relay):
    """Drops the frames to the member that admits(payload) rejects."""

    def __init__(self, port, address, admits):
        self._admits = admits
        self._half_open = set()
        super().__init__(port, address)

    def _forward_requests(self, peer, member):
        with peer.makefile("rb") as frames:
            while len(header := frames.read(FRAME_HEADER.size)) == FRAME_HEADER.size:
                payload = frames.read(FRAME_HEADER.unpack(header)[0])
                if peer not in self._half_open and self._admits(payload):
                    member.sendall(header + payload)

    def _forward_responses(self, peer, member):
        while data := member.recv(relays.CHUNK_BYTES):
            if peer not in self._half_open:
                peer.sendall(data)

    def go_half_open(self):
        self._half_open = self.clients()


class Receiver(servers.Node):
    """A member behind a relay. A hold outlasts restarts."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self._listen_port = servers.free_port()
        self._relay = None
        self._lock = threading.Lock()
        self._bytes_left = None  # None: no hold
        self._is_held = threading.Event()

    def command(self):
        words = super().command()
        words[words.index("--listen-peer-urls") + 1] = f"http://127.0.0.1:{self._listen_port}"
        return words

    def start(self, wait=True):
        if not self._relay:
            with concurrent.futures.ThreadPoolExecutor(1) as pool:  # entering a host moves only the calling thread
                self._relay = pool.submit(self._open_relay).result()
        super().start(wait)

    def _open_relay(self):
        if self.host:
            self.host.enter()
        address = (self.host.address if self.host else "127.0.0.1", self.peer_port)
        return _FrameFilter(self._listen_port, address, self._admits)

    def stop(self):
        status = super().stop()
        self._close_relay()
        return status

    def kill9(self):
        super().kill9()
        self._close_relay()

    def _close_relay(self):
        if self._relay:
            self._relay.close()
        self._relay = None

    def _admits(self, payload):
        if len(payload) < 2 or payload[0] != SNAPSHOT_FRAME or payload[1] not in (CHUNK, PIECE, END):
            return True
        with self._lock:
            if self._bytes_left is None:
                return True
            if self._bytes_left <= 0 or payload[1] == END:
                self._is_held.set()
                return False
            self._bytes_left -= len(payload)
            return True

    def hold_after(self, byte_count):
        """Lets `byte_count` more snapshot bytes pass, rounded up to a chunk. A shorter snapshot is held before its last message."""
        with self._lock:
            self._bytes_left = byte_count
            if self._is_held.is_set() and self._relay:
                self.disconnect()
            self._is_held.clear()

    def wait_held(self, seconds=PATIENCE_SECONDS):
        """Returns at the first dropped frame, when the member is usually still storing the chunks before it."""
        assert self._is_held.wait(seconds), f"no transfer reached the hold within {seconds} s{self.log_tail()}"

    def release(self):
        self.hold_after(None)

    def disconnect(self):
        """Closes the connections that the other members have opened to this one."""
        self._relay.cut()

    def connection_count(self):
        return len(self._relay.clients())

    def go_half_open(self):
        """Keeps the current connections to this member open, but discards their data."""
        self._relay.go_half_open()


def last_is_receiver(program, directory, name, *arguments, **options):
    """A `kind` for a servers.Cluster of three."""
    return (Receiver if name == "n2" else servers.Node)(program, directory, name, *arguments, **options)
