# SPDX-License-Identifier: Apache-2.0
"""A running sync receives only what has changed, and still ends with the same tree as one that lists everything."""

import contextlib
import random
import shutil
import signal

import kv
import programs
import pytest
import raftctl
import servers
import tiers
from admin import Admin
from conftest import CHECK, compact, once, paused, put, restore, wait_soaking, wait_states
from h2c import field
from signatures import Key, Liar, attempt, needs_ssh_keygen
from syncing import describe, fill
from waiting import wait_until

STEP_BYTES = 10_000
PADDING = "x" * 150  # long names make the listing of a small tree large
FILES = {f"sub/d{i // 20}/{PADDING}{i % 20}": "0" for i in range(400)} | {"limit": "0", "sub/limit": "0"}
LISTING_BYTES = sum(map(len, FILES))
ROOT = "--user=root:secret"
all_stores = pytest.mark.parametrize("node", tiers.variants(["raftd", "etcd-3.7.1"], ["raftd"]), indirect=True)


@pytest.fixture
def node(request, raftd, tmp_path):
    name = getattr(request, "param", "raftd")
    with servers.Node(raftd if name == "raftd" else programs.peer(name), tmp_path, flags=["--bcrypt-cost=4"] * (name == "raftd")) as node:
        node.kind = name
        yield node


@pytest.fixture
def relay(node):
    with Liar(node) as relay:
        yield relay


@contextlib.contextmanager
def receiving(relay, at_most=STEP_BYTES, at_least=1):
    before = relay.response_bytes
    yield
    assert at_least <= relay.response_bytes - before <= at_most


def listing_everything(relay):
    return receiving(relay, 4 * LISTING_BYTES, LISTING_BYTES)


def delete(node, key, is_prefix=False):
    node.call("/etcdserverpb.KV/DeleteRange", field(1, key) + field(2, kv.prefix_end(key) if is_prefix else b""))


def load(node, files):
    """Needs no staged commit, which etcd lacks."""
    puts = [field(2, field(2, kv.put_message(f"/app/{name}".encode(), text.encode()))) for name, text in files.items()]
    for first in range(0, len(puts), 100):
        node.call("/etcdserverpb.KV/Txn", b"".join(puts[first : first + 100]))


@pytest.fixture
def host(node, relay, start):
    load(node, FILES)
    with listing_everything(relay):
        host = start(relay, "web", CHECK)
        wait_states(node, {"web": "applied"})
    return host


@all_stores
def test_writes_and_deletions(node, relay, host, publish):
    files = FILES | {"limit": "1", "new/file": "1"}
    with receiving(relay):
        publish(files)
        host.wait_for(files)
    for name in list(FILES)[0], list(FILES)[123], "sub/limit":
        compact(node)
        with receiving(relay):
            delete(node, f"/app/{name}".encode())
            del files[name]
            host.wait_for(files)
    with receiving(relay):
        delete(node, b"/app/sub/d7/", is_prefix=True)
        host.wait_for({name: text for name, text in files.items() if "/d7/" not in name})


def test_a_deletion_takes_few_round_trips(node, relay, host, publish):
    files, calls = dict(FILES), []
    for name in list(FILES)[::100]:
        for changed in files | {name: "1"}, {other: text for other, text in files.items() if other != name}:
            before = relay.call_count
            publish(files := changed)
            host.wait_for(files)
            wait_states(node, {"web": "applied"})
            calls.append(relay.call_count - before)
    assert min(calls[1::2]) <= max(calls[::2]) + 4  # halving the range takes 8 more


def test_the_watch_does_not_carry_the_files(relay, host, publish):
    files = FILES | {f"new{i}": "x" * 4000 for i in range(5)}
    with receiving(relay, 5 * 4000 + STEP_BYTES):
        publish(files)
        host.wait_for(files)


@pytest.mark.full
@pytest.mark.parametrize("node", ["raftd", "etcd-3.5.21"], indirect=True)
def test_a_tree_of_several_pages(node, relay, start):
    files = {f"{i:04}": "0" for i in range(4200)}
    load(node, files)
    host = start(relay, "web")
    wait_states(node, {"web": "applied"})
    for names, at_most in (["4095", "4096", "4199"], STEP_BYTES), (list(files)[:4000:3], 1_000_000):
        with receiving(relay, at_most):
            with paused(host), node.channel() as channel:
                for name in names:
                    kv.delete(channel, f"/app/{name}".encode())
                    del files[name]
                load(node, added := {f"{name}.new": "1" for name in names})
            files |= added
            host.wait_for(files)


