# SPDX-License-Identifier: Apache-2.0
"""Every row of the table of reserved keys (proto/reserved.c), by every route and for every kind of client. A new row needs no new test."""

import itertools
import json
import pathlib
import urllib.parse

import h2c
import kv
import programs
import pytest
import servers
import web
from families import APP, FAMILIES, FLAGS, LEASE, OTHER, RESERVED, USERS, Store, claim, failure_of, put_op, put_request
from h2c import field
from waiting import wait_until

CLIENTS = ["anonymous", *USERS]
COMMIT, MOVE = "/raftfs.Tree/Commit", "/raftfs.Tree/Move"
QUICK_KEYS = 2000
each_family = pytest.mark.parametrize("family", FAMILIES, ids=str)


@pytest.fixture
def store(raftd, tmp_path, clock):
    with servers.Node(raftd, tmp_path, flags=FLAGS, clock=clock) as node, Store(node) as store:
        yield store


# ---- what the table promises ----


def writers(family):
    return {"own key": {"reader", "owner"}, "claim": set(), "admin": set()}.get(family.access, {"owner"})


def readers(family):
    return {"claim": set(USERS), "admin": set()}.get(family.access, {"reader", "owner"})


def allowed(family, operation, route):
    """Returns the clients that may do this with a key for /app/. A key that exists was written by the owner."""
    who = readers(family) if operation == "get" else writers(family)
    if operation == "put" and family.access == "claim" and route in ("txn", "nested", "gateway", "move"):
        who = {"reader", "other", "owner"}
    if route in ("move", "head", "chunk", "rollback"):  # these need a directory that the client may write
        who &= {"other", "owner"}
    if operation == "put" and family.lease == "required" and route in ("head", "chunk"):  # a commit attaches no leases
        return set()
    return set() if route in ("chunk", "rollback") and not family.is_in_tree else who


# ---- the routes ----


def own_directory(name):
    return OTHER if name == "other" else APP


def txn_of(operation, key, lease):
    return claim(key, b"", lease) if operation == "put" else field(2, field(1 if operation == "get" else 3, field(1, key)))


def by_grpc(store, name, operation, key, lease):
    path, request = {"put": (kv.PUT, put_request(key, b"", lease)), "get": (kv.RANGE, None), "delete": (kv.DELETE, None)}[operation]
    store[name].call(path, request or field(1, key))


def by_txn(store, name, operation, key, lease):
    store[name].call(kv.TXN, txn_of(operation, key, lease))


def by_nested_txn(store, name, operation, key, lease):
    store[name].call(kv.TXN, field(2, field(4, field(2, field(4, txn_of(operation, key, lease))))))


def by_move(store, name, operation, key, lease):
    directory = own_directory(name)
    store[name].call(MOVE, field(1, directory + b"from") + field(2, directory + b"to") + field(4, txn_of(operation, key, lease)))


def http_headers(store, name):
    return {} if name == "anonymous" else {"Authorization": store[name].metadata["token"]}


def by_gateway(store, name, operation, key, lease):
    request = {"key": web.b64(key)} | ({"lease": lease} if operation == "put" else {})
    txn = {"success": [{{"put": "request_put", "get": "request_range", "delete": "request_delete_range"}[operation]: request}]}
    txn["compare"] = [{"target": "CREATE", "key": web.b64(key)}] if operation == "put" else []
    response = web.http1(store.node, "POST", "/v3/kv/txn", json.dumps(txn), http_headers(store, name))
    if response.status != 200:
        raise h2c.CallFailed(response.json["message"])


def step_of(operation, key):
    if operation == "get":
        return field(1, field(1, key) + field(4, 1 << 40))
    return field(2, field(1, key) + field(3, int(operation == "delete")))


def commit(store, name, head, step):
    lease, directory = store.grant(), own_directory(name)
    store["root"].call(kv.PUT, put_request(b"\0stage:%s\0%016x%08x" % (directory, lease, 0), field(1, step), lease))
    store[name].call(COMMIT, field(1, directory) + field(2, field(1, lease) + field(3, 1)) + field(3, head))


def by_commit_head(store, name, operation, key, _):
    commit(store, name, step_of(operation, key), b"")


def by_chunk(store, name, operation, key, _):
    commit(store, name, b"", step_of(operation, key))


def by_rollback(store, name, operation, key, lease):
    pending = b"\0pending:" + own_directory(name) + b"\x001"
    kv.put(store[name], pending, txn_of(operation, key, lease))
    store.node.clock.set_wall_ahead(10 * store.grant())  # further ahead each time
    store.node.clock.advance(1)
    wait_until("the rollback has run", lambda: not store.has(pending))


