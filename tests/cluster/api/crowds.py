# SPDX-License-Identifier: Apache-2.0
"""Load generators. Each runs in a process of its own, so that only its effect on the server can delay the test:

    with Crowd("handshakes", port, ca, cert, key) as crowd:
        crowd.wait_for(100)

The process runs until it is killed, and writes one byte to its standard output for each completed operation.
"""

import contextlib
import pathlib
import struct
import subprocess
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "peers"))

import h2c  # noqa: E402
import kv  # noqa: E402
import servers  # noqa: E402
from h2raw import DATA, END_HEADERS, END_STREAM, HEADERS, WINDOW_UPDATE, RawConnection, frame, header_block, request_headers  # noqa: E402
from waiting import wait_until  # noqa: E402

CONNECTIONS = 32


class Crowd:
    def __init__(self, kind, *words):
        command = [sys.executable, __file__, kind, *map(str, words)]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, preexec_fn=servers.die_with_parent)
        self.done = 0
        self._listener = threading.Thread(target=self._listen)
        self._listener.start()

    def _listen(self):
        while said := self.process.stdout.read1():
            self.done += len(said)

    def wait_for(self, more):
        """Waits for `more` further operations. Fails if the process exits."""
        target = self.done + more
        wait_until(lambda: f"{target} are done, not only {self.done}", lambda: self.done >= target or self.process.poll() is not None)
        assert self.done >= target, "the crowd has ended"

    def __enter__(self):
        self.wait_for(1)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self._listener.join()
        self.process.stdout.close()


def report_progress():
    sys.stdout.buffer.write(b".")
    sys.stdout.buffer.flush()


def handshakes(port, ca, cert, key):
    """Makes full TLS handshakes in a loop, without session resumption."""
    import socket
    import ssl

    context = ssl.create_default_context(cafile=ca)
    context.load_cert_chain(cert, key)
    context.set_alpn_protocols(["h2"])
    while True:
        with (
            contextlib.suppress(OSError),  # the handshake can time out on a busy machine
            socket.create_connection(("127.0.0.1", int(port)), servers.PATIENCE_SECONDS) as plain,
            context.wrap_socket(plain, server_hostname="127.0.0.1") as sock,
        ):
            sock.sendall(h2c.PREFACE + bytes.fromhex("000000040000000000"))
            if sock.recv(1):  # the server has completed the handshake too
                report_progress()


def logins(port, name, password):
    with h2c.Channel("127.0.0.1", int(port), servers.PATIENCE_SECONDS) as channel:
        while True:
            channel.call("/etcdserverpb.Auth/Authenticate", h2c.field(1, name) + h2c.field(2, password))
            report_progress()


def writes(port, source, per_second):
    """Sends `per_second` puts per second over all connections, and ignores the responses."""
    block, body = header_block(request_headers(kv.PUT)), h2c.grpc_frame(kv.put_message(source, b"value"))
    raw, batch, due = RawConnection(int(port), source=source), 100, time.monotonic()
    raw.send(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
    assert raw.ping()
    raw.sock.settimeout(None)
    threading.Thread(target=lambda: all(iter(lambda: raw.sock.recv(1 << 18), b"")), daemon=True).start()
    while True:
        streams = [raw.next_stream() for _ in range(batch)]
        raw.sock.sendall(b"".join(frame(HEADERS, END_HEADERS, at, block) + frame(DATA, END_STREAM, at, body) for at in streams))
        report_progress()
        due += batch * CONNECTIONS / float(per_second)
        time.sleep(max(0, due - time.monotonic()))


KINDS = {"handshakes": handshakes, "logins": logins, "writes": writes}


def main(kind, *words):
    def run():
        try:
            KINDS[kind](*words)
        finally:
            failed.set()

    failed = threading.Event()
    for _ in range(CONNECTIONS):
        threading.Thread(target=run, daemon=True).start()
    failed.wait()
    return 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