def test_a_lost_connection(node, relay, host, publish):
    files = FILES | {"new": "1"}
    del files["sub/limit"]
    with receiving(relay):
        with paused(host):
            node.kill9()
            node.start()
            publish(files)
        host.wait_for(files)
    with listing_everything(relay):
        with paused(host):
            node.kill9()
            node.start()
            publish(FILES)
            compact(node)
        host.wait_for(FILES)


def test_sighup_lists_everything(relay, host):
    (host.dir / "limit").write_text("edited")
    with listing_everything(relay):
        host.process.send_signal(signal.SIGHUP)
        host.wait_for(FILES)


def save_data(node, copy):
    node.kill9()
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(node.data_dir, copy)
    node.start()


def put_data_back(node, copy):
    """Unlike a restore, this keeps the cluster ID."""
    node.kill9()
    shutil.rmtree(node.data_dir)
    shutil.copytree(copy, node.data_dir)
    node.start()


@pytest.mark.parametrize("deletes", [False, True])
def test_another_history_with_the_same_id_revisions_and_count(node, publish, start, tmp_path, deletes):
    publish({"a": "0", "b": "0", "c": "0"})
    host = start(node, "web")
    host.wait_for({"a": "0", "b": "0", "c": "0"})
    save_data(node, tmp_path / "copy")
    delete(node, b"/app/a") if deletes else put(node, b"/app/a", b"1")
    host.wait_for({"b": "0", "c": "0"} | ({} if deletes else {"a": "1"}))
    with paused(host):
        put_data_back(node, tmp_path / "copy")
        delete(node, b"/app/b") if deletes else put(node, b"/app/a", b"2")
        for _ in range(10):
            put(node, b"/elsewhere", b"")
    host.wait_for({"a": "0", "c": "0"} if deletes else {"a": "2", "b": "0", "c": "0"})


@pytest.mark.parametrize("canary", ["web", "other"])
def test_the_steps_of_a_rollout(node, relay, host, start, publish, begin, tmp_path, canary):
    start(node, "other")
    wait_states(node, {"web": "applied", "other": "applied"})
    files, waves = FILES | {"limit": "1"}, ("--waves=1,100%", f"--canary={canary}")
    with receiving(relay):
        publisher = begin("publish", fill(tmp_path / "source", files), "/app", *waves, "--soak=1h")
        wait_soaking(publisher)
        host.wait_for(files if canary == "web" else FILES)
    with receiving(relay, at_least=0):
        publisher.terminate()
        publisher.communicate()
        host.wait_for(FILES)
    with receiving(relay, 2 * STEP_BYTES):  # the check, two waves and the publication
        publish(files, *waves, "--soak=0s")
        host.wait_for(files)


def test_rollbacks_and_confirmations(node, relay, host, publish, tmp_path):
    with receiving(relay):
        assert attempt(node, "publish", fill(tmp_path / "source", FILES | {"limit": "broken"}), "/app", "--wait").returncode == 1
        wait_states(node, {"web": "applied"})
    with receiving(relay):
        publish(FILES | {"limit": "1"}, "--confirm=1h", "--wait")
    with receiving(relay):
        with paused(host):  # it must find out what has become of its trial
            raftctl.run(node, "confirm", "/app")
            revision = publish(FILES | {"limit": "2"}, "--confirm=1h")
        host.wait_for(FILES | {"limit": "2"})
    with receiving(relay):
        raftctl.run(node, "revert", revision, "/app")
        host.wait_for(FILES | {"limit": "1"})


@needs_ssh_keygen
@pytest.mark.parametrize("path", ["/app", "/app/sub", "/app/sub/limit"])
def test_signatures(node, relay, start, publish, tmp_path, path):
    key = Key(tmp_path, "ci")
    publish(FILES, key.sign)
    host = start(relay, "web", key.verify, path=path)
    wait_until("it has reported", lambda: "applied" in raftctl.run(node, "rollout", path.removesuffix("/limit")))
    scattered = dict.fromkeys(list(FILES)[::20], "3")
    for text, others, options, steps in (
        ("1", {}, ["--wait"], 1),
        ("2", {}, ["--waves=100%", "--soak=0s"], 3),
        ("3", scattered, ["--wait"], 3),
    ):
        with receiving(relay, steps * STEP_BYTES):
            publish(FILES | others | {"sub/limit": text}, key.sign, *options)
        assert (host.dir / "/app/sub/limit".removeprefix(path).lstrip("/")).read_text() == text


