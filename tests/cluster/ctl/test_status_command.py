# SPDX-License-Identifier: Apache-2.0
"""raftctl status and the cluster report behind it, with real members. tests/unit/raftd/test_report.c covers each rule of the diagnosis."""

import contextlib
import json
import os
import socket
import subprocess
import time

import bulk
import certificates
import h2c
import kv
import members
import network
import programs
import pytest
import raftctl
import scraping
import servers
import tiers
import web
from gateway import Gateway
from waiting import wait_until

EXIT_STATUS = {"ok": 0, "warning": 1, "critical": 2, "unknown": 3}
FAST_BCRYPT = "--bcrypt-cost=4"
SHORT_TIMEOUTS = ("--dial-timeout=300ms", "--command-timeout=300ms")
PATIENT_DIAL = f"--dial-timeout={servers.PATIENCE_SECONDS}s"
UNAVAILABLE = 14


@pytest.fixture(autouse=True)
def _allow_dial_timeout_flag(monkeypatch):
    monkeypatch.delenv("ETCDCTL_DIAL_TIMEOUT", raising=False)


def run(store, *words):
    command = raftctl.command(store, "status", *words)
    done = subprocess.run(command, capture_output=True, text=True, timeout=2 * servers.PATIENCE_SECONDS, check=False)
    assert not done.stderr, done
    return done


def codes(report):
    return [problem["code"] for problem in report.get("problems", [])]


def wait_report(store, expected, *words):
    """Returns the first report that has exactly the expected problems."""
    seen = []

    def matching():
        done = run(store, "--json", *words)
        seen[:] = [json.loads(done.stdout)]
        assert done.returncode == EXIT_STATUS[seen[0]["health"]]
        return codes(seen[0]) == expected and seen[0]

    return wait_until(lambda: f"the problems are {expected}: {seen}", matching)


def column(report, field):
    return [member.get("summary", {}).get(field, member.get(field)) for member in report["members"]]


def post(node, body="{}", token=None):
    return web.http1(node, "POST", "/v3/cluster/report", body, {"Authorization": token} if token else {})


def test_a_cluster_is_reported_as_it_loses_its_members(cluster):
    report = wait_report(cluster, ["no_backups"])
    assert (report["health"], report["has_quorum"], report["failures_tolerated"]) == ("ok", True, 1)
    version = subprocess.check_output([cluster[0].program, "--version"], text=True).split()[1]
    assert column(report, "version") == [version] * 3 and column(report, "name") == ["n0", "n1", "n2"]
    assert sorted(column(report, "role")) == ["follower", "follower", "leader"]
    assert column(web.call(cluster[1], "cluster/report"), "id") == column(report, "id")

    cluster[2].stop()
    assert run(cluster).returncode != 0
    report = wait_report(cluster, ["member_down"])
    assert (report["failures_tolerated"], column(report, "state")) == (0, ["up", "up", "unreachable"])
    assert report["problems"][0]["members"] == [report["members"][2]["id"]]

    cluster[1].kill9()
    assert wait_report(cluster, ["no_quorum", "member_down"])["has_quorum"] is False
    assert run(cluster).stdout.startswith("CRITICAL: 1 of 3 voters up, no quorum\n\ncritical no_quorum: ")

    cluster[0].kill9()
    assert "Connection refused" in wait_report(cluster, ["unreachable"], *SHORT_TIMEOUTS)["problems"][0]["message"]


def test_a_report_has_the_readable_publications_that_are_due_first(raftd, tmp_path):
    """alice's keys sort first, and have the later deadlines."""
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree/file").write_text("1")
    with servers.Node(raftd, tmp_path, flags=[FAST_BCRYPT]) as node, node.channel() as channel:
        root, alice = web.enable_auth(node)
        channel.metadata = {"token": alice}
        for i in range(150):
            channel.call("/etcdserverpb.KV/Put", h2c.field(1, b"\0pending:/alice/%03d/\0%d" % (i, 3600 + i)))
        raftctl.run(node, "publish", tmp_path / "tree", "/zoo", "--confirm=30m", "--user=root:secret")
        own = [f"/alice/{i:03d}/" for i in range(100)]
        for token, expected in (root, [*own[:99], "/zoo/"]), (alice, own):
            assert [each["path"] for each in post(node, token=token).json["pending"]] == expected


