# SPDX-License-Identifier: Apache-2.0
"""What a change says about the hosts that it reaches: whose local changes it overwrites, and that it has not waited for them."""

import pathlib
import re
import shlex

import h2c
import kv
import pytest
import raftctl
import tiers
from admin import Admin
from conftest import CHECK, wait_states
from signatures import Key, attempt, needs_ssh_keygen
from syncing import end_lease, fill, texts
from waiting import wait_until

AUTH = "/etcdserverpb.Auth/"
OLD = {"limit": "1", "sites/shop.conf": "old"}
NEW = OLD | {"limit": "2"}
OVERWRITES = "overwrites the local changes on "
WAVES = ["--waves=1", "--soak=0s"]


@pytest.fixture
def edit(node, clock):
    """edit(FILE) changes a file on a host, and waits for the report."""

    def run(file, path="/app"):
        file.write_text("hotfix")
        clock.advance(3)
        wait_until("the host reports it", lambda: "modified on the host" in raftctl.run(node, "rollout", path, "--json"))

    return run


@pytest.fixture
def host(node, start, clock):
    def run(name, *options, path="/app", **how):
        sync = start(node, name, "--ttl=1d", *options, path=path, clock=clock, **how)
        wait_until("it has applied the files", lambda: "event=sync.applied" in sync.log())
        return sync

    return run


def said(node, *words):
    """Returns standard error of a command that must succeed without a terminal."""
    done = attempt(node, *words)
    assert done.returncode == 0, done
    return done.stderr


def kept_copies(message):
    state = pathlib.Path(re.search(r"in previous/, displaced/ or added/ in its state directory, by default (.*)", message)[1])
    files = (file for name in ("previous", "displaced", "added") for file in state.parent.glob(f"{state.name}/{name}/**/*"))
    return [file for file in files if file.is_file() and file.read_text() == "hotfix"]


LAYOUTS = {"exchange": [], "in place": ["--in-place"], "render": ['--render=cp -r . "$RAFTFS_OUTPUT"']}
MODES = {"terminal": [], "wait": ["--wait"], "waves": WAVES, "confirm": ["--confirm=1h"]}
CASES = [(layout, mode) for layout in LAYOUTS for mode in MODES]


@pytest.mark.parametrize(("layout", "mode"), tiers.variants(CASES, [("exchange", "terminal"), ("in place", "waves"), ("exchange", "wait")]))
def test_a_publication_names_the_hotfix_that_it_overwrites_and_its_copy(node, publish, host, edit, tmp_path, layout, mode):
    publish(OLD)
    a = host("a", *LAYOUTS[layout])
    host("b")
    edit(a.dir / "sites/shop.conf")
    words = "publish", fill(tmp_path / "new", NEW), "/app"
    warning = f"raftctl: warning: publishing {OVERWRITES}host a in {a.dir}: sites/shop.conf"
    for options in ["--dry-run"], ["--dry-run", "--wait"], ["--check-only"]:
        assert [line for line in said(node, *words, *options).splitlines() if OVERWRITES in line] == [warning]
    assert texts(a.dir)["sites/shop.conf"] == "hotfix"
    message = raftctl.remarks(node, *words) if mode == "terminal" else said(node, *words, *MODES[mode])
    assert message.startswith(warning + "\n") and message.count(OVERWRITES) == 1, message
    wait_states(node, {"a": "applied", "b": "applied"})
    assert texts(a.dir) == NEW and kept_copies(message)


def test_only_the_hosts_that_the_change_reaches_are_named(node, publish, host, edit, tmp_path):
    publish(OLD)
    sites = host("sites", path="/app/sites")
    single = host("single", path="/app/limit", target=tmp_path / "limit")
    edit(sites.dir / "shop.conf", "/app/sites")
    edit(single.dir)
    message = raftctl.remarks(node, "publish", fill(tmp_path / "new", NEW), "/app")
    assert re.findall(f"{OVERWRITES}(.*)", message) == [f"host single (/app/limit) in {single.dir}: limit"]
    wait_states(node, {"single": "applied"})
    assert kept_copies(message) and texts(sites.dir) == {"shop.conf": "hotfix"}
    assert raftctl.remarks(node, "publish", tmp_path / "new", "/app") == ""
    words = "publish", fill(tmp_path / "new", {"shop.conf": "new"}), "/app/sites", "--dry-run"
    assert f"{OVERWRITES}host sites in " in said(node, *words)
    with node.channel() as channel:
        sites.kill9()
        end_lease(channel, "/app", "sites")
    assert said(node, *words) == ""


@needs_ssh_keygen
def test_a_new_signature_overwrites_nothing(node, publish, host, edit, tmp_path):
    old, new = Key(tmp_path, "old"), Key(tmp_path, "new")
    old.allowed.write_text(old.line + new.line)
    publish(OLD, old.sign)
    edit(host("a", old.verify).dir / "limit")
    assert raftctl.remarks(node, "publish", tmp_path / "source", "/app", new.sign) == ""


