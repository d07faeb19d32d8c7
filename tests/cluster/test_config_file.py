# SPDX-License-Identifier: Apache-2.0
"""--config-file: files that were written for etcd, and mistakes in them."""

import re
import subprocess

import certificates
import h2c
import kv
import pytest
import servers
from conftest import START_SECONDS, refused

# The kinds of values in etcd's sample file: empty, quoted, lists, sections, and keys of features that raftd lacks.
SETTINGS = """\
# A comment: größer
wal-dir:
cors:
discovery: ~
discovery-fallback: 'proxy'
proxy: off
max-wals: 5
quota-backend-bytes: 8.589934592e+09
snapshot-count: 10_000
max-request-bytes: "2048"  # quoted
strict-reconfig-check: no
auto-compaction-retention: "1"
grpc-keepalive-interval: 7200000000000
experimental-watch-progress-notify-interval: 5s
experimental-snapshot-catch-up-entries: 100
log-outputs: [stderr]
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
client-transport-security:
  cert-file:
  client-cert-auth: false
peer-transport-security:
"""


def configure(node, settings, encode=str.encode, flags=()):
    """Moves the node's name, directory and URLs to a file, followed by the settings."""
    words = node.command()[1 : len(node.command()) - len(node.flags)]
    path = node.directory / "etcd.yml"
    path.write_bytes(encode("".join(f"{flag[2:]}: {value}\n" for flag, value in zip(words[::2], words[1::2], strict=True)) + settings))
    node.command = lambda: [node.program, "--config-file", path, *flags]
    return node