ROUTES = {
    "grpc": by_grpc,
    "txn": by_txn,
    "nested": by_nested_txn,
    "move": by_move,
    "gateway": by_gateway,
    "head": by_commit_head,
    "chunk": by_chunk,
    "rollback": by_rollback,
}


def try_all(store, family, routes):
    """Returns {(operation, route): {client: its error or None}}."""
    results = {}
    for operation, route, name in itertools.product(("put", "get", "delete"), routes, CLIENTS):
        lease = store.lease_for(family)
        key = family.key(APP, lease) if operation == "put" else store.add(family.author, family)
        failure = failure_of(lambda: ROUTES[route](store, name, operation, key, lease))  # noqa: B023
        results.setdefault((operation, route), {})[name] = failure
        assert store.has(key) == {"put": not failure, "get": True, "delete": bool(failure)}[operation], (operation, route, name, failure)
        kv.delete(store["root"], key)
    return results


@each_family
def test_each_client_gets_exactly_the_access_of_the_table(store, family):
    for (operation, route), failures in try_all(store, family, ROUTES).items():
        assert {name for name in CLIENTS if not failures[name]} == allowed(family, operation, route), (operation, route, failures)


@pytest.mark.full
@each_family
def test_the_log_of_cluster_version_5_is_replayed_as_its_release_applied_it(raftd, tmp_path, family):
    with servers.Node(programs.peer("raftd-d41f0b5"), tmp_path, flags=FLAGS) as node, Store(node) as store:
        if not failure_of(lambda: kv.delete(store["root"], store.add(family.author, family))):  # a newer family has no rule there
            try_all(store, family, [route for route in ROUTES if route != "rollback"])
        revision = kv.revision(store["root"])
        before = kv.scan(store["root"], family.prefix)
        node.kill9()
        node.program = raftd
        store.restart()
        assert (kv.revision(store["root"]), kv.scan(store["root"], family.prefix)) == (revision, before)


@each_family
def test_the_route_for_plain_keys_reaches_no_family(store, family):
    key = store.add(family.author, family, value=b"" if family.holds_rollback else b"hidden")
    before = kv.scan(store["root"], family.prefix)
    for name in [*CLIENTS, "root"]:
        for target in ("/kv", "/kv/", "/kv/../"):
            for method in ("GET", "DELETE", "PUT"):
                body = b"new" if method == "PUT" else None
                response = web.http1(store.node, method, target + urllib.parse.quote(key), body, http_headers(store, name))
                assert b"hidden" not in response.body
    assert kv.scan(store["root"], family.prefix) == before


@pytest.mark.parametrize("family", [family for family in FAMILIES if family.lease != "forbidden"], ids=str)
def test_a_lease_ends_the_key_and_only_a_writer_may_end_it_early(store, family, clock):
    def attach(seconds):
        lease = store.grant("owner", seconds)
        store["owner"].call(kv.TXN, claim(family.key(APP, lease), b"", lease))
        return lease, family.key(APP, lease)

    for name in CLIENTS:
        lease, key = attach(100_000)
        failure = failure_of(lambda: store[name].call(LEASE + "LeaseRevoke", field(1, lease)))  # noqa: B023
        assert (not failure) == (name in ({"owner"} if family.is_owned else writers(family))), name
        assert store.has(key) == bool(failure)
        kv.delete(store["root"], key)
    _, key = attach(1000)
    assert store.has(key)
    clock.advance(1001)
    wait_until("the lease has expired", lambda: not store.has(key))


@pytest.mark.parametrize("family", [family for family in FAMILIES if family.access == "admin"], ids=str)
def test_a_permission_on_all_keys_does_not_replace_the_root_role(store, family):
    permission = field(1, 2) + field(2, b"\0") + field(3, b"\0")
    store["root"].call("/etcdserverpb.Auth/RoleGrantPermission", field(1, "owner") + field(2, permission))
    everything = field(1, b"\0") + field(2, b"\0")
    store["owner"].call(kv.DELETE, everything)
    for (operation, route), failures in try_all(store, family, ROUTES).items():
        assert failures["owner"] or operation == "get", (operation, route)
    key = store.add("root", family)
    assert "permission denied" in failure_of(lambda: store["owner"].call(kv.DELETE, everything)) and store.has(key)


# ---- shapes ----


