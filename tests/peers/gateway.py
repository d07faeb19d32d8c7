# SPDX-License-Identifier: Apache-2.0
"""An HTTP/2 proxy in front of a server, like a load balancer, that injects faults into the calls that a test selects.

    with Gateway(node.client_port) as gateway:
        gateway.refuse("KV/Txn", grpc_code=12)     # rejects the next call
        gateway.lose_answer("KV/Txn")              # forwards the next call, and closes all connections instead of responding
        with gateway.holding("KV/Txn"):            # holds requests until the block ends
        with gateway.refusing("KV/Txn", 2, "no"):  # rejects every call with that code and text
        with gateway.garbling("KV/Txn"):           # responds to every call with an undecodable message

The proxy re-encodes request headers, so that it can drop a request without breaking the server's HPACK state. All other frames pass
unchanged.
"""

import contextlib
import socket
import threading

import relays
from h2c import DATA, END_HEADERS, END_STREAM, HEADERS, PING, PREFACE, RST_STREAM, grpc_frame
from h2raw import frame, header_block
from inflater import Inflater

HELD, LOST = "held", "lost"
CANCEL = (8).to_bytes(4, "big")  # an HTTP/2 error code
GARBLED = b"\xff" * 8  # not a valid protobuf message


class Gateway(relays.Relay):
    def __init__(self, server_port):
        self.calls = []  # paths, in order
        self.responses = 0  # complete ones of the server that were forwarded
        self.pings = 0  # of the clients
        self._refusals = []  # (path suffix, response as a list of (kind, flags, payload) frames); each applies to one call
        self._standing_responses = []  # like _refusals, but each applies to every matching call
        self._held = []  # path suffixes
        self._changed = threading.Condition()
        super().__init__(server_port)

    def refuse(self, path, grpc_code=None, http_status=None, text=None, after=0):
        """Lets `after` calls of this path pass, and rejects the next one with that gRPC code or bare HTTP status."""
        with self._changed:
            self._refusals += [(path, None)] * after  # these go on to the server
            self._refusals.append((path, self._refusal(http_status or 200, grpc_code, text)))

    def drop(self, path, after=0):
        """Lets `after` calls of this path pass. The next one is not forwarded, and gets no response."""
        with self._changed:
            self._refusals += [(path, None)] * after + [(path, [])]

    @staticmethod
    def _refusal(http_status, grpc_code, text):
        headers = [(":status", str(http_status))]
        headers += [("grpc-status", str(grpc_code))] if grpc_code else []
        headers += [("grpc-message", text)] if text else []
        return [(HEADERS, END_HEADERS | END_STREAM, header_block(headers))]

    def refusing(self, path, grpc_code, text):
        return self._responding(path, self._refusal(200, grpc_code, text))

    def resetting(self, path):
        return self._responding(path, [(RST_STREAM, 0, CANCEL)])

    def garbling(self, path):
        return self.answering(path, GARBLED)

    def answering(self, path, response):
        head, tail = [(":status", "200"), ("content-type", "application/grpc")], [("grpc-status", "0")]
        message = (DATA, 0, grpc_frame(response))
        return self._responding(
            path, [(HEADERS, END_HEADERS, header_block(head)), message, (HEADERS, END_HEADERS | END_STREAM, header_block(tail))]
        )

    @contextlib.contextmanager
    def _responding(self, path, frames):
        answer = (path, frames)
        with self._changed:
            self._standing_responses.append(answer)
        try:
            yield
        finally:
            with self._changed:
                self._standing_responses.remove(answer)

    def lose_answer(self, path, for_good=False, after=0):
        """Lets `after` calls pass, drops the next one's response, and closes all connections. for_good: also refuses new connections."""
        if for_good:
            self.stop_listening()
        with self._changed:
            self._refusals += [(path, None)] * after + [(path, LOST)]

    @contextlib.contextmanager
    def holding(self, path):
        with self._changed:
            self._held.append(path)
        try:
            yield
        finally:
            with self._changed:
                self._held.remove(path)
                self._changed.notify_all()

    def _forward(self, client, server):
        client_lock, lost_streams = threading.Lock(), set()
        super()._forward(client, server, client_lock, lost_streams)

    def _frames(self, sock):
        """A subclass can change the frames of both directions here."""
        return relays.http2_frames(sock)

    def _forward_responses(self, client, server, lock, lost):
        for head, payload in self._frames(server):
            if int.from_bytes(head[5:], "big") in lost:
                self.cut()
                return
            with lock:
                client.sendall(head + payload)
            self.responses += head[3] == HEADERS and bool(head[4] & END_STREAM)

    def _action_for(self, path):
        """Returns the action for a call: HELD, LOST, the frames to respond with, or None to forward it."""
        with self._changed:
            self.calls.append(path)
            for refusal in self._refusals:
                if path.endswith(refusal[0]):
                    self._refusals.remove(refusal)
                    return refusal[1]
            for end, frames in self._standing_responses:
                if path.endswith(end):
                    return frames
            return HELD if any(path.endswith(end) for end in self._held) else None

    def _release(self, server, lock, path, frames):
        with self._changed:
            self._changed.wait_for(lambda: not any(path.endswith(end) for end in self._held))
        with lock, contextlib.suppress(OSError):
            server.sendall(b"".join(frames))

    def _forward_requests(self, client, server, client_lock, lost):
        inflater, refused, held, server_lock = Inflater(), set(), {}, threading.Lock()
        preface = client.recv(len(PREFACE), socket.MSG_WAITALL)
        server.sendall(preface)
        for head, payload in self._frames(client):
            kind, flags, stream = head[3], head[4], int.from_bytes(head[5:], "big")
            self.pings += kind == PING and not flags
            out = head + payload
            if kind == HEADERS:
                assert flags & END_HEADERS
                pairs = inflater.headers(payload)
                out = frame(HEADERS, flags, stream, header_block(pairs))
                path = dict(pairs)[b":path"].decode()
                action = self._action_for(path)
                if action == HELD:
                    held[stream] = (path, [])
                    with server_lock:  # streams must open in ID order, so only the request body is held
                        server.sendall(out)
                    continue
                elif action == LOST:
                    lost.add(stream)
                elif action is not None:
                    refused.add(stream)
                    with client_lock:
                        client.sendall(b"".join(frame(kind, flags, stream, payload) for kind, flags, payload in action))
            if stream in refused:
                continue
            if stream not in held:
                with server_lock:
                    server.sendall(out)
                continue
            path, frames = held[stream]
            frames.append(out)
            if kind == RST_STREAM:
                del held[stream]
                with server_lock:
                    server.sendall(out)
            elif kind == DATA and flags & END_STREAM:
                threading.Thread(target=self._release, args=(server, server_lock, path, frames), daemon=True).start()
