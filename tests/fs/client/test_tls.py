# SPDX-License-Identifier: Apache-2.0
"""Mounts over https: server verification, client certificates, and certificate renewal while mounted."""

import os
import shutil
import subprocess
import time

import certificates
import clocks
import pytest
import servers
from conftest import WAIT_SECONDS, read, wait_until, write


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return certificates.Authority(tmp_path_factory.mktemp("ca") / "ca")


def options_of(ca, pair):
    return [f"cacert={ca.cert}", f"cert={pair.cert}", f"key={pair.key}"]


def test_files_over_tls(mount_on, program, tmp_path, ca):
    with servers.Node(program, tmp_path, ca=ca) as node:
        mount = mount_on(node, *options_of(ca, ca.issue("alice")))
        content = bytes(range(256)) * 4000
        write(mount.at("large"), content)
        other = mount_on(node, *options_of(ca, ca.issue("bob")), source=node.client_url.replace("127.0.0.1", "localhost"))
        assert read(other.at("large")) == content


@pytest.fixture
def refusal(virtual_clock):
    """raftfs reports a failed handshake when its timeout ends, so the handshake must have failed by then."""

    def run(raftfs, options, url, directory, environment=None):
        command = [raftfs, "-o", ",".join(["timeout=1", *options]), url, directory]
        environment = clocks.environment(virtual_clock, environment or os.environ)
        done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False, env=environment)
        assert done.returncode == 1 and len(done.stderr.splitlines()) == 1
        return done.stderr

    return run


def test_a_tls_failure_is_reported_in_one_line(raftfs, raftd, ca, tmp_path, refusal):
    alice, stranger = ca.issue("alice"), certificates.Authority(tmp_path / "stranger")
    directory = tmp_path / "mnt"
    directory.mkdir()
    good = options_of(ca, alice)
    with servers.Node(raftd, tmp_path, ca=ca) as node:
        url = node.client_url
        wrong_ca = refusal(raftfs, options_of(stranger, alice), url, directory)
        assert "it is not signed by a trusted CA" in wrong_ca and "check that the cacert file holds" in wrong_ca
        assert "requires a client certificate, give one with" in refusal(raftfs, [f"cacert={ca.cert}"], url, directory)
        assert "does not trust the CA of the local certificate" in refusal(raftfs, options_of(ca, stranger.issue("alice")), url, directory)
        trusted_by_the_system = {**os.environ, "SSL_CERT_FILE": str(ca.cert)}
        assert "requires a client certificate" in refusal(raftfs, [], url, directory, trusted_by_the_system)
        without_ca = refusal(raftfs, [], url, directory)
        assert "certificate was rejected" in without_ca and "give the cluster's CA with -o cacert=FILE" in without_ca
        assert "does not match the certificate" in refusal(raftfs, [f"cert={alice.cert}", f"key={ca.key}"], url, directory)
        assert "which needs https://" in refusal(raftfs, [], url.replace("https", "http"), directory)
        elsewhere = ca.issue("elsewhere", hosts=["DNS:elsewhere.example"])
        node.stop()
        node.flags += [f"--cert-file={elsewhere.cert}"]
        node.tls.check_hostname = False
        node.start()
        assert "IP address mismatch" in refusal(raftfs, good, url, directory)
        assert "hostname mismatch" in refusal(raftfs, good, url.replace("127.0.0.1", "localhost"), directory)


def test_a_renewed_certificate_is_used_by_the_next_connection(mount_on, raftd, ca, tmp_path):
    first, pair = ca.issue("first"), certificates.Pair(tmp_path / "cert.pem", tmp_path / "key.pem")
    for source, target in zip(first, pair, strict=True):
        shutil.copy(source, target)
    with servers.Node(raftd, tmp_path, flags=[f"--client-crl-file={ca.crl}"], ca=ca) as node:
        mount = mount_on(node, *options_of(ca, pair))
        write(mount.at("f"), b"before")
        ca.revoke(first)
        pair.cert.write_bytes(ca.issue("second").cert.read_bytes())
        node.kill9()
        node.start()
        wait_until("the mount is back", lambda: write(mount.at("f"), b"after") or True)
        assert read(mount.at("f")) == b"after"


def test_warnings_reports_the_certificate_of_the_mount_until_it_is_renewed(mount_on, raftd, ca, tmp_path):
    pair = ca.issue("short", end=time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 86400)))
    with servers.Node(raftd, tmp_path, ca=ca) as node:
        path = mount_on(node, *options_of(ca, pair)).at(".status/warnings")
        assert b"warning client_certificate: this client's certificate expires in " in read(path)
        ca.issue("short")
        wait_until("the new certificate is noticed", lambda: b"client_certificate" not in read(path))