@each_family
def test_a_write_that_fits_no_row_is_refused_even_for_root(store, family):
    lease = store.lease_for(family)
    key = family.key(APP, lease)
    writes = [(family.prefix, b"", lease), (family.prefix + b"x" * 300, b"", lease)]
    if family.access in ("file", "directory"):
        writes += [(family.key(other.prefix + b"app/", lease), b"", lease) for other in FAMILIES]
    if family.lease != "optional":
        writes.append((key, b"", 0 if lease else store.grant()))
    if family.holds_rollback:
        writes += [(key, value, lease) for value in (b"\xff", put_op(OTHER + b"x"), put_op(APP + b"x", b"", store.grant()))]
    for write in writes:
        assert RESERVED in failure_of(lambda: store["root"].call(kv.PUT, put_request(*write))), write  # noqa: B023
    if family.value_bytes_max:
        too_large = put_request(key, b"x" * (family.value_bytes_max + 1), lease)
        assert family.over_limit in failure_of(lambda: store["root"].call(kv.PUT, too_large))
    assert not kv.scan(store["root"], family.prefix)


@pytest.mark.parametrize("family", [family for family in FAMILIES if not family.is_in_tree], ids=str)
def test_a_key_cannot_grow_by_a_patch_or_a_move(store, family):
    key = store.add(family.author, family)
    root, name = store["root"], family.prefix + b"app"
    assert RESERVED in failure_of(lambda: kv.patch(root, key, 0, 0, 0, b"more"))
    assert RESERVED in failure_of(lambda: root.call(kv.PUT, put_request(key) + field(6, 1)))  # ignore_lease
    for names in (field(1, b"/app") + field(2, name), field(1, name) + field(2, b"/app") + field(3, 1)):
        assert (RESERVED if name[0] else "invalid argument") in failure_of(lambda: root.call(MOVE, names))  # noqa: B023
    assert kv.get(root, key) == b""


def test_keys_beside_the_families_are_ordinary(store):
    keys = {b"\0", b"\0x", b"rollout:", b"rollout:flag", b"rollout:app/flag"}
    for family in FAMILIES:
        keys |= {family.prefix[:-1], kv.prefix_end(family.prefix), b"/" + family.key()}
    for key in keys:
        kv.put(store["root"], key, b"plain")
        assert kv.get(store["root"], key) == b"plain"


# ---- limits ----


def capacity(family):
    """Returns how many keys with values of the largest size one user may have."""
    return min(family.user_keys_max, family.user_bytes_max // (len(family.key(APP + b"000000/")) + family.value_bytes_max))


COUNTED = [
    pytest.param(family, id=str(family), marks=[pytest.mark.full] * (capacity(family) > QUICK_KEYS))
    for family in FAMILIES
    if family.user_keys_max
]


@pytest.mark.parametrize("family", COUNTED)
def test_a_user_at_its_limit_does_not_limit_another(store, family):
    value, count = b"x" * family.value_bytes_max, capacity(family)
    batch = min(200, 1_000_000 // (len(value) + 1))

    def fill(first, end):
        lease = store.lease_for(family)
        keys = [family.key(APP + b"%06d/" % i, lease) for i in range(first, end)]
        store["owner"].call(kv.TXN, b"".join(claim(key, value, lease) for key in keys))
        return keys

    for first in range(0, count - 1, batch):
        keys = fill(first, min(first + batch, count - 1))
    assert family.over_limit in failure_of(lambda: fill(count - 1, count + 1))  # the writes of one request add up
    fill(count - 1, count)
    for _ in range(2):
        assert family.over_limit in failure_of(lambda: fill(count, count + 1))
        kv.delete(store["root"], store.add("other", family, OTHER, value))
        kv.delete(store["root"], store.add("root", family, APP, value))
        store.restart()
    if family.lease != "required":
        kv.put(store["owner"], keys[0], value)  # replacing a key adds nothing
    kv.delete(store["root"], keys[0])
    fill(count, count + 1)


@each_family
def test_the_error_and_the_manual_name_the_limits(family):
    page = pathlib.Path(__file__).resolve().parents[3] / "doc" / "formats" / "reserved-keys.md"
    (row,) = [line for line in page.read_text().splitlines() if line.startswith(f"| {family.name} |")]
    size = family.value_bytes_max
    limits = [f"{size >> 10} KiB" if size >= 1024 else f"{size} bytes"] if size else []
    limits += [f"{family.user_keys_max} keys", f"{family.user_bytes_max >> 20} MiB"] if family.user_keys_max else []
    for limit in limits:
        assert limit in family.over_limit and limit in row.replace(",", "")
