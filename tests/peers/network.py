# SPDX-License-Identifier: Apache-2.0
"""Hosts whose network can be cut: a network namespace each, joined by a bridge in one more. Needs root and ip(8).

    with Network(3) as network:
        cluster = servers.Cluster(raftd, 3, directory, hosts=network.hosts)
        network.hosts[0].cut()
        network.drop([(network.hosts[1], network.hosts[2])])    # one way between two; needs iptables(8)
    network.hosts[0].reject([network.hosts[1]])             # a firewall that answers; needs it, too
    network.hosts[0].limit(4)                               # 4 Mbit/s each way; needs tc(8) and the kernel's tbf

A cut is silent: packets vanish, nobody is told, as behind a switch that lost power. The namespaces have no names; they go with the
processes that hold them, and these with the test run.
"""

import ctypes
import os
import shutil
import subprocess
import sys

import delay_line
import servers
from waiting import wait_until

CLONE_NEWNET = 0x40000000

_libc = ctypes.CDLL(None, use_errno=True)


def why_not():
    """Why networks cannot be cut here; None if they can."""
    if os.geteuid() != 0:
        return "cutting a network needs root"
    for program in ("ip", "unshare", "nsenter"):
        if not shutil.which(program):
            return f"cutting a network needs {program}(8)"
    done = subprocess.run(["unshare", "-n", "true"], capture_output=True, text=True, check=False)
    return f"no network namespaces here: {done.stderr.strip()}" if done.returncode else None


def why_not_one_way():
    """Why a network cannot be cut between two hosts, or in one direction, here; None if it can."""
    return why_not() or (None if shutil.which("iptables-restore") else "cutting one way needs iptables(8)")


def why_not_limited():
    """Returns why a link's rate cannot be limited here, or None."""
    if reason := why_not():
        return reason
    done = subprocess.run(["unshare", "-n", *_tbf("lo", 1, 100)], capture_output=True, text=True, check=False)
    return f"limiting a link needs tc(8) and tbf: {done.stderr.strip()}" if done.returncode else None


def _tbf(device, mbit_per_s, queue_ms):
    burst_bytes = max(4000, int(mbit_per_s * 1250))  # 10 ms of the line, so that a late timer costs no bandwidth
    return f"tc qdisc replace dev {device} root tbf rate {mbit_per_s}mbit burst {burst_bytes} latency {queue_ms}ms".split()


class _Namespace:
    """A network namespace, held by a process that sleeps in it."""

    def __init__(self):
        self.holder = subprocess.Popen(["unshare", "-n", "sleep", "infinity"], preexec_fn=servers.die_with_parent)
        ours = os.stat("/proc/self/ns/net").st_ino
        wait_until("a network namespace", lambda: os.stat(self.path).st_ino != ours)

    @property
    def path(self):
        return f"/proc/{self.holder.pid}/ns/net"

    def run(self, *words, stdin=None):
        subprocess.run(["nsenter", f"--net={self.path}", *map(str, words)], check=True, input=stdin, text=True)

    def ip(self, *words):
        self.run("ip", *words)

    def ip_batch(self, *commands):
        self.run("ip", "-batch", "-", stdin="\n".join([*commands, ""]))

    def close(self):
        self.holder.kill()
        self.holder.wait()


class Host:
    """One machine: an address, and a cable that can be pulled."""

    def __init__(self, switch, number):
        self._switch = switch
        self._port = f"port{number}"
        self._namespace = _Namespace()
        self.address = f"10.83.0.{number + 1}"
        self._refused = frozenset()
        self._bridge = "bridge"
        self._delay_line = None
        switch.ip_batch(
            f"link add {self._port} type veth peer name eth0 netns {self._namespace.holder.pid}", f"link set {self._port} master bridge up"
        )
        self._namespace.ip_batch("link set lo up", f"addr add {self.address}/24 dev eth0", "link set eth0 up")

    def enter(self):
        """Move the calling process here; for a child before its exec."""
        fd = os.open(self._namespace.path, os.O_RDONLY)
        if _libc.setns(fd, CLONE_NEWNET) < 0:
            raise OSError(ctypes.get_errno(), "setns")
        os.close(fd)

    def ip_batch(self, *commands):
        """Runs commands of ip(8) on this host."""
        self._namespace.ip_batch(*commands)

    def limit(self, mbit_per_s, queue_ms=200):
        """Limits this host's link in each direction. A packet that would wait longer than queue_ms is dropped."""
        self._namespace.run(*_tbf("eth0", mbit_per_s, queue_ms))
        self._switch.run(*_tbf(self._port, mbit_per_s, queue_ms))

    def delay(self, one_way_ms):
        """Delays this host's packets in each direction. Call it at most once."""
        self._bridge, near, far = (f"{self._port}{part}" for part in ("bridge", "near", "far"))
        self._switch.ip_batch(
            f"link add {self._bridge} up type bridge",
            *(f"tuntap add {tap} mode tap" for tap in (near, far)),
            *(f"link set {device} master {self._bridge} up" for device in (near, self._port)),
            f"link set {far} master bridge up",
        )
        command = ["nsenter", f"--net={self._switch.path}", sys.executable, delay_line.__file__, near, far, str(one_way_ms / 1000)]
        self._delay_line = subprocess.Popen(command, stdout=subprocess.PIPE, preexec_fn=servers.die_with_parent)
        if not self._delay_line.stdout.readline():
            raise OSError("the delay line did not start; it needs /dev/net/tun")

    def traffic(self):
        """Returns the bytes that this host has received and sent on its link, with the packets' headers."""
        with open(f"/proc/{self._namespace.holder.pid}/net/dev", encoding="ascii") as table:
            fields = next(line for line in table if "eth0:" in line).split(":")[1].split()
        return int(fields[0]), int(fields[8])

    def cut(self):
        self._switch.ip("link", "set", self._port, "nomaster")

    def heal(self):
        self._switch.ip("link", "set", self._port, "master", self._bridge)

    def refuse(self, senders):
        """From now on what these hosts send does not arrive here, and what all others send does."""
        senders = frozenset(senders)
        if senders == self._refused:
            return
        self._filter(senders, "DROP")
        self._refused = senders

    def reject(self, senders):
        """The same, but they are told: their connections here are reset, and new ones refused, as by a process that died."""
        self._filter(senders, "REJECT --reject-with tcp-reset", "-p tcp")

    def drop_large(self, senders):
        """Drops the full-size packets that these hosts send here, as a tunnel with a wrong MTU does."""
        self._filter(senders, "DROP", "-m length --length 1400:65535")

    def lose(self, senders, share):
        """Drops that share of the packets that these hosts send here, at random."""
        self._filter(senders, "DROP", f"-m statistic --mode random --probability {share}")

    def _filter(self, senders, verdict, which=""):
        rules = [f"-A INPUT -s {host.address} {which} -j {verdict}" for host in senders]
        self._namespace.run("iptables-restore", stdin="\n".join(["*filter", *rules, "COMMIT", ""]))

    def close(self):
        if self._delay_line:
            self._delay_line.kill()
            self._delay_line.communicate()
        self._namespace.close()


class Network:
    def __init__(self, count):
        self._switch = _Namespace()
        self._switch.ip_batch("link add bridge type bridge", "link set bridge up")
        self.hosts = [Host(self._switch, i) for i in range(count)]

    def drop(self, links=()):
        """From now on nothing arrives that goes from the first to the second host of any of these pairs, and all else does."""
        links = set(links)
        for host in self.hosts:
            host.refuse(sender for sender, receiver in links if receiver is host)

    def close(self):
        for host in self.hosts:
            host.close()
        self._switch.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
