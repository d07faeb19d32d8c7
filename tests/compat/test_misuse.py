# SPDX-License-Identifier: Apache-2.0
"""A well-behaved client is served while another one misbehaves in each known way. Set RAFTFS_SECONDS=60 for a thorough run."""

import os
import pathlib
import subprocess
import sys
import threading
import time

import misuse
import pytest
import tiers
from conftest import PATIENT, raftd_or_skip
from h2c import field
from servers import Node, die_with_parent
from waiting import PATIENCE_SECONDS, wait_until

KV = "/etcdserverpb.KV/"
IS_THOROUGH = "RAFTFS_SECONDS" in os.environ
SECONDS = float(os.environ.get("RAFTFS_SECONDS", tiers.size(0.05, 0.3)))
MEMORY_BYTES_MAX = 64 << 20


class Misbehaving:
    """Runs misuse.py in a process, and collects the messages that it prints."""

    def __init__(self, kind, port):
        program = [sys.executable, pathlib.Path(misuse.__file__), kind, str(port)]
        self.process = subprocess.Popen(program, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, preexec_fn=die_with_parent)
        assert self.process.stdout.readline() == "begins\n"
        self.told = []
        self._listener = threading.Thread(target=lambda: self.told.extend(line.strip() for line in self.process.stdout))
        self._listener.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self._listener.join()


class Good:
    """A well-behaved client that alternates between puts and reads, and measures their latency."""

    def __init__(self, node):
        self.node, self.channel, self.peak_bytes = node, node.channel(PATIENCE_SECONDS), 0

    def run(self, is_over):
        """Returns the number of calls and their p99 latency in ms."""
        times = []
        while not times or not is_over():
            begin = time.monotonic()
            self.channel.call(KV + ("Put", "Range")[len(times) % 2], field(1, "k"))
            times.append(time.monotonic() - begin)
            self.peak_bytes = max(self.peak_bytes, self.node.rss_bytes())
        return len(times), sorted(times)[len(times) * 99 // 100] * 1000


@pytest.mark.parametrize("kind", misuse.KINDS)
def test_others_are_served(tmp_path, kind, clock, memory):
    _, word, after_seconds = misuse.KINDS[kind]
    expects_message = kind not in misuse.KERNEL_TIMED or after_seconds <= SECONDS
    with Node(raftd_or_skip(), tmp_path, flags=[PATIENT], clock=clock) as node:
        good = Good(node)
        good.channel.call(KV + "Put", field(1, misuse.LARGE_KEY) + field(2, "x" * 1_000_000))
        end = time.monotonic() + SECONDS / 3
        before, alone = node.rss_bytes(), good.run(lambda: time.monotonic() > end)
        if not IS_THOROUGH and not after_seconds:
            clock.set_slowdown()  # a flood exceeds its rate limit, however slowly the machine sends it
        with Misbehaving(kind, node.client_port) as bad:
            begin = time.monotonic()

            def is_over():
                assert bad.process.poll() is None, bad.told
                seconds = time.monotonic() - begin
                if not IS_THOROUGH:
                    time.sleep(0.01)
                if seconds > SECONDS and after_seconds:
                    clock.advance(after_seconds / 10)
                return seconds > SECONDS + PATIENCE_SECONDS or (seconds > SECONDS and (word in bad.told or not expects_message))

            beside = good.run(is_over)
        more = (good.peak_bytes - before) >> 20
        print(f"{kind}: p99 {alone[1]:.0f} ms, beside it {beside[1]:.0f} ms of {beside[0]} calls; {more} MiB more; it was told {bad.told}")
        assert word in bad.told or not expects_message
        if word in bad.told and word not in (misuse.CLOSED, misuse.REFUSED):
            wait_until("the reason is logged", lambda: f'why="{word}"' in node.log_path.read_text())
        memory.at_most("growth in bytes", good.peak_bytes - before, MEMORY_BYTES_MAX)