def test_a_user_sees_only_its_own_publications_even_without_a_quorum(raftd, tmp_path):
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree/file").write_text("1")
    with servers.Cluster(raftd, 2, tmp_path, [FAST_BCRYPT]) as cluster:
        node = cluster[0]
        servers.wait_version_raised(cluster, servers.LEVEL)
        for path in "/alice/app", "/secret":
            raftctl.run(node, "publish", tmp_path / "tree", path, "--confirm=1h")
        root, alice = web.enable_auth(node)

        def paths(report):
            return [each["path"] for each in report["pending"]]

        assert paths(post(node, token=root).json) == ["/alice/app/", "/secret/"]
        shown = run(node, "--user=alice:secret", f"--dial-timeout={servers.PATIENCE_SECONDS}s").stdout
        assert "Unconfirmed   /alice/app/ (revision 2) rolls back in " in shown and "/secret" not in shown
        assert "user name is empty" in wait_report(node, ["no_report"])["problems"][0]["message"]

        cluster[1].kill9()
        assert paths(post(node, token=alice).json) == ["/alice/app/"]
        assert paths(post(node, '{"name": "alice", "password": "secret"}').json) == ["/alice/app/"]
        for body in '{"name": "alice", "password": "wrong"}', '{"name": "root"}', '{"name": "bob"}', '{"password": "secret"}', "{}":
            assert post(node, body).status == 400, body
        with pytest.raises(h2c.CallFailed):
            node.call("/raftfs.Cluster/Report", h2c.field(9, 1))
        assert "user=alice" in node.log_path.read_text() and "api.login_failed" in node.log_path.read_text()
        report = wait_report(node, ["no_quorum", "member_down"], "--user=alice:secret", "--dial-timeout=300ms")
        assert paths(report) == ["/alice/app/"]


def test_a_replica_reports_other_replicas_through_the_leader(raftd, tmp_path):
    with servers.Cluster(raftd, 1, tmp_path) as cluster, contextlib.ExitStack() as stack:
        servers.wait_version_raised(cluster, servers.LEVEL)
        replicas = [members.joiner(cluster, name) for name in ("r1", "r2")]
        for replica in replicas:
            stack.callback(replica.close)
            members.start_replica(cluster, replica)
            wait_until(f"{replica} is ready", lambda replica=replica: "server.ready" in replica.log_path.read_text())
        wait_until("r1 knows r2", lambda: "Replicas      2 of 2 up" in run(replicas[0]).stdout)
        assert column(wait_report(replicas[0], ["no_backups"]), "role") == ["leader", "replica", "replica"]
        replicas[1].kill9()
        for asked in cluster[0], replicas[0]:
            assert wait_report(asked, ["member_down", "no_backups"])["has_quorum"]


@pytest.mark.parametrize("token", ["another", pytest.param("raftfs-test", marks=pytest.mark.full)])
def test_a_replica_of_the_previous_cluster_is_reported_on_both_sides(raftd, tmp_path, token):
    """With the same token, the new member has the ID of the old one, so the replica expels it as one that has lost its data."""
    with servers.Cluster(raftd, 1, tmp_path) as cluster, contextlib.closing(members.joiner(cluster, "r")) as replica:
        servers.wait_version_raised(cluster, servers.LEVEL)
        members.start_replica(cluster, replica)
        replica.wait_ready()
        cluster[0].kill9()
        cluster[0].wipe()
        cluster[0].token = token
        cluster[0].start(wait=token == "another")
        if token == "another":
            assert replica.peer_url in wait_report(cluster, ["stray_peer", "no_backups"])["problems"][0]["message"]
        else:
            wait_until("the member exits", lambda: not cluster[0].is_running())
            assert "event=peer.expelled_by_peer" in cluster[0].log_tail()
        assert run(replica, f"--endpoints={replica.client_url},{cluster[0].client_url}").returncode != 0


