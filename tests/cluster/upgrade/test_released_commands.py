# SPDX-License-Identifier: Apache-2.0
"""Command lines, units, fstabs and scripts that were written for the last release (tests/released) work with today's programs."""

import contextlib
import os
import pathlib
import re
import subprocess
import tempfile

import certificates
import h2c
import kv
import mounts
import pytest
import releases
import servers
from h2c import field

ROOT = releases.DIRECTORY.parent.parent
RELEASE = releases.DIRECTORY / releases.PREVIOUS
BUILD = pathlib.Path(os.environ.get("top_builddir", "."))
# Values for the options whose default in --help is not a valid argument.
FLAG_VALUES = {
    "experimental-corrupt-check-time": "0s",
    "experimental-initial-corrupt-check": "false",
    "feature-gates": "InitialCorruptCheck=false",
}
# raftd refuses some options of etcd unless they have these values, or an empty one.
HARMLESS_VALUES = {"cors": "*", "host-whitelist": "*", "discovery-insecure-transport": "true", "proxy": "off"}
PATIENCE = str(servers.PATIENCE_SECONDS)
MOUNT_VALUES = {"prefix": "/", "timeout": PATIENCE, "max_staleness": PATIENCE, "wait": PATIENCE, "uid": "12", "gid": "34", "umask": "077"}
# Mount options that need a machine that has joined a cluster, a running mount, or SELinux. Their own tests use them.
MOUNT_LISTED_ONLY = {"follow_members", "remount", "context=", "fscontext=", "defcontext=", "rootcontext="}
AUTH = "/etcdserverpb.Auth/"
PASSWORD = "root-password"
INFO_OPTIONS = ["version", "help"]
# Generic mount(8) options that the released raftfs(8) documents.
GENERIC_MOUNT_OPTIONS = ["noexec", "nodev", "nosuid", "noatime", "nofail", "_netdev"]
# Commands that need a machine, a terminal or further members. Their own tests run them.
PARSED_ONLY = {"init", "invite", "join", "renew", "certificate", "ui", "user passwd", "locks break"}
PARSED_ONLY |= {"member remove", "member replace", "member transfer", "embedded status", "embedded stop"}
PARSED_ONLY |= {"invitations", "signer", "endpoints", "member move", "member rejoin", "run", "service", "user prune", "verify"}
PARSED_ONLY |= {"user grant", "snapshot salvage"}
# Rejected without --wait, --watch, --waves or --health.
DEPENDENT_OPTIONS = {"wait-timeout", "interval", "soak", "canary", "max-failed", "hold", "health-interval"}
# Values for the options of raftctl that have no default and reject an empty value. They change what a command does, so they are only parsed.
PARSED_VALUES = {"lifetime": "24h", "days": "1", "exclude-from": "/dev/null", "git": "HEAD", "max-delete": "20%", "waves": "1,100%"}
PARSED_VALUES |= {"uses": "2", "sign": "/dev/null", "allowed-signers": "/dev/null", "to": "2", "chmod": "go-w", "state-dir": "/state"}
PARSED_VALUES |= {"install": "name", "uninstall": "name", "index": "1", "term": "1"}
CONNECTIONS = [("flags", "password"), ("flags", "token"), ("environment", "password")]


def run(*words, **more):
    done = subprocess.run(words, capture_output=True, text=True, timeout=servers.PATIENCE_SECONDS, check=False, **more)
    assert done.returncode == 0, done
    return done.stdout


def released_flags():
    """Returns {option name: default value}."""
    return releases.options_in((RELEASE / "raftd.help").read_text()) | FLAG_VALUES


