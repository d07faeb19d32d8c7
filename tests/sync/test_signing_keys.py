# SPDX-License-Identifier: Apache-2.0
"""Keys as secret stores hand them out."""

import base64
import json
import os
import pathlib
import subprocess
import tempfile

import certificates
import programs
import pytest
import raftctl
from signatures import Key, attempt, needs_ssh_keygen
from syncing import fill

pytestmark = [needs_ssh_keygen, pytest.mark.usefixtures("openssh")]

ARBITRARY_ID = 1000670000  # as OpenShift assigns them
FORMS = {
    "unchanged": str.encode,
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "no last newline": lambda text: text.strip().encode(),
    "one line": lambda text: text.replace("\n", " ").encode(),
    "indented": lambda text: ("key: |\n  " + text.replace("\n", "\n  ")).encode(),
    "UTF-16": lambda text: text.encode("utf-16"),
    "JSON": lambda text: json.dumps(text).replace("/", "\\/").replace("+", "\\u002B").encode(),
    "base64": lambda text: base64.encodebytes(text.encode()),
}


@pytest.fixture
def key(tmp_path):
    return Key(tmp_path, "ci")


@pytest.fixture
def source(tmp_path):
    return fill(tmp_path / "source", {"limit": "1"})


def test_a_reformatted_key_signs_from_a_file_and_from_a_pipe(node, key, source):
    text = key.path.read_text()
    raftctl.run(node, "publish", source, "/app", key.sign)
    for name, form in FORMS.items():
        key.path.write_bytes(form(text))
        assert "nothing to change" in raftctl.run(node, "publish", source, "/app", key.sign), name
    command = ["bash", "-c", '"$@" --sign <(cat)', "bash", *raftctl.command(node, "publish", source, "/piped")]
    subprocess.run(command, input=text.strip(), text=True, check=True)
    assert "signed by ci" in raftctl.run(node, "verify", "/piped", key.verify)


def test_an_unusable_key_gets_its_cause_and_is_never_printed(node, key, source):
    text = key.path.read_text()
    lines = text.splitlines(keepends=True)
    for damaged, cause in ("", "is empty"), ("***\n", "has no key"), (lines[0], "is cut short"), ("".join(lines[1:]), "has no key"):
        key.path.write_text(damaged)
        message = raftctl.refusal(node, "publish", source, "/app", key.sign)
        assert cause in message and lines[2].strip() not in message
    for value in text, base64.b64encode(text.encode()).decode():
        assert raftctl.refusal(node, "publish", source, "/app", f"--sign={value}").endswith("not the key; in bash, write <(printenv NAME)")
    assert "cannot read" in raftctl.refusal(node, "publish", source, "/app", f"{key.sign}-none")
    key.path.write_text(text.strip())
    assert "a final newline" in attempt(node, "publish", source, "/app", f"{key.sign}.pub").stderr
    key.path.chmod(0o644)
    assert "chmod 600" in raftctl.refusal(node, "publish", source, "/app", key.sign)


def test_a_reformatted_tls_file_gets_its_cause(tmp_path):
    pair, path = certificates.Authority(tmp_path / "ca").issue("ci"), tmp_path / "secret"
    causes = {
        FORMS["JSON"]: "in place of its line ends",
        lambda text: text.replace("\n", "\\n").encode(): "in place of its line ends",
        FORMS["base64"]: "base64 -d",
        lambda text: f'"{text}"'.encode(): "in quotes",
        lambda _: b"\n": "is empty",
    }
    for form, cause in causes.items():
        for original, options in (pair.key, [f"--cert={pair.cert}", f"--key={path}"]), (pair.cert, [f"--cacert={path}"]):
            path.write_bytes(form(original.read_text()))
            assert cause in raftctl.refusal("https://127.0.0.1:1", "ls", "/", *options)


def test_a_secret_in_place_of_its_file_is_never_printed(raftd, tmp_path):
    pair = certificates.Authority(tmp_path / "ca").issue("ci")
    text, url = pair.key.read_text(), "https://127.0.0.1:1"
    serve = [raftd, f"--data-dir={tmp_path}/data", f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
    for secret in text, json.dumps(text), base64.b64encode(text.encode()).decode(), text.replace("PRIVATE KEY", "RAFTFS INVITATION"):
        for command in (
            raftctl.command(url, "ls", "/", f"--cert={pair.cert}", f"--key={secret}"),
            [*serve, f"--cert-file={pair.cert}", f"--key-file={secret}"],
        ):
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            assert "give the name of its file" in done.stderr and secret[70:90] not in done.stderr, done
    done = subprocess.run([raftctl.find(), "join", secret], capture_output=True, text=True, check=False)
    assert "give the name of its file" in done.stderr and secret[70:90] not in done.stderr, done


@pytest.mark.full
def test_a_key_in_pem_format_signs_if_its_public_file_is_beside_it(node, source, tmp_path):
    key = Key(tmp_path, "pem", "ecdsa")
    subprocess.run(["ssh-keygen", "-q", "-p", "-N", "", "-m", "PEM", "-f", key.path], check=True)
    raftctl.run(node, "publish", source, "/app", key.sign)
    (tmp_path / "pem.pub").unlink()
    done = attempt(node, "publish", source, "/app", key.sign)
    assert done.returncode == 0 or "convert it with ssh-keygen -p" in done.stderr, done


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_user_id_without_an_account_signs_and_verifies(node):
    with tempfile.TemporaryDirectory() as name:
        home = pathlib.Path(name)
        os.chown(home, ARBITRARY_ID, 0)
        program, key, other = programs.copy_for_all(raftctl.find(), home), Key(home, "ci"), Key(home, "other")

        def run(*words, wrapper=()):
            command = [*wrapper, program, *raftctl.command(node, *words)[1:]]
            return subprocess.run(command, user=ARBITRARY_ID, group=0, extra_groups=[], capture_output=True, text=True, check=False)

        def check_signing(limit, option, **how):
            done = run("publish", fill(home / "source", {"limit": limit}), "/app", option, **how)
            assert done.returncode == 0, done
            done = run("sync", "/app", home / "copy", "--once", key.verify)
            assert done.returncode == 0 and (home / "copy/limit").read_text() == limit, done

        key.path.chmod(0o440)
        check_signing("from a Secret of root", key.sign)
        assert "signed by ci" in run("verify", "/app", key.verify).stdout
        assert "untrusted" in run("verify", "/app", other.verify).stderr
        assert "user ID without an account" in run("publish", home / "source", "/app", f"{key.sign}.pub").stderr
        os.chown(key.path, ARBITRARY_ID, 0)
        assert "chmod 600" in run("publish", home / "source", "/app", key.sign).stderr
        key.path.chmod(0o600)
        check_signing("from its own file", key.sign)
        agent = ["ssh-agent", "sh", "-c", f'ssh-add -q {key.path} && rm {key.path} && "$@"', "sh"]
        check_signing("from an agent", f"{key.sign}.pub", wrapper=agent)
