# SPDX-License-Identifier: Apache-2.0
"""The page of a publication. Its commands run in a shell, and raftctl rollout --history is the oracle for its records."""

import os
import re
import shutil
import subprocess
import urllib.parse

import kv
import mounts
import pytest
import raftctl
import web
from conftest import MARKUP, page, put
from waiting import wait_until
from web import b64

pytestmark = pytest.mark.full
EDITS = ".removed .line, .added .line"
CHECK = "--check=grep -q good conf || { echo '<b>no good</b>'; exit 1; }"


def link(path, record):
    return f"#/publication?dir={urllib.parse.quote(path)}/&id={record['id']}"


def run_command(node, command):
    environment = os.environ | {"PATH": f"{raftctl.find().parent}:{os.environ['PATH']}"}
    subprocess.run(["bash", "-c", f"{command} --endpoints={node.client_url}"], env=environment, check=True)


def run_shown(browser, node, words):
    """Runs the one command on the page that has these words."""
    script = "return [...document.querySelectorAll('.command')].map(each => each.innerText)"
    (command,) = browser.wait(f"a command has {words}", lambda: [text for text in browser.run(script) if words in text])
    run_command(node, command)


def check_history(browser, deployment, path):
    expected = []
    for record in deployment.history(path):
        is_undone = bool(record["undone"]) and record["outcome"] != "rolled-back"
        label = record["action"] if record["outcome"] == "published" and record["action"] != "publish" else record["outcome"]
        expected += [label.replace("-", " "), *["live"] * record["live"], *["undone"] * is_undone]
        expected.append(str(record["revision"] or "–"))
    browser.open(page(deployment.node, f"#/service?dir={urllib.parse.quote(path)}"))
    browser.wait_texts("#publications :is(.badge, [data-label=Revision])", expected)


def revoke_lease_of(node, path, part):
    web.call(node, "lease/revoke", ID=web.call(node, "kv/range", key=b64(f"\0stage:{path}/\0{part:024}"))["kvs"][0]["lease"])


def test_the_diff_has_every_kind_of_change(browser, node, deployment):
    same = {"same": "1", "run": "1"}
    deployment.publish("/app", same | {"conf": "a\nold\n", "gone": "bye\n", "key": bytes(80)})
    many = {f"z/{i:02}": "" for i in range(60)}
    source = deployment.source(same | many | {"conf": f"a\n{MARKUP}\n", "key": bytes(90), "large": "x\n" * 600_000})
    (source / "run").chmod(0o755)
    (source / "link").symlink_to("conf")
    raftctl.run(node, "publish", source, "/app", "--message", MARKUP)
    record = deployment.history("/app")[0]
    put(node, "/app/conf", "a later edit")
    browser.open(page(node, "#/services"))
    browser.click("#services a", MARKUP)
    browser.wait_text("#publication", MARKUP, record["by"], f"Revision {record['revision']}", "live")
    browser.click("#diff button", "Show more")
    expected = ["changed conf", "deleted gone", "changed key", "created large", "created link symbolic link", "changed run 0644 → 0755"]
    browser.wait_texts(".file h3", expected + [f"created {name}" for name in many])
    assert browser.texts(EDITS)[:3] == ["old", MARKUP, "bye"] and browser.run("return window.ran") is None
    browser.wait_text("#diff", "66 files", "Binary file, 80 B → 90 B", "Large file, 1.1 MiB")


@pytest.mark.parametrize("path", ["/it's  $(false) `é` *", "/a\n'\x1b\\"], ids=["printable", "unprintable"])
def test_the_commands_undo_their_publication(browser, node, deployment, path):
    def files():
        return b"".join(kv.get(node, f"{path}/{name}".encode()) for name in "ab")

    first, second, _, live = (deployment.publish(path, {"a": a, "b": b}) for a, b in ("11", "21", "22", "23"))
    browser.open(page(node, link(path, live)))
    run_shown(browser, node, "undo")
    assert files() == b"22"
    browser.wait_text("#undo", "has undone it already")
    browser.go(link(path, second))
    run_shown(browser, node, f"revert {second['revision']}")
    assert files() == b"12"
    run_shown(browser, node, "revert --to")
    assert files() == b"11"
    browser.go(link(path, first))
    browser.wait_text("#undo", "first version")
    check_history(browser, deployment, path)


@pytest.mark.parametrize("place, left", [(0, b"1"), (1, b"2")], ids=["publication", "edits"])
def test_the_command_for_edits_displaces_no_other(browser, node, deployment, place, left):
    _, live = (deployment.publish("/app", {"conf": text}) for text in "12")
    browser.open(page(node, link("/app", live)))
    browser.wait_texts(".command", ["raftctl undo /app"])
    top = "return document.querySelector('.command').getBoundingClientRect().top"
    before = browser.run(top)
    browser.driver.find_element("css selector", ".command").click()  # selects it
    put(node, "/app/conf", "edit")
    browser.wait_text("#undo", "--edits")
    assert browser.run("return getSelection().toString().trim()") == "raftctl undo /app" and browser.run(top) == before
    run_command(node, browser.texts(".command")[place])
    assert kv.get(node, b"/app/conf") == left