def test_watch_follows_a_restart_and_ends_with_its_reader(node):
    command = raftctl.command(node, "status", "--watch", "--json", "--interval=100ms", *SHORT_TIMEOUTS)
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as watcher:
        try:
            for health, action in ("ok", node.stop), ("critical", node.start), ("ok", watcher.stdout.close):
                wait_until(f"the health is {health}", lambda health=health: json.loads(watcher.stdout.readline())["health"] == health)
                action()
            assert watcher.wait(servers.PATIENCE_SECONDS) == 1
        finally:
            watcher.kill()


def host_keys(directory, name, is_alive=True, **report):
    key = f"rollout:{directory}/{name}".encode()
    return [(key, json.dumps({"revision": 1, "seen": 1, **report}).encode())] + [(key + b"/alive", b"")] * is_alive


def host_problems(report):
    return [(problem["code"], problem["path"]) for problem in report.get("problems", []) if "path" in problem]


def exported_problems(node):
    return {labels["code"] for name, labels, value in scraping.scrape(node.client_port).samples if name == "raftd_problem" and value}


NOTICES = {"node": "no_backups", "etcd": "limited"}  # of a healthy server, by its fixture


@pytest.fixture
def etcd(tmp_path):
    """It has no report, so raftctl reads the keys of the hosts."""
    with servers.Node(programs.peer("etcd-3.7.1"), tmp_path) as node:
        yield node


@pytest.mark.parametrize("server", ["node", "etcd"])
def test_rejecting_and_unhealthy_hosts_are_named_and_keep_the_exit_status(request, server):
    node = request.getfixturevalue(server)
    odd = "/it's \x1b[2J\\/"
    hosts = [
        host_keys("/app/", "fine", health="ok"),
        host_keys("/app/", "edited", modified=1, error="modified on the host: conf"),
        host_keys("/app/", "only-checked", prepared=7, answer="rejected", answer_error="no"),
        host_keys("/app/", "retired", is_alive=False, health="failing", error="no"),
        host_keys("/app/", "strict", rejected=2, error="no"),
        *(host_keys("/app/web/", f"web{i}", health="failing") for i in range(5)),
        host_keys("/old/", "retired", is_alive=False, seen=1000),
        [(b"/old/file", b"")],
        host_keys(odd, "\x1b[31m\n", error="no", health="failing"),
        [(b"rollout:/junk//a", b"\xff{"), (b"rollout:/junk//a/alive", b"")],
    ]
    bulk.load(node, (pair for pairs in hosts for pair in pairs))
    critical, warnings = ["hosts_unhealthy", "hosts_unhealthy", "hosts_rejecting"], ["hosts_rejecting", "hosts_missing"]
    report = wait_report(node, [*critical, *warnings, NOTICES[server], "hosts_modified", "hosts_missing"])
    assert (report["health"], report["overall_health"]) == ("ok", "critical")
    assert [path for _, path in host_problems(report)] == ["/app/web", *[r"/it's \033[2J\134"] * 2, "/app", "/old", "/app", "/app"]
    assert run(node, PATIENT_DIAL, "--fail-on-hosts").returncode == EXIT_STATUS["critical"]
    done = run(node, PATIENT_DIAL)
    assert done.stdout.startswith("CRITICAL on hosts; cluster OK: 1 of 1 voters up")
    assert done.returncode == 0 and "\x1b" not in done.stdout
    assert "warning hosts_rejecting: /app is rejected on 1 of 4 running hosts: strict\n" in done.stdout
    assert "/app/web fails its health check on 5 of 5 running hosts: web0, web1, web2 and 2 more\n" in done.stdout
    assert "on 1 of 1 running host: \\033[31m\\012\n" in done.stdout
    words = [line.partition("raftctl rollout ")[2] for line in done.stdout.splitlines() if "raftctl rollout " in line]
    assert subprocess.check_output(["bash", "-c", "printf '%s/' " + words[2]], text=True) == odd and words[0] == "/app/web"

    bulk.load(node, (pair for i in range(3) for pair in host_keys(f"/more{i}/", "a", error="no")))
    wait_until("the list is cut", lambda: "and 5 more about hosts; --all lists them" in run(node, PATIENT_DIAL).stdout)
    assert run(node, "--all", PATIENT_DIAL).stdout.count(" hosts_") == 10


