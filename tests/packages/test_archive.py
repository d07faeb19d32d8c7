# SPDX-License-Identifier: Apache-2.0
"""The files of a release, and its static amd64 programs on hosts that are unlike the build machine."""

import re
import shutil
import subprocess
import tarfile

import certificates
import containers
import old_kernel
import pytest
import roots
from roots import release_file

pytestmark = pytest.mark.full

# extrausers stands in for LDAP: only a module of the host's glibc can see these accounts.
NSS_FILES = {
    "/etc/nsswitch.conf": "passwd: sss files systemd extrausers\ngroup: sss files [SUCCESS=merge] systemd extrausers\n"
    "hosts: myhostname files dns\nservices: sss files\n",
    "/var/lib/extrausers/passwd": "alice:x:5001:5002::/:/bin/sh\n",
    "/var/lib/extrausers/group": "staff-eu:x:5002:\nauditors:x:5003:alice,raftd\n",
}
CA_BUNDLES = "/etc/ssl/certs/ca-certificates.crt /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem /etc/ssl/ca-bundle.pem /etc/ssl/cert.pem"
SYNC = "raftctl sync /app /etc/app --reload 'cat /etc/app/limit >>/tmp/loaded' --health 'grep -qv bad /etc/app/limit' --health-interval 1s"
LIBRARIES = "fuse3 glibc jemalloc json-c libevent libseccomp libxcrypt libyaml nghttp2 node-undici openssl protobuf-c tdb uthash zlib"


@pytest.fixture
def root(tmp_path):
    with roots.roots(["a"], tmp_path) as (made,):
        yield made


def output_of(*command, **how):
    return subprocess.run(command, capture_output=True, text=True, check=True, **how).stdout


def add_nss_files(machine):
    for path, text in NSS_FILES.items():
        machine.write(path, text)


def test_the_checksums_cover_every_file():
    sums = release_file("SHA256SUMS")
    checked = re.findall(r"(.*): OK", output_of("sha256sum", "--check", sums, cwd=sums.parent))
    assert set(checked) == {path.name for path in sums.parent.iterdir()} - {"SHA256SUMS", "work"}


@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
def test_an_archive_has_hardened_static_programs_and_their_licenses(architecture, tmp_path):
    with tarfile.open(release_file(f"raftfs-*-linux-{architecture}.tar.gz")) as archive:
        assert len({(member.uid, member.gid, member.mtime) for member in archive}) == 1
        archive.extractall(tmp_path)
    (top,) = tmp_path.iterdir()
    for name in ("raftd", "raftctl", "raftfs"):
        headers = output_of("readelf", "--program-headers", "--dynamic", top / "bin" / name)
        assert "PIE" in headers and "GNU_RELRO" in headers and "INTERP" not in headers and "NEEDED" not in headers
        assert bytes(release_file("work").parent) not in (top / "bin" / name).read_bytes()
    assert b"<jemalloc>" in (top / "bin/raftd").read_bytes()
    documents = top / "share/doc/raftfs"
    listed = re.findall(r"^    (\S+) +\d\S+ +\w", (documents / "LIBRARIES").read_text(), re.MULTILINE)
    assert set(listed) >= set(LIBRARIES.split())
    assert all((documents / "licenses" / name).stat().st_size for name in [*listed, "common/LGPL-2.1", "common/LGPL-3", "common/GPL-3"])


@pytest.mark.parametrize("system", ["busybox", "linux-4.18", "nss-debian-11", "nss-debian-13"])
def test_a_secure_cluster_mounts_and_rolls_out_in_waves(system, tmp_path):
    base = roots.peer_root(system) if system.startswith("nss-") else None
    with roots.roots(["a", "b", "c"], tmp_path, base) as machines:
        a, b, c = machines
        for machine in machines:
            if base:
                add_nss_files(machine)
            if system == "linux-4.18":
                shutil.copy(old_kernel.build(tmp_path), machine.files / "old_kernel")
                machine.launcher = ["/old_kernel"]
            machine.install()
            machine.start_services()
        a.run("raftctl init")
        b.join(a)
        c.join(a)
        c.wait_for("raftctl status")
        assert sorted(line.split()[2] for line in c.run("raftctl member list").splitlines()[1:]) == ["leader", "voter", "voter"]
        assert "certificate" in c.fail(f"raftctl ls / --endpoints https://{a.address}:2379 --cacert /etc/raftfs/ca.pem")
        a.run("echo 10 >/mnt/raftfs/limit")
        assert c.run("cat /mnt/raftfs/.linearizable/limit") == "10\n"
        assert ("event=sandbox.incomplete" in b.run("cat /tmp/run.log")) == (system == "linux-4.18")

        publish = "mkdir -p /tmp/app; echo {} >/tmp/app/limit; raftctl publish /tmp/app /app"
        a.run(publish.format("first"))
        for machine in machines:
            machine.start("sync", SYNC)
        a.wait_for("[ $(raftctl rollout /app --metrics | grep -c '^raftfs_rollout_host_healthy.* 1$') = 3 ]")
        a.run(publish.format("second") + " --waves 1,100% --soak 1s")
        assert [machine.run("cat /etc/app/limit") for machine in machines] == ["second\n"] * 3
        a.fail(publish.format("bad") + " --waves 1,100% --soak 1s")
        assert sum("bad" in machine.run("cat /tmp/loaded") for machine in machines) == 1
        for machine in machines:
            machine.wait_for("grep -x second /etc/app/limit")
            assert "syscall_denied" not in machine.run("cat /tmp/run.log")


