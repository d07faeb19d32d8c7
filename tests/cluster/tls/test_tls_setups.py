# SPDX-License-Identifier: Apache-2.0
"""The table of TLS setups against raftd and etcd: every client that etcd serves is served, and no revoked one is."""

import ssl
import subprocess

import pki
import programs
import pytest
import servers
import tiers
import tls_setups
from tls_setups import SETUPS, Files, Member

SHORT_ELECTION = ["--heartbeat-interval=10", "--election-timeout=100"]  # a lone etcd waits for one before it serves


def admits_peer(node, files, chain):
    """In TLS 1.2 the handshake ends only after the server has verified the client."""
    try:
        node.connect(files.client(chain, ["raftd"], ssl.TLSVersion.TLSv1_2), node.peer_port).close()
    except (ssl.SSLError, ConnectionError):
        return False
    return True


def run_client(program, url, files, *words):
    options = [f"--endpoints={url}", f"--cacert={files.ca}", f"--cert={files.cert}", f"--key={files.key}"]
    options.append(f"--command-timeout={servers.PATIENCE_SECONDS}s")
    done = subprocess.run([program, *words, *options], capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False)
    assert done.returncode == 0, done.stderr


def run_raftctl(raftctl, node, files):
    run_client(raftctl, node.tls_url, files, "snapshot", "save", files.directory / "backup")


@pytest.mark.parametrize("name", tiers.variants(SETUPS, list(SETUPS)[::2]))
def test_raftd_and_raftctl(raftd, raftctl, tmp_path, name):
    setup = SETUPS[name]()
    files = Files(setup, tmp_path)
    with Member(raftd, tmp_path, flags=files.flags) as node:
        assert not node.serves(files.client(setup.bad))
        assert not admits_peer(node, files, setup.bad)
        assert node.serves(files.client(setup.good)), node.log_tail()
        assert admits_peer(node, files, setup.good), node.log_tail()
        run_raftctl(raftctl, node, files)
        assert setup.report in node.log()
        assert setup.report or "revocation list" not in node.log()


@pytest.mark.full
@pytest.mark.parametrize("name", SETUPS)
def test_etcd(tmp_path, name):
    setup = SETUPS[name]()
    files = Files(setup, tmp_path)
    node = Member(programs.peer("etcd-3.7.1"), tmp_path, flags=files.flags + SHORT_ELECTION)
    try:
        node.start()
        assert node.serves(files.client(setup.good)) == setup.etcd_serves_good, node.log_tail()
        assert node.serves(files.client(setup.bad)) == setup.etcd_serves_bad
        if setup.etcd_serves_good:
            run_client(programs.peer("etcdctl-3.7.1"), node.tls_url, files, "get", "k")
    except servers.ServerError:
        if setup.etcd_serves_good:
            raise
    finally:
        node.close()


@pytest.mark.parametrize("name", tls_setups.good_setups("only the intermediate CA is trusted", "a leaf with the subject of its CA"))
def test_members_reach_each_other(raftd, tmp_path, name):
    with servers.Cluster(raftd, 2, tmp_path, Files(SETUPS[name](), tmp_path).flags, kind=Member) as cluster:
        servers.wait_version_raised(cluster)  # both have applied an entry; unlike a put, this survives an election


def test_a_member_starts_with_an_expired_certificate(raftd, tmp_path):
    """As etcd does: the member still serves clients that do not verify it, and those of its other URLs."""
    files = Files(tls_setups.with_leaf(end=-60), tmp_path)
    with Member(raftd, tmp_path, flags=files.flags) as node:
        assert node.serves(files.client([tls_setups.alice()]))
        assert "cert.pem: the certificate expired on" in node.log()


def test_allowed_hosts_match_wildcards_as_in_etcd(raftd, tmp_path):
    files = Files(tls_setups.plain(), tmp_path)
    with Member(raftd, tmp_path, flags=[*files.flags, "--client-cert-allowed-hostname=web.local"]) as node:
        assert node.serves(files.client([pki.leaf("alice", tls_setups.root(), names=["*.local"])]))
        assert not node.serves(files.client([pki.leaf("mallory", tls_setups.root(), names=["*.web.local"])]))