@pytest.mark.parametrize("server", ["node", "etcd"])
@pytest.mark.parametrize("last_report", [{"seen": 1}, {"seen": 1000, "error": "no"}, {"seen": 1000, "health": "failing"}], ids=str)
def test_missing_hosts_warn_only_on_request_and_not_after_a_deletion(request, server, last_report):
    node = request.getfixturevalue(server)

    def verdicts(*codes):
        wait_report(node, [NOTICES[server] if code == "no_backups" else code for code in codes])
        return [(done.stdout.split()[0], done.returncode) for done in (run(node, PATIENT_DIAL), run(node, PATIENT_DIAL, "--fail-on-hosts"))]

    quiet, warning = [("OK:", 0), ("OK:", 0)], [("OK:", 0), ("WARNING", 1)]
    files = [(b"/app/file", b""), (b"\0attr:/\0app/\1", b"")]
    bulk.load(node, [*files, *host_keys("/app/", "running"), *host_keys("/app/", "dead", is_alive=False, seen=1000)])
    assert verdicts("no_backups", "hosts_missing") == quiet
    bulk.load(node, host_keys("/app/", "dead", is_alive=False, **last_report))
    assert verdicts("hosts_outdated", "no_backups", "hosts_missing") == warning
    kv.delete(node, b"rollout:/app//running/alive")
    assert verdicts("hosts_missing", "hosts_outdated", "no_backups") == warning
    kv.delete(node, b"/app/file")
    assert verdicts("no_backups", "hosts_missing") == quiet


def test_an_outdated_host_leaves_the_first_line_of_the_previous_release_alone(node):
    bulk.load(node, [(b"/app/file", b""), *host_keys("/app/", "running"), *host_keys("/app/", "dead", is_alive=False)])
    wait_until("the warning is exported", lambda: "hosts_outdated" in exported_problems(node))
    screen = subprocess.check_output([programs.peer("raftctl-e79a464"), *raftctl.command(node, "status", PATIENT_DIAL)[1:]], text=True)
    assert screen.startswith("OK: ") and "warning hosts_outdated: /app was left outdated or failing on 1 of 2 hosts: dead" in screen


def states_of(report):
    return {each["path"]: {state["state"]: state["count"] for state in each["states"]} for each in report.get("directories", [])}


def wait_states(node, expected):
    wait_until(lambda: f"{states_of(post(node).json)} is {expected}", lambda: states_of(post(node).json) == expected)


def test_a_member_follows_a_real_host(node, tmp_path):
    (tmp_path / "tree/sub").mkdir(parents=True)
    (tmp_path / "tree/sub/file").write_text("1")
    (tmp_path / "tree/sub/file").chmod(0o755)
    raftctl.run(node, "publish", tmp_path / "tree", "/app")
    with subprocess.Popen(raftctl.command(node, "sync", "/app", tmp_path / "copy", f"--check=test ! -e {tmp_path}/broken")) as host:
        try:
            wait_states(node, {"/app": {"applied": 1}})
            assert "hosts_rejecting" not in exported_problems(node)
            (tmp_path / "broken").touch()
            kv.put(node, b"/app/new", b"")
            wait_until("the rejection is exported", lambda: "hosts_rejecting" in exported_problems(node))
            assert states_of(post(node).json) == {"/app": {"rejected": 1}}
        finally:
            host.kill()


def test_a_member_parses_only_the_reports_that_have_changed(node):
    def record_reads():
        return web.http1(node, "GET", "/debug/vars").json["record_reads"]

    bulk.load(node, (pair for i in range(1000) for pair in host_keys(f"/app{i % 2}/", f"web{i}")))
    wait_states(node, {"/app0": {"applied": 500}, "/app1": {"applied": 500}})
    before = record_reads()
    bulk.load(node, host_keys("/", "all"))
    wait_states(node, {"/": {"applied": 1}, "/app0": {"applied": 500}, "/app1": {"applied": 500}})
    assert record_reads() - before < 100
    kv.put(node, b"/app0/file", b"")
    kv.delete(node, b"rollout:/app1//web999/alive")
    wait_states(node, {"/": {"pending": 1}, "/app0": {"pending": 500}, "/app1": {"missing": 1, "applied": 499}})
    hosts = post(node).json["directories"][0]["hosts"]
    assert len(hosts) == 20 and hosts[0]["name"] == "web999"