@pytest.mark.parametrize("system", ["nss-debian-11", "nss-debian-13"])
def test_accounts_come_from_the_modules_of_the_host(system, tmp_path):
    with roots.roots(["a"], tmp_path, roots.peer_root(system)) as (machine,):
        add_nss_files(machine)
        machine.install()
        for user, port, groups in ("alice", 2379, {"5002", "5003"}), ("raftd", 3379, {"999", "5003"}):
            urls = f"--listen-client-urls http://localhost:{port} --advertise-client-urls http://localhost:{port}"
            machine.start(user, f"raftd --run-as {user} --data-dir /tmp/{user} {urls} --listen-peer-urls http://localhost:{port + 1}")
            machine.wait_for(f"raftctl put /app/limit 10 --endpoints localhost:{port}")
            statuses = machine.run("for pid in $(pidof raftd); do grep Groups: /proc/$pid/status; done").splitlines()
            assert groups in [set(line.split()[1:]) for line in statuses]
        for owner, ids in ("alice:auditors", "5001:5003"), ("alice:", "5001:5002"), ("7:5003", "7:5003"):
            machine.run(f"raftctl sync /app /etc/{ids} --once --owner {owner}")
            assert machine.run(f"stat -c %u:%g /etc/{ids}/limit") == f"{ids}\n"
        assert 'no user "bob"' in machine.fail("raftctl sync /app /etc/app --once --owner bob")
        assert 'no user "--help"' in machine.fail("raftctl sync /app /etc/app --once --owner=--help")
        assert 'no group "guests"' in machine.fail("raftctl sync /app /etc/app --once --owner :guests")


def test_the_certificate_authorities_of_each_distribution_are_found(root, tmp_path):
    authority = certificates.Authority(tmp_path / "ca")
    pair = authority.issue("server")
    root.write("/tmp/cert.pem", pair.cert.read_text())
    root.write("/tmp/key.pem", pair.key.read_text())
    # With this file, the host's OpenSSL would load only a shared library.
    providers = "openssl_conf=init\n[init]\nproviders=providers\n[providers]\nfips=fips\n[fips]\nactivate=1\n"
    root.write("/usr/lib/ssl/openssl.cnf", providers)
    root.install()
    urls = "--listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379"
    root.start("raftd", f"raftd --data-dir /tmp/data {urls} --cert-file /tmp/cert.pem --key-file /tmp/key.pem")
    put = "raftctl put /key value --endpoints https://localhost:2379"
    root.write("/tmp/ca.pem", authority.cert.read_text())
    root.wait_for(f"SSL_CERT_FILE=/tmp/ca.pem {put}")
    assert "certificate" in root.fail(put)
    for bundle in CA_BUNDLES.split():
        root.write(bundle, authority.cert.read_text())
        root.run(f"{put}\nrm {bundle}")


def test_the_installer_keeps_settings_and_running_programs(root):
    root.write("/etc/passwd", "root:x:0:0::/root:/bin/sh\nother:x:999:999::/:/bin/sh")  # no final newline
    root.run("umask 077; cd /tmp; tar -xzf raftfs.tar.gz; mv raftfs-* 'unpacked here'; sh 'unpacked here/install'")
    assert root.run("id -u raftd; id -u other") == "998\n999\n"
    root.start("raftd", "su -s /bin/sh raftd -c '/usr/local/bin/raftd --data-dir /tmp/data'")
    root.wait_for("raftctl put /key value")
    root.run("echo ETCD_LOG_LEVEL=notice >/etc/default/raftd; mount.raftfs http://127.0.0.1:2379 /mnt")
    assert "a mount keeps running" in root.install()
    assert root.run("cat /etc/default/raftd /mnt/key; grep -c raftd /etc/passwd") == "ETCD_LOG_LEVEL=notice\nvalue1\n"
    assert "only root" in root.fail("su -s /bin/sh raftd -c '/tmp/raftfs-*/install'")
    assert "usage" in root.fail("/tmp/raftfs-*/install --prefix")
    root.run("/tmp/raftfs-*/install --remove")
    assert root.run("find /usr /sbin /etc/default -type f") == "/etc/default/raftd\n"