def test_the_commands_beside_edits_work(browser, node, deployment):
    first = deployment.publish("/my app", {"conf": "1"})
    for fragment in link("/my app", first), "#/service?dir=/my%20app/":
        put(node, "/my app/conf", "edit")
        browser.open(page(node, fragment))
        run_shown(browser, node, "--edits")
        assert kv.get(node, b"/my app/conf") == b"1"
    put(node, "/my app/conf", "hotfix")
    browser.open(page(node, link("/my app", deployment.publish("/my app", {"conf": "hotfix"}))))
    run_shown(browser, node, "raftctl")
    assert kv.get(node, b"/my app/conf") == b"1"


def test_the_commands_in_the_text_work(browser, node, deployment):
    def run_in(fragment, selector, **values):
        browser.open(page(node, fragment))
        browser.wait_text(selector, "raftctl")
        run_command(node, " ".join(values.get(word, word) for word in browser.text(selector).split()))

    run_in("#/keys?dir=/none/", "#pane code", PATH="/none/conf", VALUE="1")
    assert kv.get(node, b"/none/conf") == b"1"
    deployment.publish("/my app", {"conf": "1"}, "--confirm=1h")
    run_in("#/activity", "#pending .note code", PATH="'/my app'")
    browser.wait_text("#pending", "Nothing awaits")
    deployment.host("/my app", "web", CHECK.replace("good", "1", 1))
    put(node, "/my app/conf", "edit")
    browser.go("#/cluster")
    browser.wait_text(".problem", "--edits")
    rollout, undo = (re.search(f"raftctl {words}", browser.text(".problem"))[0] for words in ("rollout '.*?'", "undo .*? --edits"))
    run_command(node, undo)
    run_command(node, rollout)
    assert kv.get(node, b"/my app/conf") == b"1"


@pytest.mark.parametrize("save", ["vi -u NONE -i NONE -Nes -c 'set backupcopy=no backupskip=' -c s/good/bad/ -c wq", "sed -i s/good/bad/"])
def test_the_command_for_an_edit_takes_the_whole_save_back(browser, node, deployment, save):
    if reason := mounts.why_not() or (not shutil.which("vi") and "no vi"):
        pytest.skip(reason)
    deployment.publish("/app", {"conf": "good\n", "other": "1"})
    with mounts.Mount(mounts.find_raftfs(), node.client_url) as mount:
        subprocess.run(f"{save} conf", shell=True, cwd=mount.at("app"), check=True)
    written = web.call(node, "kv/range", key=b64("/app/conf"))["kvs"][0]["mod_revision"]
    put(node, "/app/other", "2")
    browser.open(page(node, link("/app", {"id": written})))
    run_shown(browser, node, "revert --to")
    assert [kv.get(node, key) for key in (b"/app/conf", b"/app/other")] == [b"good\n", b"2"]
    assert len(browser.texts("#undo .command")) == 1


@pytest.mark.parametrize("save", ["sed", "raftctl"])
def test_a_replaced_private_file_keeps_its_mode_on_the_page(browser, node, deployment, save):
    """Both programs give the new file an ID, which is a field of a fixed size."""
    if reason := mounts.why_not():
        pytest.skip(reason)
    deployment.publish("/app", {"conf": "good\n"}, "--chmod=F600")
    with mounts.Mount(mounts.find_raftfs(), node.client_url) as mount:
        subprocess.run("sed -i s/good/bad/ conf", shell=True, cwd=mount.at("app"), check=True)
    if save == "raftctl":
        deployment.publish("/app", {"conf": "worse\n"}, "--chmod=F600")
    written = web.call(node, "kv/range", key=b64("/app/conf"))["kvs"][0]["mod_revision"]
    browser.open(page(node, link("/app", {"id": written})))
    browser.wait_text("main", "conf", "bad")
    assert "0644" not in browser.texts("main")[0]
    browser.go("#/keys?key=/app/conf")
    browser.wait_text(".facts", "0600")


def test_an_unconfirmed_publication_and_one_below_a_later_one_can_be_undone(browser, node, deployment):
    _, inner = (deployment.publish("/app/web", {"conf": text}) for text in "12")
    deployment.publish("/app", {"web/conf": "3"})
    browser.open(page(node, link("/app/web", inner)))
    run_shown(browser, node, "revert --to")
    assert kv.get(node, b"/app/web/conf") == b"1"
    browser.go(link("/app", deployment.publish("/app", {"web/conf": "4"}, "--confirm=1h")))
    browser.wait_text("#outcome", "unconfirmed rolls back in 5")
    run_shown(browser, node, "undo")
    assert kv.get(node, b"/app/web/conf") == b"1"


