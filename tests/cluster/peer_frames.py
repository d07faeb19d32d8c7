# SPDX-License-Identifier: Apache-2.0
"""Builds frames of the peer protocol, and sends them to a member."""

import socket
import struct

import h2c
import kv
import servers

GREETING, REFUSAL, MESSAGE, QUESTION, CLUSTER, DISMISSAL = 1, 2, 3, 5, 6, 7
MAGIC = 0x50544652
VERSION = 4
OLD_VERSION = 3  # of the first release, whose handshake has no cluster version


def _crc_table():
    table = []
    for byte in range(256):
        for _ in range(8):
            byte = byte >> 1 ^ (0x82F63B78 if byte & 1 else 0)
        table.append(byte)
    return table


CRC_TABLE = _crc_table()


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ CRC_TABLE[(crc ^ byte) & 255]
    return crc ^ 0xFFFFFFFF


def frame(payload):
    return struct.pack("<II", len(payload), crc32c(payload)) + payload


def greeting(cluster_id, sender, to, version=VERSION, magic=MAGIC, incarnation=1, urls=(), level=servers.LEVEL):
    head = struct.pack("<IIIQQQQ", GREETING, magic, version, cluster_id, sender, to, incarnation)
    head += bytes([len(urls)] if version == OLD_VERSION else [level, len(urls)])
    return frame(head + b"".join(struct.pack("<H", len(url)) + url.encode() for url in urls))


class Dialler:
    def __init__(self, node):
        self.socket = socket.create_connection(("127.0.0.1", node.peer_port), servers.CALL_SECONDS)

    def send(self, data):
        self.socket.sendall(data)

    def receive(self, size):
        data = b""
        while len(data) < size:
            chunk = self.socket.recv(size - len(data))
            if not chunk:
                return None
            data += chunk
        return data

    def answer(self):
        """The payload of the next frame; None when the connection ends."""
        head = self.receive(8)
        if head is None:
            return None
        length, crc = struct.unpack("<II", head)
        payload = self.receive(length)
        assert crc32c(payload) == crc
        return payload

    def wait_closed(self):
        try:
            while self.socket.recv(65536):
                pass
        except ConnectionResetError:
            pass

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()


class Ids:
    def __init__(self, cluster):
        header = h2c.parse(h2c.parse(cluster[0].call(kv.STATUS))[1][0])
        self.cluster = header[1][0]
        self.members = [kv.Status(node.channel()).member_id for node in cluster]
        self.urls = [node.peer_url for node in cluster]
        # 8 magic, 4 format, 4 checksum, 8 cluster, 8 member, 8 incarnation
        self.incarnations = [struct.unpack_from("<Q", (node.data_dir / "member/identity").read_bytes(), 32)[0] for node in cluster]

    def greeting(self, sender, to, **others):
        return greeting(self.cluster, self.members[sender], self.members[to], **{"incarnation": self.incarnations[sender], **others})