def test_the_installer_has_the_units_and_the_mount_helper_labelled(root):
    """A stand-in for restorecon lists the files that it would label, and fails as it does without SELinux."""
    root.write("/bin/restorecon", '#!/bin/sh\n[ "$1" = -iR ] && shift && find "$@" -type f >/tmp/labelled\nexit 1\n')
    root.run("chmod +x /bin/restorecon")
    root.install()
    expected = root.run("ls /usr/local/lib/systemd/system/* /sbin/mount.raftfs")
    assert sorted(root.run("cat /tmp/labelled").split()) == sorted(expected.split())


def test_the_installer_does_not_limit_the_history_of_an_existing_member(root):
    root.run("mkdir -p /var/lib/raftd/member")
    root.install()
    root.run("test ! -e /etc/default/raftd; rmdir /var/lib/raftd/member")
    root.install()
    root.run("grep ^ETCD_AUTO_COMPACTION_RETENTION /etc/default/raftd")


def test_the_installer_does_not_remove_what_raftctl_run_is_running(root):
    root.install()
    root.start("run", "raftctl run")
    root.wait_for("raftctl service")
    assert "raftctl run is running" in root.fail("/tmp/raftfs-*/install --remove")
    root.run("test -x /usr/local/bin/raftd -a -x /sbin/mount.raftfs")


def test_the_installer_refuses_the_archive_of_another_architecture(root):
    shutil.copy(release_file("raftfs-*-linux-arm64.tar.gz"), root.files / "tmp/arm64.tar.gz")
    assert "archive for x86_64" in root.fail("cd /tmp; tar -xzf arm64.tar.gz; raftfs-*/install")
    root.run("test ! -e /usr/local")


def test_the_rpm_has_the_same_programs_below_usr(root):
    roots.require("rpm")
    root.run("/busybox/busybox --install -s /bin")  # rpm sets its own PATH
    root.install()
    root.rpm("--install", release_file("raftfs-*.x86_64.rpm"))
    assert "package manager" in root.fail("/tmp/raftfs-*/install")
    root.run("/tmp/raftfs-*/install --remove; test ! -e /usr/local/bin/raftctl; hash -r")
    root.run("id raftd; for name in raftd raftctl raftfs; do cmp /usr/bin/$name /tmp/raftfs-*/bin/$name; done")
    assert root.attempt("grep -r /usr/local /usr/lib /usr/sbin /usr/share/raftfs /usr/share/bash-completion")[1] == ""
    root.start("raftd", "raftd --data-dir /tmp/data")
    root.wait_for("raftctl put /key value")
    assert root.run("mount.raftfs http://127.0.0.1:2379 /mnt; cat /mnt/key") == "value"
    root.rpm("--erase", "raftfs")
    assert root.run("find /usr -type f") == ""
    assert output_of("rpm", "--query", "--queryformat=%{arch}", "--package", release_file("raftfs-*.aarch64.rpm")) == "aarch64"


def test_the_installer_upgrades_and_removes_a_member_under_systemd(tmp_path):
    shared = tmp_path / "shared"
    shared.mkdir()
    shutil.copy(release_file("raftfs-*-linux-amd64.tar.gz"), shared)
    with containers.machines(["a"], tmp_path, shared) as (machine,):
        raftctl = "/usr/local/bin/raftctl"
        machine.run(f"tar -xf {containers.SHARED}/*.tar.gz\nraftfs-*/install\n{raftctl} init\necho kept >/mnt/raftfs/file")
        assert "raftd is ready" in machine.run("raftfs-*/install")
        assert machine.run("readlink /proc/$(systemctl show --value --property=MainPID raftd)/exe") == "/usr/local/bin/raftd\n"
        machine.wait_for(f"{raftctl} status && systemctl is-active raftfs-renew && grep kept /mnt/raftfs/.linearizable/file")
        machine.run("raftfs-*/install --remove")
        assert machine.attempt("set +e; pgrep -l raft; findmnt /mnt/raftfs; find /usr/local -type f -name '*raft*'").stdout == ""
        machine.run("test -d /var/lib/raftd/member")