@pytest.mark.parametrize("way", ["flags", "environment"])
def test_raftd_accepts_every_option(raftd, tmp_path, way):
    flags = released_flags()
    assert len(flags) > 20
    node = servers.Node(raftd, tmp_path)
    own = {word.removeprefix("--"): value for word, value in zip(node.command()[1::2], node.command()[2::2], strict=True)}
    assert own.keys() <= flags.keys()
    said = {name: value for name, value in (flags | own).items() if name not in INFO_OPTIONS}
    if way == "flags":
        node.command = lambda: [raftd, *(f"--{name}={value}" for name, value in said.items())]
    else:
        node.command = lambda: [raftd]
        node.environment = {"ETCD_" + name.upper().replace("-", "_"): value for name, value in said.items()}
    with node, node.channel() as channel:
        kv.put(channel, b"k", b"v")
        log = node.log_path.read_text()
    assert node.files("member/identity") and not re.search(r" warning (server|config): .*(--|ETCD_)", log), log


def test_raftd_still_accepts_the_options_of_etcd(raftd, tmp_path):
    """The last two sections of --help."""
    _, refused, ignored = (RELEASE / "raftd.help").read_text().split("\nUnsupported options")
    refused, ignored = (re.findall(r"--(\S+)", " ".join(re.findall(r"^    --.*", text, re.M))) for text in (refused, ignored))
    assert len(refused) > 10 and len(ignored) > 50
    valid = {  # for the options that now take effect
        "log-outputs": "stderr",
        "listen-client-http-urls": f"http://127.0.0.1:{servers.free_port()}",
        "listen-metrics-urls": f"http://127.0.0.1:{servers.free_port()}",
        "wal-dir": tmp_path / "wal",
        "warning-apply-duration": "1s",
        "warning-unary-request-duration": "1s",
    }
    flags = [f"--{name}={HARMLESS_VALUES.get(name, '')}" for name in refused] + [f"--{name}={valid.get(name, 1)}" for name in ignored]
    with servers.Node(raftd, tmp_path, flags=flags) as node:
        kv.put(node, b"k", b"v")


def test_help_and_version_options_work(raftd):
    raftfs = mounts.find_raftfs()
    assert set(INFO_OPTIONS) <= released_flags().keys()
    for question in INFO_OPTIONS:
        assert run(raftd, f"--{question}")
    for question in ("-h", "--help", "-V", "--version") if raftfs else ():
        assert run(raftfs, question)


@contextlib.contextmanager
def secured(raftd, directory):
    """Yields a member that requires TLS and a password, and the client's TLS files by option name. The member's own calls are root's."""
    ca = certificates.Authority(directory / "ca")
    pair = ca.issue("no user")
    with servers.Node(raftd, directory, flags=["--bcrypt-cost=4", "--auth-token-ttl=3600"], ca=ca) as node:
        servers.wait_version_raised([node])
        node.call(AUTH + "UserAdd", field(1, "root") + field(2, PASSWORD))
        node.call(AUTH + "UserGrantRole", field(1, "root") + field(2, "root"))
        node.call(AUTH + "AuthEnable")
        response = node.call(AUTH + "Authenticate", field(1, "root") + field(2, PASSWORD))
        node.metadata = {"token": h2c.parse(response)[2][0].decode()}
        yield node, {"cacert": ca.cert, "cert": pair.cert, "key": pair.key}


def test_raftfs_accepts_every_option(raftd, tmp_path):
    raftfs = releases.todays_raftfs()
    names = re.findall(r"^  -o (\w+=?)", (RELEASE / "raftfs.help").read_text(), re.M)
    assert len(names) > 8
    for name in MOUNT_LISTED_ONLY.intersection(names):
        names.remove(name)
        assert f"  -o {name}" in run(raftfs, "--help")
    if os.geteuid():
        names.remove("allow_other")  # fusermount3 allows it for other users only if /etc/fuse.conf does
    values = MOUNT_VALUES | {"user": "root", "credentials": tmp_path / "password", "keep": tmp_path / "cache"}
    values |= {"uid": os.getuid(), "gid": os.getgid()} if os.geteuid() else {}  # the kernel checks the modes
    values["credentials"].write_text(PASSWORD)
    values["credentials"].chmod(0o600)
    values["keep"].mkdir(mode=0o700)
    with secured(raftd, tmp_path) as (node, tls):
        kv.put(node, b"/file", b"value")
        for commit, left_out in (("auto", "ro"), ("write", "inotify"), ("close", "ro")):  # ro and inotify exclude each other
            values |= tls | {"commit": commit}
            options = [f"{name}{values[name[:-1]]}" if name.endswith("=") else name for name in names if name != left_out]
            with mounts.Mount(raftfs, node.client_url, options + GENERIC_MOUNT_OPTIONS) as mount:
                file = pathlib.Path(mount.at("file"))
                assert file.read_bytes() == b"value"
                info = file.stat()
                assert (info.st_uid, info.st_gid, info.st_mode & 0o777) == (int(values["uid"]), int(values["gid"]), 0o600)
                assert ".revisions" in os.listdir(mount.path)
                assert bool(os.statvfs(file).f_flag & os.ST_RDONLY) == ("ro" in options)
                if "ro" not in options:
                    pathlib.Path(mount.at(commit)).write_bytes(b"written")
                    assert kv.get(node, f"/{commit}") == b"written"


