# SPDX-License-Identifier: Apache-2.0
"""Makes changes that have a note but no record, as stores hold them after a refused record or a raftctl before 0.7.0."""

import re
import subprocess

import raftctl
from gateway import Gateway

PUT_OF_RECORDS = re.compile(rb"\0(stage:/[^\0]*\x000{23}6\x12)")  # the key, and the tag of a put's value


class _Diverting(Gateway):
    def _frames(self, sock):
        for head, payload in super()._frames(sock):
            yield head, PUT_OF_RECORDS.sub(rb"~\1", payload)


def run(node, *words):
    """Runs raftctl, whose records go to a key outside all directories. Returns the completed process."""
    with _Diverting(node.client_port) as gateway:
        return subprocess.run(raftctl.command(gateway.url, *words), capture_output=True, text=True, check=False)