def test_no_command_empties_a_directory(browser, node, deployment):
    put(node, "/app/", "")
    first, _ = (deployment.publish("/app", {"conf": text}) for text in "12")
    browser.open(page(node, link("/app", first)))
    browser.wait_text("#undo", "first version")
    lose_old_files = f"""{{
        const send = fetch;
        fetch = (url, options) => options?.body?.includes('"revision":"{first["revision"] - 1}"') ? Promise.reject() : send(url, options);
    }}"""
    with browser.preloading(lose_old_files):
        browser.open(page(node, link("/app", first)))
    browser.wait_text("#undo", "could not read the previous files")
    assert not browser.texts(".command")


def test_nested_publications_decide_the_version_and_the_command(browser, node, deployment):
    _, outer = (deployment.publish("/app", {"web/conf": f"good {i}"}, "--message=Outer") for i in "12")
    deployment.publish("/app/web", {"conf": "good 3"}, "--message=Inner")
    deployment.host("/app/web", "web1", CHECK)
    deployment.publish("/app", {"web/conf": "bad"}, "--waves=100%", status=1)
    browser.open(page(node, "#/services"))
    browser.wait_texts("#services :is([data-label=Version] a, td:last-child .badge)", ["Inner", "stopped", "Outer", "stopped"])
    browser.go(link("/app", outer))
    run_shown(browser, node, "revert --to")
    assert kv.get(node, b"/app/web/conf") == b"good 1"


def test_failed_rollouts_show_their_host_and_diff_to_a_user_with_one_prefix(browser, node, deployment):
    hidden = deployment.publish("/hidden", {"conf": "secret"})
    deployment.publish("/alice", {"conf": "good 1"})
    live = deployment.publish("/alice", {"conf": "good 2"})
    host = deployment.host("/alice", "web1", CHECK)
    failed = {option: deployment.publish("/alice", {"conf": option}, option, status=1) for option in ("--wait", "--waves=100%")}
    host.kill()
    browser.open(page(node, link("/alice", live)))
    run_shown(browser, node, "undo /alice --force")
    assert kv.get(node, b"/alice/conf") == b"good 1"
    deployment.publish("/alice", {"conf": "unconfirmed"}, "--confirm=1s")
    wait_until("the rollback", lambda: kv.get(node, b"/alice/conf") == b"good 1")
    check_history(browser, deployment, "/alice")

    web.enable_auth(node)
    browser.log_in("alice")
    browser.wait_text("#publications tbody tr:first-child", "rolled back")
    for option, record in failed.items():
        browser.go(link("/alice", record))
        browser.wait_texts(EDITS, ["good 2", option])
        browser.wait_text("#publication", "failed on web1", "<b>no good</b>", "nothing to undo")
    browser.go("#/services")
    browser.wait_texts("#services td:first-child", ["/alice/"])
    browser.go(link("/hidden", hidden))
    browser.wait_text("#view", "Permission denied")
    assert "api.permission_denied" not in node.log_path.read_text()


def test_waves_can_be_stopped_after_a_compaction_and_the_death_of_their_publisher(browser, node, deployment):
    deployment.publish("/app", {"conf": "older"})
    live = deployment.publish("/app", {"conf": "old"})
    for name in "ab":
        deployment.host("/app", name)
    publisher = deployment.start("/app", {"conf": "new"}, "--waves=1,100%", "--soak=1h")
    wait_until("the first wave", lambda: (deployment.directory / "a/conf").read_text() == "new")
    check_history(browser, deployment, "/app")
    browser.go(link("/app", live))
    browser.wait_text("#undo", "Stop that one first")
    browser.go("#/services")
    browser.wait_text(".waves", "soaking")
    publisher.kill()
    revoke_lease_of(node, "/app", 5)
    browser.wait_texts(".waves :is(.badge, .countdown)", ["abandoned in wave 1 of 2"])
    web.call(node, "kv/compaction", revision=put(node, "/other", ""))
    check_history(browser, deployment, "/app")
    browser.click("#publications a")
    browser.wait_texts(EDITS, ["old", "new"])
    run_shown(browser, node, "--abort")
    wait_until("the return", lambda: (deployment.directory / "a/conf").read_text() == "old")
    for record, text in (live, "Publish them again"), (deployment.history("/app")[0], "never published"):
        browser.go(link("/app", record))
        browser.wait_text("#view", "The changes were compacted", text, record["by"])
        assert not browser.texts(".command")


def test_publications_without_a_record_have_a_page(browser, node, deployment):
    records = [deployment.publish("/app", {"conf": text}, f"--message=Set {text}") for text in "123"]
    revoke_lease_of(node, "/app", 6)  # leaves what a release before 0.7.0 writes
    check_history(browser, deployment, "/app")
    browser.click("#publications a", "Set 3")
    run_shown(browser, node, "undo")
    assert kv.get(node, b"/app/conf") == b"2"
    browser.go("#/activity")
    browser.click(f"#changes a[href$='id={records[0]['id']}']")
    browser.wait_text("#view", "Set 1", "has no record", "created conf")
    for query, text in ("id=999", "does not exist yet"), ("id=x", "No such publication"), ("id=1", "No file has changed"):
        browser.go(f"#/publication?dir=/app/&{query}")
        browser.wait_text("#view", text)
