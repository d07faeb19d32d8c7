# SPDX-License-Identifier: Apache-2.0
"""A DNS server for the test's own network namespace."""

import socket
import socketserver
import struct

TYPE_A, TYPE_SRV = 1, 33
SERVER_FAILURE, NO_SUCH_NAME = 2, 3
# Only raftd's own mount namespace gets the resolver's files.
WITH_RESOLVER = 'for f in resolv.conf nsswitch.conf; do mount --bind "$0/$f" "/etc/$f" || exit 2; done; exec "$@"'


def encode(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.split(".") if label) + b"\0"


class NameServer(socketserver.BaseRequestHandler):
    """server.records maps a name to [(target, port)] or to an error code. Every name that starts with "host" is 127.0.0.1."""

    def handle(self):
        query, sock = self.request
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1 : at + 1 + query[at]].decode())
            at += 1 + query[at]
        name, kind = ".".join(labels), int.from_bytes(query[at + 1 : at + 3], "big")
        found, code, answers = self.server.records.get(name, NO_SUCH_NAME), 0, []
        if name.startswith("host"):
            answers = [socket.inet_aton("127.0.0.1")] if kind == TYPE_A else []
        elif isinstance(found, int):
            code = found
        elif kind == TYPE_SRV:
            answers = [struct.pack("!HHH", 0, 0, port) + encode(target) for target, port in found]
        header = query[:2] + struct.pack("!5H", 0x8580 | code, 1, len(answers), 0, 0)
        body = b"".join(struct.pack("!HHHIH", 0xC00C, kind, 1, 0, len(data)) + data for data in answers)
        sock.sendto(header + query[12 : at + 5] + body, self.client_address)


def is_isolated():
    with open("/proc/1/cmdline", "rb") as file:
        return b"--inside" in file.read().split(b"\0")
