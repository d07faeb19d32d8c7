# SPDX-License-Identifier: Apache-2.0
"""The page has its own copy of raftctl's rules for records and edits. One table of histories runs through both, step by step."""


import kv
import pytest
import raftctl
import unrecorded
import web
from conftest import page, put
from waiting import wait_until
from web import b64

pytestmark = pytest.mark.full
# The steps of each history, and the files that are edited at its end. "old" writes no record.
HISTORIES = {
    "publish 1; publish 2; undo; publish 3; revert": "",
    "publish 1; old 2; old 3 --message=why; publish 4; undo": "",
    "old 1; put conf 2": "conf",
    "publish 1; publish 2; old-revert": "",
    "publish 1; old 2; create new": "conf new",
    "publish 1; expire 2": "",
    "publish 1; mirror; old 2": "",
    "publish 1; put conf 2; put conf 1; create new; delete new": "",
    "publish 1; put conf 22; delete sub/conf; create new": "conf new sub/conf",
    "publish 1; put conf 2; publish 3; undo": "conf",
    "publish 1; put conf 2; undo --edits; put conf 3; publish 3": "",
    "publish 1; put sub/; put empty/": "empty/",
    "publish 1; put .conf.swp; put .conf.swpx; put sub/.#conf; put #conf#; put .conf.svg; put .gone.swo": ".conf.svg .gone.swo",
    "publish 1; put .new.swp; put .new.swx; put .new.swpx; put ..swp": "..swp",
    "publish 1; publish 2; put conf 3; publish 3; put conf 4; publish 4; undo; revert; undo": "",
    "publish 1; part 2; put sub/conf 1": "sub/conf",
    "publish 1; part 2; publish 3": "",
    "publish 1; part 2; return; create sub/new": "sub/new",
    "publish 1; delete conf; delete sub/conf; mirror-note; put conf 1": "",
    "publish 1; put .conf.swp; compact; delete sub/conf": "sub/conf",
    "publish 1; put conf 2; compact": "conf",
    "publish 1; publish 2; undo; compact": "",
    "publish 1; publish 2; undo; compact 2": "",
}
READ = """return (async () => {
    const [{ readLedger }, { readEdits }, { readRevision }, { isEdited }] =
        await Promise.all(["ledger_store", "edits", "store", "rollouts"].map((name) => import(`./${name}.js`)));
    const { signal } = new AbortController();
    const revision = await readRevision(signal);
    const ledgers = await Promise.all(["/app/", "/app/sub/"].map((path) => readLedger(path, revision, null, signal)));
    const edits = await readEdits("/app/", ledgers, revision, null, signal);
    const isLive = (entry) => entry.revision === ledgers[0].live;
    const row = (e) => [Number(e.revision), e.action, e.outcome, Number(e.undone), isLive(e), isLive(e) && isEdited(edits)];
    return [ledgers[0].entries.toReversed().map(row), edits.files.map((file) => file.key), Boolean(edits.unrecorded)];
})()"""


def take_step(deployment, verb, *words):
    node, records = deployment.node, f"\0stage:/app/\0{6:024}"

    def old(*arguments):
        unrecorded.run(node, *arguments).check_returncode()

    def files(text):
        return deployment.source({"conf": text, "sub/conf": "1"})

    def expire(text):
        raftctl.run(node, "publish", files(text), "/app", "--confirm=1s")
        wait_until("it is rolled back", lambda: kv.get(node, b"/app/conf") != text.encode())

    def mirror_note():
        with node.channel() as channel:
            for key, (value, _) in kv.scan(channel, b"\0attr:").items():
                kv.put(channel, key, value)

    steps = {
        "publish": lambda text: raftctl.run(node, "publish", files(text), "/app"),
        "part": lambda text: raftctl.run(node, "publish", deployment.source({"conf": text}), "/app/sub"),
        "old": lambda text, *options: old("publish", files(text), "/app", *options),
        "expire": expire,
        "undo": lambda *options: raftctl.run(node, "undo", "/app", *options),
        "revert": lambda: raftctl.run(node, "revert", str(deployment.history("/app")[0]["revision"]), "/app"),
        "old-revert": lambda: old("revert", str(deployment.history("/app")[0]["revision"]), "/app"),
        "put": lambda name, text="": put(node, f"/app/{name}", text),
        "create": lambda name: raftctl.run(node, "put", f"/app/{name}", "also writes the stamp"),
        "delete": lambda name: web.call(node, "kv/deleterange", key=b64(f"/app/{name}")),
        "mirror": lambda: put(node, records, kv.get(node, records.encode()).decode()),
        "mirror-note": mirror_note,
        "return": lambda: raftctl.run(node, "revert", f"--to={deployment.history('/app')[0]['revision']}", "/app"),
        "compact": lambda back=0: web.call(node, "kv/compaction", revision=put(node, "/other", "") - int(back)),
    }
    steps[verb](*words)


@pytest.mark.parametrize("history", HISTORIES)
def test_the_page_and_raftctl_read_a_history_alike(browser, node, deployment, history):
    browser.open(page(node, "#/help"))
    for step in history.split("; "):
        take_step(deployment, *step.split())
        rows, edited, is_unrecorded = browser.run(READ)
        names = "revision", "action", "outcome", "undone", "live", "edited"
        records = deployment.history("/app")
        for record in records:  # after accepted edits, the JSON has the revision of the last edit, and the page that of the record
            record["revision"] = max(record["revision"], record["id"])
        assert rows == [[record[name] or 0 for name in names] for record in records], step
    assert edited == [f"/app/{name}" for name in HISTORIES[history].split()]
    assert is_unrecorded == ("old 2; create" in history)
