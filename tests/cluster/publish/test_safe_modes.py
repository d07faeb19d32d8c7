# SPDX-License-Identifier: Apache-2.0
"""Without --chmod, a publication opens nothing private, closes no directory to its service, and lets no other user write."""

import os
import re
import shutil
import subprocess

import pytest
import raftctl
import servers
from publish import publishing
from publish.publishing import attempt, fill
from publish.repositories import commit

node, app = publishing.shared_node, publishing.app  # fixtures


def make(top, modes):
    """Creates a tree from {name: mode}. The name of a directory ends with a slash, and the mode None gives a link."""
    shutil.rmtree(top, ignore_errors=True)
    fill(top, {name: name for name, mode in modes.items() if mode and not name.endswith("/")})
    for path in top.rglob("*"):
        path.chmod(0o755 if path.is_dir() else 0o644)
    for name, mode in modes.items():
        (top / name).chmod(mode) if mode else (top / name).symlink_to("new")
    return top


@pytest.fixture
def host(node, app, tmp_path):
    """A function that syncs a host, and returns its modes as make() takes them."""

    def modes():
        copy = tmp_path / "host"
        raftctl.run(node, "sync", app, copy, "--once")
        found = [copy, *(path for path in copy.rglob("*") if not path.is_symlink())]
        return {os.path.relpath(path, copy) + "/" * path.is_dir(): path.stat().st_mode & 0o7777 for path in found}

    return modes


# ---- opening ----


@pytest.mark.parametrize(
    "options", [[], ["--chmod=go-w"], ["--chmod=D750"], ["--chmod=F640"], ["--chmod=o+r"], ["--wait"], ["--waves=1"], ["--check-only"]]
)
def test_a_forgotten_chmod_does_not_open_a_password(node, app, host, tmp_path, options):
    commit(tmp_path / "work", {"password": "1"})
    raftctl.run(node, "publish", tmp_path / "work", app, "--git=HEAD", "--chmod=D750,F640")
    commit(tmp_path / "work", {"password": "2"})
    done = attempt(node, "publish", tmp_path / "work", app, "--git=HEAD", *options)
    assert host() == {"./": 0o750, "password": 0o640} and (tmp_path / "host/password").read_text() == "1"
    assert done.returncode == 1 and f"would open {app}/" in done.stderr and "--chmod o+rX" in done.stderr


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"d/": 0o700, "d/secret": 0o644}, {"d/secret": 0o644}),
        ({"d/": 0o700, "d/secret": 0o644}, {"d/": 0o711, "d/secret": 0o644}),
        ({"d/": 0o700, "d/%empty": 0o644}, {"d/%empty": 0o644}),
        ({"secret-1a2b": 0o600}, {"secret-3c4d": 0o644}),
        ({"secret": 0o600}, {"secret": None, "new": 0o644}),
        ({"public": 0o644, "secret": 0o600}, {"public": 0o644, "secret/db": 0o644}),
        ({"public": 0o644, "secret/": 0o700, "secret/db": 0o644}, {"public": 0o644, "secret": 0o644}),
    ],
)
def test_no_change_of_a_directory_a_name_or_a_type_opens_a_secret(node, app, host, tmp_path, old, new):
    raftctl.run(node, "publish", make(tmp_path / "source", old), app)
    before = host()
    done = attempt(node, "publish", make(tmp_path / "source", new), app)
    assert host() == before and done.returncode == 1 and "would open" in done.stderr
    raftctl.run(node, "publish", tmp_path / "source", app, "--chmod=o+rX")
    assert all(mode & 0o004 for mode in host().values())


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"key": 0o600}, {"key": 0o640}),
        ({"key": 0o600}, {"key": 0o600, "README": 0o644}),
        ({"key": 0o600, "a": 0o644}, {"a": 0o644, "b": 0o644}),
        ({"key": 0o600}, {"key/db": 0o600}),
        ({"key": 0o600}, {"key/": 0o700, "key/db": 0o644}),
        ({"a": 0o644}, {"a": 0o600}),
    ],
)
def test_what_opens_no_secret_needs_no_option(node, app, host, tmp_path, old, new):
    for modes in old, new:
        done = attempt(node, "publish", make(tmp_path / "source", modes), app)
        assert (done.returncode, done.stderr) == (0, "") and modes.items() <= host().items()


@pytest.mark.parametrize("secret", ["short", "long" * 1000], ids=["value", "digest"])
@pytest.mark.parametrize("old", [{"d/key": 0o600}, {"d/": 0o700, "d/key": 0o644}], ids=["file", "directory"])
def test_a_secret_that_moves_beside_public_files_stays_private(node, app, host, tmp_path, old, secret):
    def source(modes, name):
        (make(tmp_path / "source", modes | {"public": 0o644}) / name).write_text(secret)
        return tmp_path / "source"

    raftctl.run(node, "publish", source(old, "d/key"), app)
    done = attempt(node, "publish", source({"moved": 0o644}, "moved"), app)
    assert "moved" not in host() and done.returncode == 1 and f"would open {app}/moved" in done.stderr
    raftctl.run(node, "publish", source({"moved": 0o600}, "moved"), app)
    assert host()["moved"] == 0o600


