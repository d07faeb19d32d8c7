# SPDX-License-Identifier: Apache-2.0
"""Keys for the tests of signatures, and a member that lies."""

import json
import shutil
import subprocess

import pytest
import raftctl
import relays
from waiting import wait_until

SIGNATURE = ".raftfs-signature"

needs_ssh_keygen = pytest.mark.skipif(not shutil.which("ssh-keygen"), reason="no ssh-keygen")


def attempt(store, *words, **how):
    return subprocess.run(raftctl.command(store, *words), capture_output=True, text=True, check=False, **how)


def wait_row(store, name, state, signer, error="", path="/app", options=()):
    def row():
        return next((r for r in json.loads(raftctl.run(store, "rollout", path, "--json", *options)) if r["host"] == name), {})

    def matches():
        r = row()
        return r.get("state") == state and r["signer"] == signer and error in (r["error"] or "")

    wait_until(lambda: f"{name} is {state}: {row()}", matches)


class Key:
    """A key pair in DIRECTORY/NAME, and DIRECTORY/NAME.allowed, which allows it under the principal NAME."""

    def __init__(self, directory, name, kind="ed25519", passphrase=""):
        self.path, self.allowed = directory / name, directory / f"{name}.allowed"
        subprocess.run(["ssh-keygen", "-q", "-t", kind, "-a1", "-N", passphrase, "-C", "", "-f", self.path], check=True)
        self.public = (directory / f"{name}.pub").read_text().strip()
        self.line = f"{name} {self.public}\n"
        self.allowed.write_text(self.line)
        self.sign, self.verify = f"--sign={self.path}", f"--allowed-signers={self.allowed}"

    def certify(self, ca, principals, period="-1h:+1h"):
        """Replaces the key's certificate, and returns the option that signs with it."""
        subprocess.run(["ssh-keygen", "-q", "-s", ca.path, "-I", "job", "-n", principals, "-V", period, f"{self.path}.pub"], check=True)
        return f"{self.sign}-cert.pub"


class Liar(relays.Relay):
    """Relays a member's client port on loopback. In its responses, each key of `lies` becomes the value, which has the same length."""

    def __init__(self, node):
        self.lies, self.lie_count, self.response_bytes, self.call_count = {}, 0, 0, 0
        super().__init__(node.client_port)

    def _forward_responses(self, client, member):
        for head, payload in relays.http2_frames(member):
            for truth, lie in self.lies.items():
                self.lie_count += truth in payload
                payload = payload.replace(truth, lie)
            self.response_bytes += len(payload)
            self.call_count += head[3] == 1 and head[4] & 1  # HEADERS with END_STREAM
            client.sendall(head + payload)