def test_junk_hides_no_problem_and_the_report_stays_small(node):
    junk = [host_keys(f"/junk{i}/", f"h{j}", answer="rejected", answer_error="é" * 500) for i in range(600) for j in range(2)]
    junk += [host_keys("/zoo//empty/", "a"), host_keys("/long" * 300 + "/", "a"), [(b"rollout:/zoo//gone/alive", b"")]]
    bulk.load(node, (pair for pairs in [*junk, host_keys("/zoo/", "z", health="failing")] for pair in pairs))
    report = wait_report(node, ["hosts_unhealthy", "no_backups", "hosts_unknown"])
    assert (len(report["directories"]), report["omitted_directories"]) == (500, 101) and "hosts" not in report["directories"][-1]
    assert "/zoo" not in scraping.scrape(node.client_port).text


def test_junk_beyond_the_memory_limit_silences_no_alert(node):
    junk = [host_keys(f"/junk{i:01000}/", "a") for i in range(3000)]
    bulk.load(node, (pair for pairs in [*junk, host_keys("/zoo/", "z", health="failing")] for pair in pairs))
    wait_until("the failure is exported", lambda: {"hosts_unhealthy", "hosts_unknown"} <= exported_problems(node))
    assert post(node).json["directories"][0]["path"] == "/zoo"


def test_a_user_learns_nothing_of_other_hosts_even_without_a_quorum(raftd, tmp_path):
    with servers.Cluster(raftd, 2, tmp_path, [FAST_BCRYPT]) as cluster:
        node = cluster[0]
        servers.wait_version_raised(cluster, servers.LEVEL)
        bulk.load(node, [*host_keys("/shown/", "a"), (b"/shown/file", b""), *host_keys("/secret/", "a", error="no")])
        web.call(node, "auth/role/add", name="watcher")
        web.call(node, "auth/role/grant", name="watcher", perm={"key": web.b64("rollout:/shown/"), "range_end": web.b64("rollout:/shown0")})
        root, _ = web.enable_auth(node)
        web.call(node, "auth/user/grant", root, user="alice", role="watcher")
        assert wait_report(node, ["hosts_rejecting", "no_backups"], "--user=root:secret")["directories"][1]["key_count"] == "1"
        report = wait_report(node, ["no_backups"], "--user=alice:secret")
        assert report["overall_health"] == "ok" and not {"revision", "key_count"} & report["directories"][0].keys()
        cluster[1].kill9()
        report = wait_report(node, ["no_quorum", "member_down", "hosts_unknown"], "--user=alice:secret", "--dial-timeout=300ms")
        assert list(states_of(report)) == ["/shown"] and "secret" not in json.dumps(report)
        wait_until("the loss is exported", lambda: "no_quorum" in exported_problems(node))


def test_a_scrape_works_beside_a_hanging_member_and_may_be_abandoned(cluster):
    asked, hanging = cluster.leader(), cluster.followers()[0]
    hanging.pause()
    with socket.create_connection(("127.0.0.1", asked.client_port)) as impatient:
        impatient.sendall(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
    wait_until("the member is missed", lambda: "member_down" in exported_problems(asked))
    hanging.resume()


@pytest.mark.full
def test_watch_reads_the_reports_again_only_after_a_change(etcd, clock):
    node = etcd
    count = tiers.size(1000, 10_000)
    bulk.load(node, (pair for i in range(count) for pair in host_keys("/app/", f"web{i}", health="ok")))
    with Gateway(node.client_port) as gateway:
        command = raftctl.command(gateway.url, "status", "--watch", "--json", "--interval=100ms", PATIENT_DIAL)
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=clock.add_to(dict(os.environ))) as watcher:

            def calls(method):
                return sum(path.endswith(method) for path in list(gateway.calls))

            def next_problems():
                return host_problems(json.loads(watcher.stdout.readline()))

            try:
                with clock.slowed(10):  # a slow response would cause a liveness probe, which is a Range call too
                    assert next_problems() == []
                    pages = calls("KV/Range") - calls("MemberList")  # each check for changes is one call of both methods
                    clock.advance(count / 1000)
                    kv.put(node, b"/other", b"")
                    wait_until("three more checks", lambda: next_problems() == [] and calls("MemberList") > 3)
                    assert calls("KV/Range") - calls("MemberList") <= pages + 1
                kv.put(node, *host_keys("/app/", "web7", health="failing")[0])
                wait_until("the failure is shown", lambda: next_problems() == [("hosts_unhealthy", "/app")])
                kv.delete(node, b"rollout:/app//web7/alive")
                clock.advance(count / 1000)
                wait_until("the host is only missing", lambda: next_problems() == [("hosts_missing", "/app")])
            finally:
                watcher.kill()