def test_one_file_can_be_opened_while_another_stays_private(node, app, host, tmp_path):
    raftctl.run(node, "publish", make(tmp_path / "source", {"certificate": 0o600, "key": 0o600}), app)
    source = make(tmp_path / "source", {"certificate": 0o644, "key": 0o600})
    assert "put --mode; --chmod o+rX would also open the private files" in raftctl.refusal(node, "publish", source, app)
    raftctl.run(node, "put", f"{app}/certificate", "certificate", "--mode=644")
    raftctl.run(node, "publish", source, app)
    assert host() == {"./": 0o755, "certificate": 0o644, "key": 0o600}


def test_previews_list_what_would_open_and_going_back_is_never_refused(node, app, host, tmp_path):
    source = make(tmp_path / "source", {"f": 0o644})
    raftctl.run(node, "publish", source, app)
    public = host()
    for goes_back in False, True:
        revision = raftctl.revision(raftctl.run(node, "publish", source, app, "--chmod=D700,F600"))
        done = attempt(node, "publish", source, app, "--dry-run")
        assert done.returncode == 1 and f"mode    {app}/f  0644\n" in done.stdout
        assert done.stdout == raftctl.run(node, "diff", source, app, "--brief")
        raftctl.run(node, *(["undo", app] if goes_back else ["revert", revision]))
        assert host() == public


def test_a_signature_neither_hides_nor_causes_a_refusal(node, app, host, tmp_path):
    if not shutil.which("ssh-keygen"):
        pytest.skip("no ssh-keygen")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "key"], check=True, timeout=servers.PATIENCE_SECONDS)
    words = "publish", tmp_path / "source", app, f"--sign={tmp_path}/key"
    make(tmp_path / "source", {"public": 0o644, "secret": 0o644})
    raftctl.run(node, *words, "--chmod=F600")
    assert "and 1 more" in raftctl.refusal(node, *words)
    make(tmp_path / "source", {"public": 0o644, "secret": 0o600})
    raftctl.run(node, "put", f"{app}/public", "public", "--mode=644")
    raftctl.run(node, *words)
    assert host()["secret"] == 0o600
    make(tmp_path / "source", {"public": 0o644})  # the signature becomes public with the last secret
    raftctl.run(node, *words)
    assert host() == {"./": 0o755, "public": 0o644}


# ---- writing ----


def test_others_get_write_permission_only_from_chmod(node, app, host, tmp_path):
    modes = {"./": 0o777, "f": 0o666, "d/": 0o777, "d/%empty": 0o666, "sticky/": 0o1777, "sticky/f": 0o664}
    source = make(tmp_path / "source", modes | {"link": None, "new": 0o644})
    for options in [], ["--chmod=u+w"]:
        done = attempt(node, "publish", source, app, *options)
        assert host() == {name: mode & ~0o002 for name, mode in modes.items()} | {"new": 0o644}
        assert done.stderr == "" and raftctl.run(node, "diff", source, app, *options) == ""
    raftctl.run(node, "publish", source, app, "--chmod=Fo+w")
    assert (host()["f"], host()["d/"]) == (0o666, 0o775)


# ---- closing ----


def test_a_temporary_directory_does_not_lock_the_service_out(node, app, host, tmp_path):
    raftctl.run(node, "publish", make(tmp_path / "source", {"limit": 0o644}), app)
    source = make(tmp_path / "source", {"./": 0o700, "limit": 0o600, "more": 0o600})  # as under umask 077
    done = attempt(node, "publish", source, app)
    assert host() == {"./": 0o755, "limit": 0o644} and done.returncode == 1 and f"{app} from 0755 to 0700" in done.stderr
    raftctl.run(node, "publish", source, app, "--chmod", re.search(r"right source, use --git or --chmod (\S+)\.", done.stderr)[1])
    assert host() == {"./": 0o755, "limit": 0o644, "more": 0o644}


def test_the_advice_opens_no_private_file(node, app, tmp_path):
    raftctl.run(node, "publish", make(tmp_path / "source", {"key": 0o600}), app)
    message = raftctl.refusal(node, "publish", make(tmp_path / "source", {"./": 0o700, "key": 0o600}), app)
    assert "the published modes" in message and "F644" not in message and "--git" not in message


@pytest.mark.parametrize(
    ("old", "new", "rules", "advice"),
    [
        (0o700, 0o700, [], None),
        (0o775, 0o755, [], None),
        (0o755, 0o700, ["--chmod=D700"], None),
        (0o755, 0o700, ["--chmod=D755"], None),
        (0o755, 0o755, ["--chmod=go-rwx"], None),
        (0o755, 0o750, [], "o-rx"),
        (0o755, 0o700, ["--chmod=F600"], "go-rx"),
        (0o755, 0o700, ["--chmod=o-rwx"], "g-rx"),
        (0o750, 0o700, [], "g-rx"),
    ],
)
def test_the_top_directory_closes_only_on_purpose(node, app, host, tmp_path, old, new, rules, advice):
    raftctl.run(node, "publish", make(tmp_path / "source", {"./": old, "limit": 0o644}), app)
    source = make(tmp_path / "source", {"./": new, "limit": 0o644})
    if advice:
        assert raftctl.refusal(node, "publish", source, app, *rules).endswith(f"on purpose, add --chmod {advice}")
        assert host()["./"] == old
    done = attempt(node, "publish", source, app, *rules, *[f"--chmod={advice}"] * bool(advice))
    assert (done.returncode, done.stderr) == (0, "") and (not advice or host()["./"] == new)