class Raftctl:
    """Runs the commands of the release's raftctl.help. Each gets all of its options: those of the test, and the old defaults of the rest."""

    def __init__(self, program, connection, way="flags"):
        self.program = program
        self.connection = connection
        self.way = way
        pages, _, shared = (RELEASE / "raftctl.help").read_text().partition("$ raftctl help connection\n")
        pages = re.sub(r"^For .* see raftctl help connection\.$", lambda _: shared, pages, flags=re.M)
        sections = re.split(r"^\$ raftctl (.*?) ?--help\n", pages, flags=re.M)
        texts = dict(zip(sections[1::2], sections[2::2], strict=True))
        self.options = {command: releases.options_in(text) for command, text in texts.items() if command}
        for options in self.options.values():
            options.pop("help", None)
        assert "endpoints" in self.options["publish"]
        self.unused = set(self.options)

    def __call__(self, command, *words, **own):
        self.unused.discard(command)
        options = {name: value for name, value in self.options[command].items() if name not in DEPENDENT_OPTIONS | PARSED_VALUES.keys()}
        options |= {name.replace("_", "-"): value for name, value in own.items()}
        connection = {name: value for name, value in self.connection.items() if name in options}
        environment = {name: value for name, value in os.environ.items() if not name.startswith("ETCDCTL_")}
        if self.way == "environment":
            environment |= {"ETCDCTL_" + name.upper().replace("-", "_"): str(value) for name, value in connection.items()}
            options = {name: value for name, value in options.items() if name not in connection}
        else:
            options |= connection
        flags = [f"--{name}={value}" for name, value in options.items() if f"--{name}" not in words]
        return run(self.program, *command.split(), *map(str, words), *flags, env=environment)


def connection_to(node, tls, login):
    options = {"endpoints": node.client_url, "dial-timeout": f"{PATIENCE}s", "command-timeout": f"{PATIENCE}s", **tls}
    if login == "password":
        return options | {"user": "root", "password": PASSWORD}
    unverified = {"cacert": "", "insecure-skip-tls-verify": "true", "insecure-transport": "false"}
    return options | unverified | {"auth-jwt-token": node.metadata["token"]}


def use_online_commands(ctl, node, directory):
    """Publishes, confirms, reverts, and saves DIRECTORY/backup, in which /app/limit is 1."""
    source = directory / "source"
    source.mkdir()
    (source / "limit").write_text("1")
    assert ctl("publish", source, "/app", dry_run="true") == "add     /app/limit\n" and kv.get(node, b"/app/limit") is None
    ctl("publish", source, "/app")
    (source / "limit").write_text("2")
    ctl("publish", source, "/app", confirm="1h")
    second = kv.revision(node)
    assert kv.get(node, b"/app/limit") == b"2" and kv.scan(node, b"\0pending:")
    ctl("confirm", "/app")
    assert not kv.scan(node, b"\0pending:")
    assert len(ctl("log", "/app/limit").splitlines()) == 2
    assert re.fullmatch(rf"{second} +\S+ +user root +change +/app/limit\n", ctl("log", "/app/limit", limit=1))
    assert ctl("revert", second, "/app", dry_run="true") == "change  /app/limit\n"
    assert "/app/limit" in ctl("undo", "/app", dry_run="true")
    kv.put(node, b"/app/limit", b"3")
    ctl("revert", second, "/app", force="true")
    assert kv.get(node, b"/app/limit") == b"1"
    use_file_commands(ctl, node, directory)
    use_admin_commands(ctl, node)
    ctl("snapshot save", directory / "backup")