@needs_ssh_keygen
def test_scattered_changes_of_a_signed_tree_take_few_round_trips(node, relay, start, publish, tmp_path):
    key, scattered = Key(tmp_path, "ci"), dict.fromkeys(sorted(FILES)[::4], "1")
    publish(FILES, key.sign)
    host = start(relay, "web", key.verify)
    wait_states(node, {"web": "applied"})
    before = relay.call_count
    publish(FILES | scattered, key.sign)
    host.wait_for(FILES | scattered)
    assert 0 < relay.call_count - before < len(scattered)


def test_a_user_whose_permissions_change(node, relay, start, publish):
    admin = Admin(node, ROOT)
    publish(FILES, "--chmod=F640")  # each file has an attribute key
    admin("user", "add", "root", "--admin", stdin=b"secret")
    admin("user", "add", "web", "/app", "--read-only", stdin=b"secret")
    node.call("/etcdserverpb.Auth/AuthEnable")
    host = start(relay, "web", "--user=web:secret")
    host.wait_for(FILES)
    files = dict(list(FILES.items())[1:])
    with receiving(relay):
        admin("user", "grant", "web", "/other")
        publish(files, "--chmod=F640", ROOT)
        host.wait_for(files)
    admin("user", "revoke", "web", "/app")
    publish(FILES, "--chmod=F640", ROOT)
    host.wait_logged("permission")
    host.wait_for(files)
    admin("user", "grant", "web", "/app")
    host.wait_for(FILES)


def change_at_random(node, rng, home):
    def path(depth):
        return "/".join(rng.choices(["a", "a.b", "c"], k=rng.randint(1, depth)))

    key = f"/app/{path(3)}".encode()
    match rng.choice(["put", "put", "marker", "delete", "delete tree", "rename", "publish", "compact"]):
        case "put":
            put(node, key, rng.randbytes(3))
        case "marker":
            put(node, key + b"/", rng.choice([b"", b"value"]))
        case "delete":
            delete(node, key)
        case "delete tree":
            delete(node, f"/app/{path(2)}/".encode(), is_prefix=True)
        case "rename" if node.kind == "raftd":
            old, new = rng.sample([b"/app/a", b"/app/a.b", b"/app/c"], 2)
            put(node, old + b"/c", b"")
            node.call("/raftfs.Tree/Move", field(1, old) + field(2, new))
        case "publish":
            source = fill(home / "source", {f"{path(2)}/file": "same" for _ in range(4)})
            for entry in sorted(source.rglob("*")):
                entry.chmod(rng.choice([0o755, 0o705] if entry.is_dir() else [0o644, 0o604, 0o755]))
            raftctl.run(node, "publish", source, f"/app/{path(1)}", "--max-delete=100%")
        case "compact":
            compact(node)


@all_stores
def test_following_ends_as_a_full_listing(node, start, tmp_path):
    rng, copy, backup = random.Random(tiers.seed()), tmp_path / "copy", tmp_path / "backup"
    put(node, b"/app/always", b"")
    host = start(node, "web")
    faults = ["restart", "old data", "restore" if node.kind == "raftd" else "restart"] + [None] * 7
    rounds = faults * (tiers.size(3, 8, 100) if node.kind == "raftd" else 2)
    for number, fault in enumerate(rng.sample(rounds, len(rounds))):
        if number % 15 == 0:
            save_data(node, copy)
        if number % 15 == 0 and "restore" in faults:
            backup.unlink(missing_ok=True)
            raftctl.run(node, "snapshot", "save", backup)
        with paused(host) if fault or rng.randrange(2) else contextlib.nullcontext():
            if fault == "old data":
                put_data_back(node, copy)
            elif fault:
                node.kill9()
                restore(node, backup) if fault == "restore" else node.start()
            for _ in range(rng.randint(1, 6)):
                change_at_random(node, rng, tmp_path)
        once(node, tmp_path / f"listed{number}")
        wait_for_tree(host, describe(tmp_path / f"listed{number}"))


def wait_for_tree(host, expected):
    wait_until(lambda: f"{describe(host.dir)} is {expected}: {host.log()}", lambda: describe(host.dir) == expected)