def test_invalid_options_are_usage_errors():
    assert "--endpoints" in raftctl.refusal("ftp://a", "status", status=2)
    assert "--interval" in raftctl.refusal("a:1", "status", "--interval=0", status=2)


@pytest.mark.full
def test_a_hanging_member_and_a_learner_are_reported(cluster):
    wait_report(cluster, ["no_backups"])
    hanging = cluster.followers()[0]
    asked = cluster.leader()
    hanging.pause()
    assert "unresponsive" in column(wait_report(asked, ["member_down"]), "state")
    hanging.resume()

    unstarted = members.insist(members.add, asked, f"http://127.0.0.1:{servers.free_port()}", True)
    assert wait_report(asked, ["member_unstarted", "no_backups"])["failures_tolerated"] == 1
    members.insist(members.remove, asked, unstarted)
    learner = members.joiner(cluster, "learner")
    try:
        members.let_in(asked, learner, learner=True)
        assert wait_report(learner, ["learner_not_promoted", "no_backups"])["voters"] == 3
    finally:
        learner.close()


@pytest.mark.full
def test_a_promoted_member_is_listed_with_its_client_url(raftd, tmp_path):
    """A joiner that does not know the leader connects to it late, and often loses its first publication."""
    with servers.Cluster(raftd, 3, tmp_path, ["--strict-reconfig-check=false"], ca=certificates.Authority(tmp_path / "ca")) as cluster:
        for number in range(10):
            members.insist(members.remove, cluster[1], members.id_of(cluster[0]))
            cluster.nodes.pop(0).close()
            cluster.nodes.append(members.joiner(cluster, f"j{number}"))
            joined = members.let_in(cluster[0], cluster[2], learner=True)
            members.insist(members.promote, cluster[0], joined, pause=lambda: None)
            assert members.members(cluster[0], False)[joined].client_urls == [cluster[2].client_url]
            cluster.wait_ready()


@pytest.mark.full
def test_a_member_that_is_cut_off_does_not_speak_for_the_cluster(split_cluster):
    wait_report(split_cluster, ["no_backups"])
    split_cluster[0].host.cut()
    wait_report(split_cluster[0], ["no_quorum", "member_down"])
    assert wait_report(split_cluster, ["member_down"])["members"][0]["state"] != "up"


@pytest.mark.full
def test_the_leader_is_not_spare_while_its_followers_cannot_reach_each_other(split_cluster):
    def is_leader_spare():
        report = json.loads(run(split_cluster.leader(), "--json").stdout)
        return [m.get("is_spare", False) for m in report.get("members", []) if m["role"] == "leader"]

    def is_needed_after_a_cut():
        first, second = split_cluster.followers()  # they change if an election intervenes
        for node in split_cluster:
            node.host.reject([second.host] if node is first else [first.host] if node is second else [])
        return is_leader_spare() == [False]

    if reason := network.why_not_one_way():
        pytest.skip(reason)
    wait_until("the leader is spare", lambda: is_leader_spare() == [True])
    try:
        wait_until("the leader is needed", is_needed_after_a_cut)
    finally:
        for node in split_cluster:
            node.host.reject([])