def use_file_commands(ctl, node, directory):
    """/app/limit is 1, and DIRECTORY/source/limit is 2."""
    ctl("put", "/other/file", "text", mode="600")
    assert ctl("get", "/other/file") == "text" and "file" in ctl("ls", "/other") and "/other" in ctl("du")
    ctl("rm", "/other", recursive="true", r="true")
    assert kv.get(node, b"/other/file") is None
    assert ctl("diff", kv.revision(node), "/app") == ""
    ctl("sync", "/app", directory / "synced", once="true")
    assert (directory / "synced" / "limit").read_text() == "1"
    ctl("rollout", "/app")


def use_admin_commands(ctl, node):
    assert node.name in ctl("status") and node.name in ctl("member list")
    ctl("user add", "reader", "/app", read_only="true", no_password="true")
    assert "reader" in ctl("user list")
    ctl("user revoke", "reader", "/app")
    ctl("user remove", "reader")
    ctl("user clean", "reader")
    node.call("/etcdserverpb.Lease/LeaseGrant", field(1, 3600) + field(2, 0xABC))
    assert "0000000000000abc" in ctl("leases")
    ctl("leases revoke", "0000000000000abc")
    assert "0000000000000abc" not in ctl("leases") + ctl("locks")


def use_offline_commands(ctl, node, directory):
    """Replaces the member's data with DIRECTORY/backup."""
    revision = kv.revision(node)
    node.stop()
    ctl("check", node.data_dir)
    assert str(revision) in ctl("snapshot status", directory / "backup")
    ctl("snapshot export", directory / "backup", directory / "exported")
    node.wipe()
    ctl("snapshot restore", directory / "backup", "--bump-revision", 1000, "--mark-compacted", *node.command()[1:])
    node.tls, node.metadata = certificates.client_context(node.ca, node.ca.issue("root")), {}
    node.start()
    assert kv.get(node, b"/app/limit") == b"1" and kv.revision(node) == revision + 1000


@pytest.mark.parametrize(("way", "login"), CONNECTIONS)
def test_raftctl_accepts_every_command_and_option(raftd, raftctl, tmp_path, way, login):
    with secured(raftd, tmp_path) as (node, tls):
        ctl = Raftctl(raftctl, connection_to(node, tls, login), way)
        use_online_commands(ctl, node, tmp_path)
        use_offline_commands(ctl, node, tmp_path)
    assert ctl.unused <= PARSED_ONLY


def test_raftctl_parses_the_options_of_every_command(raftctl, monkeypatch):
    monkeypatch.delenv("ETCDCTL_DIAL_TIMEOUT", raising=False)  # it would conflict with the flag
    for command, options in Raftctl(raftctl, {}).options.items():
        assert run(raftctl, *command.split(), *(f"--{name}={value or PARSED_VALUES.get(name, '')}" for name, value in options.items()), "--help")


def test_raftctl_help_and_version_options_work(raftctl):
    for words in ("-h", "--help", "--version", *(f"{command} --help" for command in Raftctl(raftctl, {}).options)):
        assert run(raftctl, *words.split())


def test_the_released_raftctl_works_with_todays_raftd(raftd, raftctl, tmp_path):
    old = releases.program("raftctl", releases.PREVIOUS)
    with secured(raftd, tmp_path) as (node, tls):
        use_online_commands(Raftctl(old, connection_to(node, tls, "password")), node, tmp_path)
        use_offline_commands(Raftctl(raftctl, {}), node, tmp_path)