def test_a_hotfix_on_a_host_that_rejects_the_live_version_is_named(node, publish, host, edit, tmp_path):
    publish(OLD)
    a = host("a", CHECK)
    publish(OLD | {"limit": "broken"})
    wait_states(node, {"a": "rejected"})
    edit(a.dir / "sites/shop.conf")
    assert f"{OVERWRITES}host a in {a.dir}: sites/shop.conf\n" in said(node, "publish", fill(tmp_path / "new", NEW), "/app", "--wait")


def test_a_host_that_rejects_every_revision_for_an_added_file_is_not_named(node, publish, host, edit, tmp_path):
    publish(OLD)
    a = host("a")
    (a.dir / "limit~").touch()
    publish(NEW)
    wait_states(node, {"a": "rejected"})
    edit(a.dir / "limit")
    assert said(node, "publish", fill(tmp_path / "old", OLD), "/app", "--dry-run") == ""


@pytest.mark.parametrize("is_forced", [False, True], ids=["rejects", "replaces"])
def test_an_added_file_is_named_only_if_the_host_replaces_it(node, publish, host, edit, tmp_path, is_forced):
    publish(OLD)
    a = host("a", *["--force"] * is_forced)
    edit(a.dir / "extra")
    message = raftctl.remarks(node, "publish", fill(tmp_path / "new", NEW), "/app")
    wait_states(node, {"a": "applied" if is_forced else "rejected"})
    assert (OVERWRITES in message, "extra" in texts(a.dir)) == (is_forced, not is_forced), message


def test_an_undo_names_the_hotfix_too(node, publish, host, edit):
    publish(OLD)
    publish(NEW)
    a = host("a")
    edit(a.dir / "sites/shop.conf")
    for options in ["--dry-run"], ["--wait"]:
        message = said(node, "undo", "/app", *options)
        assert f"reverting {OVERWRITES}host a " in message
    assert texts(a.dir) == OLD and kept_copies(message)


def test_a_user_who_may_not_read_the_reports_gets_no_message(node, publish, host, edit, tmp_path):
    publish(OLD)
    edit(host("a").dir / "limit")
    Admin(node)("user", "add", "root", "--admin", stdin=b"secret")
    node.call(AUTH + "RoleAdd", h2c.field(1, "ci"))
    node.call(AUTH + "UserAdd", h2c.field(1, "ci") + h2c.field(2, "secret"))
    node.call(AUTH + "UserGrantRole", h2c.field(1, "ci") + h2c.field(2, "ci"))
    permission = h2c.field(1, 2) + h2c.field(2, b"/app/") + h2c.field(3, kv.prefix_end(b"/app/"))
    node.call(AUTH + "RoleGrantPermission", h2c.field(1, "ci") + h2c.field(2, permission))
    node.call(AUTH + "AuthEnable")
    words = "publish", fill(tmp_path / "new", NEW), "/app", "--user=ci:secret"
    assert said(node, *words, "--dry-run") == "" and raftctl.remarks(node, *words) == ""
    assert "api.permission_denied" not in node.log_path.read_text()


def commands_of(message):
    (line,) = message.splitlines()
    assert line.startswith("note: raftctl has not waited for the 1 host "), line
    return [shlex.split(words) for words in re.findall(r"with raftctl ([^;]*)", line)]


def test_a_plain_publication_on_a_terminal_says_how_to_check_and_undo_it(node, host, tmp_path):
    old, new = fill(tmp_path / "old", OLD), fill(tmp_path / "new", NEW)
    assert raftctl.remarks(node, "publish", old, "/my $app") == ""
    a = host("a", path="/my $app")
    wait_until("it is listed", lambda: "applied" in raftctl.run(node, "rollout", "/my $app"))
    assert raftctl.remarks(node, "publish", new, "/my $app", "--dry-run") == ""
    check, undo = commands_of(raftctl.remarks(node, "publish", new, "/my $app"))
    a.wait_for(NEW)
    assert str(a.dir) in raftctl.run(node, *check)
    raftctl.run(node, *undo)
    a.wait_for(OLD)
    assert said(node, "publish", new, "/my $app") == ""
    assert "has not waited" not in raftctl.remarks(node, "publish", old, "/my $app", "--wait")


def test_the_commands_also_work_for_a_new_directory_below_a_synced_one(node, publish, host, tmp_path):
    publish(OLD)
    a = host("a")
    wait_states(node, {"a": "applied"})
    check, undo = commands_of(raftctl.remarks(node, "publish", fill(tmp_path / "new", {"file": "1"}), "/app/new"))
    a.wait_for(OLD | {"new/file": "1"})
    assert str(a.dir) in raftctl.run(node, *check)
    raftctl.run(node, *undo)
    a.wait_for(OLD)