@pytest.mark.parametrize(
    "encode",
    [str.encode, lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"), lambda text: f"---\n{text}---\n".encode("utf-16")],
    ids=["clean", "CRLF and BOM", "UTF-16 and document markers"],
)
def test_a_member_runs_from_a_file(raftd, tmp_path, encode):
    with configure(servers.Node(raftd, tmp_path), SETTINGS, encode) as node:
        kv.put(node, b"small", b"x" * 1900)
        with pytest.raises(h2c.CallFailed):
            kv.put(node, b"large", b"x" * 2048)
        assert node.files("member/identity")
        assert "etcd.yml:" in (log := node.log_path.read_text()) and "--max-wals is ignored" in log and "nanoseconds" not in log


def test_the_file_replaces_the_options_of_etcd_but_not_those_of_raftd(raftd, tmp_path):
    flags = ["--max-request-bytes=10", "--max-client-requests-per-second=1000", "--max-client-requests-burst=1"]
    node = configure(servers.Node(raftd, tmp_path), "max-client-requests-burst: 2000\nscrub-time: 0\ngrpc-keepalive-min-time: 5\n", flags=flags)
    node.environment = {"ETCD_DATA_DIR": str(tmp_path / "other")}
    with node:
        kv.put(node, b"k", b"x" * 100)
        log = node.log_path.read_text()
    ignored = re.findall(r"--([\w-]+) is ignored: --config-file replaces", log)
    assert sorted(ignored) == ["data-dir", "max-client-requests-burst", "max-request-bytes"] and not (tmp_path / "other").exists()
    assert "requests_per_second=1000 requests_burst=2000 " in log
    assert "etcd.yml:12: --grpc-keepalive-min-time is only 5ns" in log


def test_the_tls_sections_take_effect(raftd, tmp_path):
    ca = certificates.Authority(tmp_path / "ca")
    pair = ca.issue("member")
    files = f"  cert-file: {pair.cert}\n  key-file: {pair.key}\n  trusted-ca-file: {ca.cert}\n"
    settings = f"client-transport-security:\n{files}  allowed-cn: [other, client of n0]\npeer-transport-security:\n{files}"
    with configure(servers.Node(raftd, tmp_path, ca=ca), settings) as node:
        kv.put(node, b"k", b"v")
        for node.tls in (certificates.client_context(ca, ca.issue("stranger")), certificates.client_context(ca)):
            assert not node.is_ready()


MISTAKES = [
    (b"name: a\n\ndata-dri: x\n", ':3: unknown key "data-dri"; did you mean data-dir?'),
    (b"data_dir: x\n", ':1: unknown key "data_dir"; did you mean data-dir?'),
    (b"client-transport-securty:\n", "did you mean client-transport-security?"),
    (b"peer-transport-security:\r\n  cert-flie: x\r\n", ':2: unknown key "cert-flie" in peer-transport-security; did you mean cert-file?'),
    (b"peer-transport-security:\n  name: x\n", ':2: "name" does not belong in peer-transport-security'),
    (b"name: a\n# b\nname:\n", ':3: duplicate key "name": line 1 '),
    (b"cert-file: a\nclient-transport-security:\n  cert-file: b\n", ':3: duplicate key "cert-file": line 1 '),
    (b"socket-options:\nsocket-options:\n", ':2: duplicate key "socket-options": line 1 '),
    (b"\nheartbeat-interval: soon\n", ':2: --heartbeat-interval: "soon" is not'),
    (b"snapshot-count: 1.5\n", ':1: --snapshot-count: "1.5" is not a whole number'),
    (b"discovery-config:\n  token: a\n", ":2: --discovery-token: "),
    (b"name:\n  a: b\n", ":2: name: expected a value or a list"),
    (b"name: &a [*a]\n", ":1: name: expected a value or a list"),
    (b'name: "a\\0b"\n', ":1: name: expected a value or a list"),
    (b"socket-options:\n\treuse-port: true\n", ":2: invalid YAML: "),
    (b"name: 'a\ndata-dir: b\n", "from line 1"),
    (b"\n# gr\xf6\xdfer\n", ":2: invalid YAML: "),
    (b"name:\xc2\xa0a\ndata-dir: b\n", "no-break spaces"),
    (b"ETCD_NAME=a\n", ':1: expected lines of the form "key: value"'),
    (b"name: a\n---\ndata-dir: b\n", ":3: a second YAML document"),
    (b"config-file: other.yml\n", ":1: --config-file works only on the command line"),
    (b"#" * 70000, "larger than the maximum of 64 KiB"),
]


@pytest.mark.parametrize(("content", "message"), MISTAKES, ids=range(len(MISTAKES)))
def test_a_mistake_is_reported_with_its_line(raftd, tmp_path, content, message):
    (tmp_path / "etcd.yml").write_bytes(content)
    line = refused([raftd], tmp_path, {"ETCD_CONFIG_FILE": "etcd.yml"})
    assert "etcd.yml" in line and message in line
    assert [path.name for path in tmp_path.iterdir()] == ["etcd.yml"]


def test_a_missing_file_is_an_error(raftd, tmp_path):
    assert "--config-file: cannot read none.yml: No such file" in refused([raftd, "--config-file=none.yml"], tmp_path)


def test_an_empty_file_causes_a_warning(raftd, tmp_path):
    """The unknown user ends the start before raftd listens."""
    (tmp_path / "etcd.yml").touch()
    command = [raftd, "--config-file=etcd.yml", "--run-as=no such user"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=START_SECONDS, check=False, cwd=tmp_path)
    assert "the file has no settings" in done.stderr and "unknown user" in done.stderr


def test_a_restore_reads_the_same_file(raftd, raftctl, tmp_path):
    def run(*words):
        subprocess.run([raftctl, "snapshot", *words], check=True, timeout=START_SECONDS, cwd=tmp_path)

    with configure(servers.Node(raftd, tmp_path), "") as node:
        kv.put(node, b"k", b"v")
        run("save", "--endpoints", node.client_url, f"--command-timeout={START_SECONDS}s", "backup")
        node.stop()
        node.wipe()
        run("restore", "backup", "--config-file", "etcd.yml")
        node.start()
        assert kv.get(node, b"k") == b"v"
