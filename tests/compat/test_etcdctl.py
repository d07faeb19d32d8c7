# SPDX-License-Identifier: Apache-2.0
"""The same session with etcdctl against raftd and against etcd 3.7.1: exit code, stdout and stderr of every command are equal."""

import concurrent.futures
import contextlib
import difflib
import itertools
import os
import re
import shlex
import signal
import subprocess
import threading

import programs
import pytest
from conftest import etcdctl_environment, raftd_or_skip, reference_or_skip, wait_for_versions

import h2c
import kv
import servers
from etcdctl_script import SCRIPT, Step
from normalise import normalise
from waiting import PATIENCE_SECONDS, wait_until

# A shell that starts tests in the background has it ignored, etcdctl would inherit that, and a watch would never end.
signal.signal(signal.SIGINT, signal.default_int_handler)

STEP_SECONDS = PATIENCE_SECONDS
CLIENTS = {"3.7.1": (3, 7), "debian": (3, 4)}
leases = {}  # node: the id of the one that was granted last


def client_or_skip(name):
    if name == "debian":
        program = "/usr/bin/etcdctl"
        if not os.path.exists(program):
            pytest.skip("no /usr/bin/etcdctl; Debian's package etcd-client has it")
        return program
    return programs.peer(f"etcdctl-{name}")


def environment_of(version, node):
    environment = etcdctl_environment()
    environment |= {"ETCDCTL_ENDPOINTS": node.client_url.removeprefix("http://"), "LC_ALL": "C.UTF-8"}
    if version < (3, 6):
        environment["ETCDCTL_API"] = "3"  # newer ones warn of it
    return environment


def header_of(node):
    """(cluster id, member id, revision) now. Each response: header = 1 {cluster_id = 1, member_id = 2, revision = 3}."""
    try:
        response = node.call(servers.RANGE, h2c.field(1, "header"))
    except h2c.CallFailed:  # users are on: this is told to nobody in particular
        response = node.call("/etcdserverpb.Auth/AuthStatus")
    header = h2c.parse(h2c.parse(response)[1][0])
    return header[1][0], header[2][0], header[3][0]


def run_until(argv, environment, step, change):
    """(exit code, stdout, stderr) of a command that does not end by itself: interrupted once it has printed step.lines."""
    running = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment)
    # A watch that never prints enough is ended by this, and its output tells.
    impatience = threading.Timer(STEP_SECONDS, running.kill)
    impatience.start()
    try:
        running.stdin.write(step.stdin)
        running.stdin.flush()  # and stays open: `watch -i` ends when it does
        for line in step.meanwhile:
            change(line)
        out = b"".join(itertools.islice(running.stdout, step.lines))
        running.send_signal(signal.SIGINT)
        running.wait()
        rest, err = running.communicate()
        return running.returncode, out + rest, err
    finally:
        impatience.cancel()
        running.kill()
        running.wait()


@contextlib.contextmanager
def beside(argv, environment, node, in_line):
    """A command that is first in a line of its own; it is interrupted at the end, or once somebody stands behind it."""
    name = next(word for word in argv if word.startswith("l/")).encode() + b"/"
    over = threading.Event()

    def leave():
        with node.channel(STEP_SECONDS) as channel:
            wait_until("the step ends or waits", lambda: over.is_set() or (in_line and len(kv.scan(channel, name)) > 1))
        holder.send_signal(signal.SIGINT)

    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, env=environment) as holder:
        impatience = threading.Timer(STEP_SECONDS, holder.kill)
        impatience.start()
        holder.stdout.readline()
        leaver = threading.Thread(target=leave)
        leaver.start()
        try:
            yield
        finally:
            over.set()
            leaver.join()
            holder.wait()
            impatience.cancel()


def with_lease(step, lease):
    return step._replace(line=step.line.replace("{lease}", lease), stdin=step.stdin.replace(b"{lease}", lease.encode()))


def run_step(etcdctl, version, node, step):
    environment = environment_of(version, node)
    step = with_lease(step, leases.get(node, "0"))
    cluster, member, revision = header_of(node)
    if step.holder:
        with beside([etcdctl, *shlex.split(step.holder)], environment, node, not step.lines):
            return run_step(etcdctl, version, node, step._replace(holder=""))
    if step.lines:
        argv = [etcdctl, *step.argv(revision + 1)]
        code, *streams = run_until(argv, environment, step, lambda line: run_step(etcdctl, version, node, Step(line)))
    else:
        done = subprocess.run([etcdctl, *step.argv()], input=step.stdin, capture_output=True, env=environment, timeout=STEP_SECONDS)
        code, streams = done.returncode, (done.stdout, done.stderr)
    if granted := re.search(rb"lease ([0-9a-f]+) granted", streams[0]):
        leases[node] = granted[1].decode()
    ports, ids = {node.client_port: "ENDPOINT", node.peer_port: "PEER"}, {cluster: "CLUSTER", member: "MEMBER"}
    if node in leases:
        ids[int(leases[node], 16)] = "LEASE"
    return code, *(normalise(out.decode("utf-8", "surrogateescape"), step.line, ports, ids) for out in streams)


def run_script(etcdctl, node, version):
    """The result of each step by its place in the script; once the server is gone the rest has no result."""
    results = {}
    for place, step in enumerate(SCRIPT):
        if version < step.since:
            continue
        if not node.is_running():
            break
        results[place] = run_step(etcdctl, version, node, step)
    return results


@pytest.fixture(scope="module", params=["3.7.1", pytest.param("debian", marks=pytest.mark.full)])
def results(request, start_node):
    """(of the reference, of raftd) with one client; the two sessions run side by side."""
    etcdctl, version = client_or_skip(request.param), CLIENTS[request.param]
    nodes = [start_node(program, "server", flags=["--bcrypt-cost=4"]) for program in (reference_or_skip(), raftd_or_skip())]
    wait_for_versions(nodes[0])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        expected, ours = pool.map(lambda node: run_script(etcdctl, node, version), nodes)
    return expected, ours, nodes[1]


def shorten(text, limit):
    return text if len(text) <= limit else f"{text[:limit]}... ({len(text)} characters)"


def differences(expected, got):
    lines = []
    for name, want, have in zip(("exit code", "stdout", "stderr"), expected, got):
        if want != have:
            lines.append(f"{name} (-etcd +raftd):")
            lines += (shorten(line, 600) for line in difflib.ndiff(str(want).splitlines(), str(have).splitlines()) if line[0] in "-+")
    return lines


def test_step(results):
    reference, ours, node = results
    assert ours.keys() == reference.keys(), f"a server is gone{node.log_tail()}"
    lines = []
    for place in reference:
        if reference[place] != ours[place]:
            lines += [f"step {place}: etcdctl {shorten(SCRIPT[place].title, 300)}", *differences(reference[place], ours[place])]
    if lines:
        pytest.fail("\n".join(lines), pytrace=False)


def test_ids_follow_from_the_urls(start_node):
    """With equal peer URLs and token, etcd and raftd give cluster and member the same ids."""
    ids, peer_port = [], servers.free_port()
    for program in (reference_or_skip(), raftd_or_skip()):
        node = start_node(program, "ids", is_patient=False, peer_port=peer_port)
        ids.append(header_of(node)[:2])
        node.stop()
    assert ids[0] == ids[1]