@pytest.mark.full
def test_the_backups_and_certificates_of_other_members_are_reported(raftd, tmp_path):
    ca = certificates.Authority(tmp_path / "ca")
    client = ca.issue("client")
    options = (f"--cacert={ca.cert}", f"--cert={client.cert}", f"--key={client.key}")
    cluster = servers.Cluster(raftd, 2, tmp_path, ca=ca)
    ca.issue("n1", end=time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 86400)))
    (tmp_path / "backups").mkdir()
    cluster[1].flags += [f"--backup-dir={tmp_path}/backups", "--backup-interval=30s"]
    with cluster:
        report = wait_report(cluster[0], ["certificate_expiring"], *options)
        assert report["members"][1]["id"] in report["problems"][0]["members"]
        wait_until("there is a backup", lambda: " ago\nCertificates  the first expires in 23h" in run(cluster[0], *options).stdout)


@pytest.mark.full
def test_the_certificate_of_raftctl_is_reported(raftd, tmp_path):
    ca = certificates.Authority(tmp_path / "ca")
    client = ca.issue("client", end=time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 86400)))
    options = (f"--cacert={ca.cert}", f"--cert={client.cert}", f"--key={client.key}")
    with servers.Node(raftd, tmp_path, ca=ca) as node:
        assert wait_report(node, ["client_certificate", "no_backups"], *options)["health"] == "warning"
        ca.issue("client")
        assert wait_report(node, ["no_backups"], *options)["health"] == "ok"


@pytest.mark.full
@pytest.mark.parametrize("name", ["raftd", "etcd-3.7.1"])
def test_an_exceeded_quota_is_critical(raftd, tmp_path, name):
    program = raftd if name == "raftd" else programs.peer(name)
    with servers.Node(program, tmp_path, flags=["--quota-backend-bytes=2000000"]) as node:
        with node.channel() as channel, pytest.raises(h2c.CallFailed):
            for i in range(1000):
                kv.put(channel, b"%d" % i, bytes(range(256)) * 400)
        wait_until("the alarm is reported", lambda: "critical alarm_nospace: " in run(node).stdout)
        wait_until("the alarm is listed", lambda: "Alarms        NOSPACE\n" in run(node).stdout)


@pytest.mark.full
@pytest.mark.parametrize(("name", "version"), [("etcd-3.5.21", "API 3.5.21"), ("etcd-3.7.1", "API 3.7.1")])
def test_etcd_gets_a_limited_report(tmp_path, name, version):
    with servers.Cluster(programs.peer(name), 3, tmp_path) as cluster:
        report = wait_report(cluster[0], ["limited"])
        assert (report["health"], report["failures_tolerated"], column(report, "version")) == ("ok", 1, [version] * 3)
        cluster[2].stop()
        wait_report(cluster[0], ["member_down", "limited"])
        cluster[1].kill9()
        wait_report(cluster[0], ["no_quorum", "member_down", "limited"])


@pytest.mark.full
def test_etcd_with_users_is_reported(tmp_path):
    with servers.Cluster(programs.peer("etcd-3.7.1"), 2, tmp_path, [FAST_BCRYPT]) as cluster:
        etcdctl = [programs.peer("etcdctl-3.7.1"), f"--endpoints={cluster[0].client_url}"]
        for words in "user add root:secret", "user grant-role root root", "auth enable":
            subprocess.run([*etcdctl, *words.split()], check=True, capture_output=True)
        assert wait_report(cluster[0], ["limited"], "--user=root:secret")["voters_up"] == 2
        assert wait_report(cluster[0], ["no_report"], "--user=root:wrong")["health"] == "unknown"
        cluster[1].kill9()
        wait_until("the quorum is lost", lambda: not cluster[0].is_ready())
        wait_report(cluster[0], ["no_quorum"], "--user=root:secret", *SHORT_TIMEOUTS)


@pytest.mark.full
def test_hosts_that_cannot_be_read_from_etcd_are_unknown(etcd):
    with Gateway(etcd.client_port) as gateway, gateway.refusing("KV/Range", UNAVAILABLE, "not now"):
        assert wait_report(gateway.url, ["limited", "hosts_unknown"])["health"] == "ok"