@pytest.mark.parametrize("release", releases.by_tier(name for name in releases.ALL if name not in (releases.FIRST, releases.SECOND)))
def test_a_directory_that_a_release_synced_is_taken_over(raftd, raftctl, tmp_path, release):
    with servers.Node(raftd, tmp_path) as node:
        for value, program in enumerate([releases.program("raftctl", release), raftctl]):
            kv.put(node, b"/app/limit", b"%d" % value)
            run(program, "sync", "/app", tmp_path / "synced", "--once", "--endpoints", node.client_url, f"--command-timeout={PATIENCE}s")
            assert (tmp_path / "synced" / "limit").read_text() == str(value)


def test_the_released_raftfs_uses_attributes_deltas_and_leases_of_todays_raftd(raftd, tmp_path):
    """Over TLS and as a user. Today's raftfs shows the same files."""
    new, old = releases.todays_raftfs(), releases.program("raftfs", releases.PREVIOUS)
    (tmp_path / "password").write_text(PASSWORD)
    (tmp_path / "password").chmod(0o600)
    with secured(raftd, tmp_path) as (node, tls):
        options = ["user=root", f"credentials={tmp_path}/password", *(f"{name}={path}" for name, path in tls.items())]
        with releases.patient_mount(old, node.client_url, *options) as mount:
            root = pathlib.Path(mount.path)
            (root / "app").mkdir(mode=0o750)
            (root / "app" / "log").write_bytes(b"x" * 200_000)
            with open(root / "app" / "log", "ab") as file:
                file.write(b"more")
            os.setxattr(root / "app" / "log", "user.note", b"hello")
            (root / "link").symlink_to("moved/log")
            (root / "app").rename(root / "moved")
            (root / ".leases" / "long").mkdir()
            (root / ".leases" / "long" / "ttl").write_text("3600\n")
            (root / ".leases" / "long" / "keys" / "registered").write_text("here")
            assert kv.get(node, b"/moved/log") == b"x" * 200_000 + b"more"
        shown = []
        for program in (old, new):
            with releases.patient_mount(program, node.client_url, *options) as mount:
                shown.append(releases.describe(mount))
        assert shown[0] == shown[1] and 'user.note="hello"' in shown[0]


@pytest.mark.parametrize("release", releases.by_tier(releases.ALL))
def test_the_private_store_of_a_release_is_found(raftd, release):
    """The store is mounted first while the released raftd still serves it, and then with the current raftd."""
    raftfs = releases.todays_raftfs()
    old = {name: releases.program(name, release) for name in ("raftd", "raftfs")}
    with tempfile.TemporaryDirectory(prefix="h") as home:
        try:
            with releases.patient_mount(old["raftfs"], None, environment={"XDG_DATA_HOME": home, "RAFTFS_RAFTD": old["raftd"]}) as mount:
                with open(mount.at("file"), "w") as file:
                    file.write("value")
            for _ in range(2):
                environment = {"XDG_DATA_HOME": home, "RAFTFS_RAFTD": raftd}
                with releases.patient_mount(raftfs, None, environment=environment) as mount, open(mount.at("file")) as file:
                    assert file.read() == "value"
                mounts.end_private_stores(home)
            assert {"data", "client.sock", "raftd.log"} <= set(os.listdir(f"{home}/raftfs"))
        finally:
            mounts.end_private_stores(home)


def test_build_and_test_commands_still_exist():
    """Users' scripts may rely on the commands that the release's README and HACKING documented."""
    makefile = (BUILD / "Makefile").read_text()
    options = run(ROOT / "configure", "--help")
    for kind, name in (line.split() for line in (RELEASE / "workshop").read_text().splitlines()):
        if kind == "script":
            assert os.access(ROOT / name, os.X_OK), name
        elif kind == "make":
            assert re.search(rf"^#?{name}(\$\(EXEEXT\))?:", makefile, re.M), name  # "#": it needs a configure option
        else:
            assert re.search(rf"^  --(enable|disable|with|without)-{name}\b", options, re.M), name
