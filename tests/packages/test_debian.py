# SPDX-License-Identifier: Apache-2.0
"""The Debian packages, built from a fresh clone and installed on machines with a real systemd."""

import gzip
import os
import pathlib
import re
import shlex
import shutil
import subprocess

import containers
import leftovers
import programs
import pytest
from containers import SHARED
from waiting import wait_until

pytestmark = pytest.mark.full

SOURCE = pathlib.Path(__file__).resolve().parents[2]
DEMONSTRATION_OUTPUT = "raftfs-mnt is a mountpoint\n10\n10\n10\none at a time\n20\n"
WRITES_PER_STEP = 10
# Writes files whose content is their name, and records each acknowledged one outside the machine.
WRITER = f"""
cat >/usr/local/bin/writer <<'END'
#!/bin/bash
while sleep 0.1; do
    [ ! -e {SHARED}/paused ] || continue
    read -r name </proc/sys/kernel/random/uuid
    echo "$name" >"/mnt/raftfs/load/$name" && echo "$name" >>{SHARED}/acknowledged-$HOSTNAME
done
END
chmod +x /usr/local/bin/writer
cat >/etc/systemd/system/writer.service <<END
[Unit]
RequiresMountsFor=/mnt/raftfs
[Service]
ExecStart=/usr/local/bin/writer
[Install]
WantedBy=multi-user.target
END
systemctl enable --now writer
"""
# The service of the recipe "Reload a service when its configuration changes". It copies the value that it has loaded to /run/app.limit.
APP = """
cat >/usr/local/bin/app <<'END'
#!/bin/sh
grep -Eqx '[0-9]+' "$2/limit" || { echo "limit is not a number"; exit 1; }
END
chmod +x /usr/local/bin/app
cat >/etc/systemd/system/app.service <<END
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=cp /etc/app/limit /run/app.limit
ExecReload=cp /etc/app/limit /run/app.limit
[Install]
WantedBy=multi-user.target
END
"""
# The same programs under a higher version.
MAKE_UPGRADE = """
mkdir upgrade
for file in packages/raft*_*.deb; do
    case $file in *dbgsym*) continue ;; esac
    dpkg-deb --raw-extract "$file" /tmp/package
    version=$(dpkg-deb --field "$file" Version)
    sed -i "s/$version/&.1/" /tmp/package/DEBIAN/control
    dpkg-deb -Znone --build /tmp/package upgrade
    rm -r /tmp/package
done
"""
# The programs of a release, with its own units for renewal and members from units/.
MAKE_RELEASE = """
mkdir old
for file in packages/raftd_*.deb packages/raftfs_*.deb; do
    dpkg-deb --raw-extract "$file" /tmp/package
    sed -i "s/$(dpkg-deb --field "$file" Version)/$release/" /tmp/package/DEBIAN/control
    for program in /tmp/package/usr/bin/*; do cp "${program##*/}-$release" "$program"; done
    for unit in $(find /tmp/package -regex '.*/raftfs-[a-z]*.service'); do
        if [ -d units ]; then cp "units/${unit##*/}" "$unit"; else rm "$unit"; fi
    done
    dpkg-deb -Znone --build /tmp/package old
    rm -r /tmp/package
done
"""


def commit_working_tree(repository):
    """Makes a git repository of the sources as they are now."""
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost"]
    listed = subprocess.run([*git, "ls-files", "-z", "-co", "--exclude-standard"], cwd=SOURCE, capture_output=True, text=True, check=False)
    if listed.returncode or not listed.stdout:
        pytest.skip("the package tests need a git checkout")
    for name in filter(lambda name: (SOURCE / name).is_file(), listed.stdout.split("\0")):
        (repository / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(SOURCE / name, repository / name)
    for words in (["init"], ["add", "--force", "."], ["commit", "-m", "sources"]):
        subprocess.run([*git, *words], cwd=repository, capture_output=True, check=True)


@pytest.fixture(scope="session")
def shared(tmp_path_factory):
    """The machines' shared directory, with the repository raftfs.git, packages/ from a fresh clone, and upgrade/.

    RAFTFS_PACKAGES names a directory with the output of scripts/build-packages, to test those packages instead.
    """
    containers.root_file_system()
    directory = tmp_path_factory.mktemp("shared")
    directory.chmod(0o755)
    commit_working_tree(directory / "raftfs.git")
    with containers.machines(["builder"], tmp_path_factory.mktemp("builder"), directory) as (builder,):
        if given := os.environ.get("RAFTFS_PACKAGES"):
            shutil.copytree(given, directory / "packages")
        else:
            builder.run(f"git clone file://{SHARED}/raftfs.git")
            build = f"DEB_BUILD_OPTIONS='nocheck noopt' raftfs/scripts/build-packages {SHARED}/packages"
            builder.run(build, seconds=containers.BUILD_SECONDS)
        builder.run(f"cd {SHARED}\n{MAKE_UPGRADE}")
    return directory


@pytest.fixture
def machine(shared, tmp_path):
    with containers.machines(["a"], tmp_path, shared) as (made,):
        yield made


def install_command(directory="packages", names=("raftfs", "raftd")):
    return "apt-get install -y " + " ".join(f"{SHARED}/{directory}/{name}_*.deb" for name in names) + " 2>&1"


def raftd_pid(machine):
    return machine.run("systemctl show --value --property=MainPID raftd").strip()


def runs_installed_raftd(machine):
    return machine.run(f"readlink /proc/{raftd_pid(machine)}/exe") == "/usr/bin/raftd\n"  # a replaced file has the suffix "(deleted)"


def demonstration():
    return re.search(r"^```sh\n(.*?)^```", (SOURCE / "README.md").read_text(), re.DOTALL | re.MULTILINE)[1]


def test_lintian_finds_no_error_or_warning(machine):
    machine.run(f"lintian --allow-root --fail-on error,warning {SHARED}/packages/*.changes")
    for name in ("raftd", "raftfs"):
        fields = machine.run(f"dpkg-deb --field {SHARED}/packages/{name}_*.deb Depends Built-Using")
        assert "libllhttp" in fields or "Built-Using: node-undici (= " in fields


def uncompressed(file):
    content = file.read_bytes()
    if content.startswith(b"\x7fELF"):
        subprocess.run(["objcopy", "--decompress-debug-sections", file], check=True)
        return file.read_bytes()
    return gzip.decompress(content) if file.suffix == ".gz" else content


def test_no_package_contains_the_build_directory(shared, tmp_path):
    """Each build has another directory, so such a package would not be reproducible."""
    directory = re.search(rb"-ffile-prefix-map=(/[^=]+)=", (shared / "packages/build.log").read_bytes())[1]
    for package in shared.glob("packages/*.deb"):
        subprocess.run(["dpkg-deb", "--raw-extract", package, tmp_path / package.name], check=True)
    files = [file for file in tmp_path.rglob("*") if file.is_file() and not file.is_symlink()]
    assert any(file.suffix == ".debug" for file in files)
    assert [file for file in files if directory in uncompressed(file)] == []


def test_the_demonstration_works_from_a_git_url_and_make_uninstall_leaves_only_data(machine):
    machine.run(f"git clone file://{SHARED}/raftfs.git\ncd raftfs\nCFLAGS='-O0 -fno-lto' scripts/try", seconds=containers.BUILD_SECONDS)
    assert machine.run("cd raftfs\n" + demonstration() + "scripts/try --stop").startswith(DEMONSTRATION_OUTPUT)

    before = leftovers.list_files(machine)
    machine.run(f"make -C raftfs/build install\nsystemd-sysusers raftd.conf\n{leftovers.USE_WITH_SYSTEMD}")
    machine.run("make -C raftfs/build -j4 uninstall")
    leftovers.assert_removed_with_systemd(machine, before)


def test_the_demonstration_works_from_the_packages_without_root(machine):
    machine.run(install_command() + "\nuseradd --create-home alice")
    # Only a checkout has scripts/try.
    script = demonstration().replace("$(scripts/try --endpoint)", "unix://$HOME/.local/share/raftfs/client.sock")
    script += "fusermount3 -u raftfs-mnt"
    assert machine.run("mkdir raftfs-mnt\nraftfs raftfs-mnt\n" + script, user="alice").startswith(DEMONSTRATION_OUTPUT)


def test_the_client_needs_no_server_and_nothing_starts_by_itself(machine):
    machine.run(install_command(names=["raftfs"]))
    machine.run("raftctl version; raftfs --version; man -w raftctl raftctl-publish raftctl-sync mount.raftfs; test ! -e /usr/bin/raftd")
    assert "raftctl init" in machine.run(install_command())
    assert "nothing to restart" in machine.run(install_command("upgrade"))
    assert machine.attempt("systemctl is-enabled raftd mnt-raftfs.mount").stdout.split() == ["disabled"] * 2
    assert machine.attempt("systemctl is-active raftd mnt-raftfs.mount").stdout.split() == ["inactive"] * 2


def test_a_single_member_is_upgraded_and_its_data_outlives_a_purge(machine):
    start = "systemctl enable --now raftd mnt-raftfs.mount"
    machine.run(f"{install_command()}\n{start}\necho kept >/mnt/raftfs/file")
    assert "ETCD_AUTO_COMPACTION_RETENTION=7d" in machine.run(f"cat /proc/{raftd_pid(machine)}/environ").split("\0")
    machine.run("echo ETCD_LOG_LEVEL=notice >>/etc/default/raftd")
    said = machine.run(f"exec 3</mnt/raftfs/file\n{install_command('upgrade')} 3<&-\ncat <&3")
    assert "the mount on /mnt/raftfs keeps running" in said and said.endswith("kept\n")
    assert runs_installed_raftd(machine)
    machine.run("grep -x ETCD_LOG_LEVEL=notice /etc/default/raftd\nsystemctl is-enabled raftd")

    assert "data in /var/lib/raftd" in machine.run("apt-get purge -y raftd raftfs 2>&1")
    assert machine.attempt("set +e; pgrep -l raft; findmnt /mnt/raftfs; find /etc -name '*raft*'").stdout == ""
    assert machine.run(f"{install_command()}\n{start}\ncat /mnt/raftfs/file").endswith("\nkept\n")


def test_a_removal_keeps_the_units_enabled_and_a_purge_leaves_only_data(machine):
    machine.wait_for("systemctl is-active multi-user.target")
    before = leftovers.list_files(machine)
    machine.run(f"{install_command()}\n{leftovers.USE_WITH_SYSTEMD}\napt-get remove -y raftd raftfs")
    assert [path for path in leftovers.find(machine, before) if not re.match(r"/etc/systemd/system/[^/]*\.wants", path)] == []
    machine.run(f"{install_command()}\nsystemctl is-enabled raftd\nsystemctl start raftd mnt-raftfs.mount\napt-get purge -y raftd raftfs")
    leftovers.assert_removed_with_systemd(machine, before)


def test_the_packages_are_not_removed_while_raftctl_run_runs(machine):
    machine.wait_for("systemctl is-active multi-user.target")
    before = leftovers.list_files(machine)
    machine.run(f"{install_command()}\nmv /run/systemd/system /run/systemd/hidden\nraftctl run &>/tmp/run.log &\necho $! >/tmp/run.pid")
    machine.wait_for("raftctl service")
    machine.run("raftctl init")
    assert "raftctl run is running" in machine.attempt("apt-get purge -y raftd raftfs 2>&1").stdout
    machine.run("test -x /usr/bin/raftd\nkill $(cat /tmp/run.pid)")
    machine.wait_for("! pgrep raft")
    machine.run("apt-get purge -y raftd raftfs")
    assert leftovers.find(machine, before) == []


def test_an_upgrade_from_0_3_0_enables_the_renewal_and_the_signer(shared, tmp_path):
    programs.copy_for_all(programs.peer("raftctl-d41f0b5"), shared / "raftctl-0.3.0")
    released = f"{SHARED}/raftctl-0.3.0"
    with containers.machines(["a", "b"], tmp_path, shared) as (a, b):
        a.run(f"{install_command()}\n{released} init a {a.address}")
        b.run(install_command(names=["raftfs"]))
        b.run(f"{released} join", stdin=a.run(f"{released} invite b --mount-only"))
        for machine in a, b:
            machine.run("DPKG_MAINTSCRIPT_PACKAGE=raftfs /var/lib/dpkg/info/raftfs.postinst configure 0.3.0")
            machine.run("systemctl is-enabled raftfs-renew")
        wait_until("the service has renewed a", lambda: "voter" in a.run("openssl x509 -in /etc/raftfs/mount.pem -noout -subject"))
        a.run("raftctl rotate-ca")
        b.run("raftctl ls /")


def test_an_upgrade_obeys_the_policy_of_the_machine(machine):
    machine.run(f"{install_command()}\nsystemctl start raftd")
    machine.run("printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d\nchmod +x /usr/sbin/policy-rc.d")
    before = raftd_pid(machine)
    assert "policy-rc.d forbids" in machine.run(install_command("upgrade"))
    assert raftd_pid(machine) == before


def sync_settings():
    """Returns the first environment file of raftfs-recipes(7)."""
    block = re.search(r"^\.nf\n(.*?)^\.fi", (SOURCE / "doc/raftfs-recipes.7").read_text(), re.DOTALL | re.MULTILINE)[1]
    return block.replace("\\-", "-").replace("\\(aq", "'")


def publish_limit(machine, limit, *options):
    return machine.attempt(f"mkdir -p app\necho {limit} >app/limit\nraftctl publish app /app {' '.join(options)}")


def test_the_sync_unit_rolls_a_configuration_out_to_a_voter_and_a_replica(shared, tmp_path):
    sync_pid = "systemctl show --value --property=MainPID raftfs-sync@app"
    with containers.machines("ab", tmp_path, shared) as (a, b):
        for machine in (a, b):
            machine.run(install_command() + APP)
            machine.run("cat >/etc/raftfs/sync/app.env", stdin=sync_settings())
        a.run("raftctl init")
        assert publish_limit(a, 1).returncode == 0
        b.run("raftctl join", stdin=a.run(f"raftctl invite b {b.address} --replica --prefix /app"))
        for machine in (a, b):
            machine.run("systemctl enable --now raftfs-sync@app")
            a.wait_for(f"raftctl rollout /app | grep '^{machine.name} *applied'")
            machine.run("systemctl enable --now app")

        assert publish_limit(a, 2, "--wait").stdout.endswith(": applied on 2 hosts\n")
        assert "limit is not a number; rolled back" in publish_limit(a, "many", "--wait").stderr
        assert [machine.run("cat /run/app.limit /etc/app/limit") for machine in (a, b)] == ["2\n2\n"] * 2

        a.shut_down()
        reboot([b])  # without a quorum
        b.wait_for("systemctl is-active raftfs-sync@app && grep -x 2 /run/app.limit")
        a.boot()
        a.wait_for("systemctl is-active raftd")
        assert publish_limit(a, 3).returncode == 0
        b.wait_for("grep -x 3 /run/app.limit")

        b.run(install_command("upgrade"))
        assert b.run(f"readlink /proc/$({sync_pid})/exe") == "/usr/bin/raftctl\n"
        b.run("apt-get purge -y raftd raftfs 2>&1")
        assert b.attempt("set +e; pgrep -l raftctl; find /etc/systemd -name 'raftfs-sync*'; cat /etc/app/limit").stdout == "3\n"


def test_a_host_without_a_mount_needs_two_commands_and_syncs_after_a_reboot(shared, tmp_path):
    check = shlex.quote("""grep -qv '^b\\(a\\)d$' limit &&\n\ttest "$RAFTFS_DIR" != '%i $HOME'""")
    install = f"raftctl sync /app '/srv/my app' --check {check} --check 'test -s limit' --chmod F600 --health true --install app"
    with containers.machines("ab", tmp_path, shared) as (a, b):
        a.run(f"{install_command()}\nraftctl init\nraftctl put /app/limit 1")
        b.run(install_command())
        b.run("raftctl join --no-mount", stdin=a.run("raftctl invite b --mount-only --prefix /app"))
        assert "does not stay up" in b.attempt(f"{install} --allowed-signers missing").stderr
        assert "health check failed" in b.attempt(f"{install} --health false").stderr
        for _ in range(2):
            assert "raftfs-sync@app.service is enabled, and runs revision" in b.run(install)
        assert "check failed" in publish_limit(a, "bad", "--wait").stderr

        reboot([b])
        assert publish_limit(a, 2).returncode == 0
        b.wait_for("grep -x 2 '/srv/my app/limit'")
        assert b.attempt("systemctl is-enabled mnt-raftfs.mount || findmnt /mnt/raftfs").returncode
        assert "Permission denied" in b.attempt("runuser -u nobody cat '/srv/my app/limit'").stderr


def test_the_sync_unit_needs_only_two_settings_and_is_not_restarted_without_them(machine):
    machine.run(f"{install_command()}\nsystemctl start raftd\nraftctl put /app/limit 1")
    machine.run("echo SYNC_DIR=/etc/app >/etc/raftfs/sync/app.env")
    machine.attempt("systemctl start raftfs-sync@app")
    machine.wait_for("systemctl is-failed raftfs-sync@app && journalctl | grep 'needs a key prefix'")
    machine.run("printf 'SYNC_PATH=/app \\r\\n' >>/etc/raftfs/sync/app.env\nsystemctl start raftfs-sync@app")
    machine.wait_for("grep -x 1 /etc/app/limit")


def test_the_sync_unit_runs_the_command_of_the_dry_run(machine):
    settings = "SYNC_PATH=/app\nSYNC_DIR=/etc/app\nSYNC_CHECK=false\n# Before systemd 254, this comment continues: \\\nSYNC_CHECK='tr\\ue'\n"
    machine.run(f"{install_command()}\nsystemctl start raftd\nraftctl put /app/limit 1\ncat >/etc/raftfs/sync/app.env", stdin=settings)
    machine.run("systemctl start raftfs-sync@app")
    machine.wait_for("grep -x 1 /etc/app/limit")
    running = machine.run("cat /proc/$(systemctl show --value --property=MainPID raftfs-sync@app)/cmdline").split("\0")
    assert running[1:-1] == shlex.split(machine.run("raftctl sync-unit /etc/raftfs/sync/app.env --dry-run"))[1:]


def test_an_upgrade_names_the_sync_units_that_it_stops(machine):
    machine.run(f"{install_command()}\nsystemctl start raftd\nraftctl put /app/limit 1")
    for name in "good", "bad":
        machine.run(f"printf 'SYNC_PATH=/app\\nSYNC_DIR=/etc/{name}\\n' >/etc/raftfs/sync/{name}.env\nsystemctl start raftfs-sync@{name}")
        machine.wait_for(f"grep -x 1 /etc/{name}/limit")
    said = machine.run(f"echo SYNC_OPTIONS=--unknown >>/etc/raftfs/sync/bad.env\n{install_command('upgrade')}")
    assert "raftfs-sync@bad.service has stopped" in said and "raftfs-sync@good" not in said


def test_a_mount_returns_after_its_whole_unit_is_killed(machine):
    guards = "systemctl list-units --plain --no-legend 'raftfs-guard-*'"
    machine.run(f"{install_command()}\nsystemctl stop mnt-raftfs.mount dbus.socket dbus.service")  # as at boot, D-Bus starts late
    machine.run("systemctl start raftd mnt-raftfs.mount\necho kept >/mnt/raftfs/file")
    machine.wait_for("grep sigtimedwait /proc/$(pgrep -x guard)/wchan")
    machine.run("systemctl start dbus.service")
    for _ in range(2):
        machine.wait_for("grep raftfs-guard /proc/$(pgrep -x guard)/cgroup")
        pid = machine.run("pgrep -x raftfs").strip()
        machine.run("systemctl kill -s KILL mnt-raftfs.mount")
        machine.wait_for(f"test ! -e /proc/{pid} && systemctl is-active mnt-raftfs.mount && grep kept /mnt/raftfs/.linearizable/file")
    machine.run("systemctl stop mnt-raftfs.mount")
    machine.wait_for(f'! pgrep -x guard && test -z "$({guards})"')


def test_the_guide_leaves_no_unit_on_a_removed_machine(machine):
    section = (SOURCE / "doc/guide/members.md").read_text().partition("## Remove a member")[2]
    machine.run(f"{install_command()}\nraftctl init\nraftctl put /app/limit 1")
    start_sync(machine)
    machine.run(re.search(r"# On d\n(.*?)```", section, re.DOTALL)[1])
    machine.wait_for("! pgrep raft && ! systemctl is-enabled raftfs-sync@app")


@pytest.fixture
def machines(shared, tmp_path):
    """The members a, b and c, set up by init and join, and a spare machine d."""
    with containers.machines("abcd", tmp_path, shared) as made:
        a, b, c, _ = made
        for machine in (a, b, c):
            machine.run(install_command())
        a.run("raftctl init")
        for machine in (b, c):
            machine.run("raftctl join", stdin=a.run(f"raftctl invite {machine.name} {machine.address}"))
        yield made


def wait_until_all_are_connected(members):
    for member in members:
        member.wait_for("systemctl show --value --property=StatusText raftd | grep -E '^(leader|follower), 3 of 3 voters'")


def acknowledged(shared, pattern="*"):
    return [name for path in shared.glob(f"acknowledged-{pattern}") for name in path.read_text().split()]


def check_no_write_is_lost(shared, members):
    """Waits until all members write again, and then reads every acknowledged write on each."""
    wait_until_all_are_connected(members)
    for member in members:
        goal = len(acknowledged(shared, member.name)) + WRITES_PER_STEP
        wait_until(member.journal, lambda member=member, goal=goal: len(acknowledged(shared, member.name)) >= goal)
    (shared / "paused").touch()  # on a busy machine, the writers would add files faster than the members can read them
    names = acknowledged(shared)
    for member in members:
        assert member.run("cd /mnt/raftfs/.linearizable/load\nxargs cat", stdin="\n".join(names)).split() == names
    (shared / "paused").unlink()


def served_certificate(member):
    connect = f"openssl s_client -connect {member.address}:2379 -cert /etc/raftfs/root.pem -key /etc/raftfs/root.key"
    return member.run(f"{connect} </dev/null | openssl x509")


def reboot(members):
    for member in members:
        member.shut_down()
    for member in members:
        member.boot()


def test_a_cluster_loses_no_write_in_its_life(machines, shared):
    a, b, c, d = machines
    a.run("mkdir /mnt/raftfs/load\necho hello >/mnt/raftfs/greeting")
    assert c.run("cat /mnt/raftfs/.linearizable/greeting") == "hello\n"
    for member in (a, b, c):
        member.run(WRITER)
    for rebooted in ([], [b], [a, b, c]):
        reboot(rebooted)
        check_no_write_is_lost(shared, [a, b, c])

    a.power_off()  # the machine that created the CA is lost
    d.run(install_command())
    d.run("raftctl join", stdin=b.run(f"raftctl member replace a {d.address}"))
    d.run(WRITER)
    members = [b, c, d]
    check_no_write_is_lost(shared, members)

    for member in members:
        before = served_certificate(member)
        member.run("raftctl renew")
        wait_until(f"{member.name} serves its new certificate", lambda member=member, before=before: served_certificate(member) != before)
    check_no_write_is_lost(shared, members)

    for upgrade in [member.start(install_command("upgrade")) for member in members]:  # on all machines at once
        said, _ = upgrade.communicate(timeout=containers.COMMAND_SECONDS)
        assert upgrade.returncode == 0 and "raftd is ready" in said, said
    assert all(map(runs_installed_raftd, members))
    check_no_write_is_lost(shared, members)


def test_an_upgrade_neither_costs_the_quorum_nor_waits_for_one(machines):
    a, b, c, _ = machines
    wait_until_all_are_connected([a, b, c])
    c.shut_down()
    a.wait_for("systemctl status raftd | grep '2 of 3 voters'")
    before = raftd_pid(a)
    said = a.run(f"RAFTD_RESTART_WAIT=1 {install_command('upgrade')}")
    assert "would lose its quorum" in said and raftd_pid(a) == before

    a.shut_down()
    reboot([b])  # raftd.service now waits for a quorum
    b.wait_for("test $(systemctl is-active raftd) = activating")
    assert "has not found a quorum" in b.run(f"RAFTD_RESTART_WAIT=1 {install_command('upgrade')}")
    c.boot()
    a.boot()
    wait_until_all_are_connected([a, b, c])
    assert not runs_installed_raftd(b)
    b.run("raftd-restart")
    assert runs_installed_raftd(b)

    said = c.run("apt-get purge -y raftd raftfs 2>&1")
    assert all(f" in {path};" in said for path in ("/var/lib/raftd", "/etc/raftd", "/etc/raftfs"))
    c.run(f"{install_command()}\nsystemctl start raftd mnt-raftfs.mount\necho back >/mnt/raftfs/file")
    assert a.run("cat /mnt/raftfs/.linearizable/file") == "back\n"


def join(inviter, machine, *options):
    address = "" if "--mount-only" in options else machine.address
    machine.run("raftctl join", stdin=inviter.run(f"raftctl invite {machine.name} {address} {' '.join(options)}"))


def start_sync(machine):
    machine.run("printf 'SYNC_PATH=/app\\nSYNC_DIR=/etc/app\\n' >/etc/raftfs/sync/app.env\nsystemctl enable --now raftfs-sync@app")


def wait_for_limit(machines, limit):
    for machine in machines:
        machine.wait_for(f"grep -x {limit} /mnt/raftfs/app/limit && grep -x {limit} /etc/app/limit")


def test_machines_boot_without_a_quorum_and_mounts_return(shared, tmp_path):
    with containers.machines("abc", tmp_path, shared) as (a, b, c):
        for machine in (a, b, c):
            machine.run(install_command())
        a.run("raftctl init\nraftctl put /file kept")
        join(a, b)
        join(a, c, "--mount-only")
        for machine in (c, b, a):
            machine.shut_down()
        c.boot().wait_for("systemctl is-active multi-user.target")
        assert "not permitted" in c.attempt("echo lost >/mnt/raftfs/file").stderr
        a.boot().wait_for("systemctl is-active multi-user.target && systemctl is-active getty.target && test ! -e /run/nologin")
        a.wait_for("test $(systemctl is-active raftd) = activating && grep kept /mnt/raftfs/file")
        b.boot()
        c.wait_for("grep kept /mnt/raftfs/.linearizable/file")

        hold = "exec 3</mnt/raftfs/file\nsleep infinity &>/dev/null &"
        for name in ("KILL", "SEGV"):
            pid = c.run(f"{hold}\npgrep -x raftfs").strip()
            c.run(f"kill -{name} {pid}")
            c.wait_for(f"test ! -e /proc/{pid} && systemctl is-active mnt-raftfs.mount && grep kept /mnt/raftfs/.linearizable/file")
        c.wait_for("journalctl -t raftfs -p err | grep 'restarting mnt-raftfs.mount'")
        c.run(f"{hold}\nsystemctl restart mnt-raftfs.mount\ngrep kept /mnt/raftfs/file")
        c.run(f"{hold}\napt-get purge -y raftd raftfs\ntest ! -e /mnt/raftfs")
        c.wait_for("! pgrep raft")

        a.run("raftctl member remove b")
        b.wait_for("! systemctl is-active raftd")
        b.attempt("systemctl start raftd")
        b.wait_for("systemctl is-failed raftd")  # a unit that waits for its restart is not failed


def follow_guide(heading, machines):
    """Runs the commands of a section of backup.md, on one machine after the other. The test takes the part of ssh."""
    named = {machine.name: machine for machine in machines}
    section = re.search(rf"^#+ {heading}\n(.*?)^##", (SOURCE / "doc/guide/backup.md").read_text(), re.DOTALL | re.MULTILINE)[1]
    section = re.sub(r"10\.0\.0\.(\d)", lambda found: machines[int(found[1]) - 1].address, section)
    blocks = re.findall(r"```sh\n *# On (.*?)\n(.*?)```", section, re.DOTALL)
    assert blocks
    for names, script in blocks:
        if names == "admin":
            for line in script.splitlines():
                source, first, target, second = re.fullmatch(r"ssh (\w) (.*) \| ssh (\w) (.*)", line.removesuffix(" &&")).groups()
                named[target].run(second, stdin=named[source].run(first))
        else:
            for name in re.split(", | and ", names):
                named[name].run(re.sub(r"(.*)# fails", r"if \1; then false; fi", script))


def publish_after_the_restore(publisher, hosts):
    """The backup has the limit 1. The hosts keep the later limit 2 until the guide's command publishes their directory."""
    publisher.wait_for(f"test $(raftctl rollout /app | grep -c 'keeps its files') = {len(hosts)}")
    for host in hosts:
        host.wait_for("grep -x 1 /mnt/raftfs/app/limit")
        assert host.run("cat /etc/app/limit") == "2"
    command = re.search(r"^raftctl publish .*", (SOURCE / "doc/guide/backup.md").read_text(), re.MULTILINE)[0]
    publisher.run(f"mkdir app\necho 1 >app/limit\n{command.replace('/web', '/app')} --soak 1s")


def test_the_recovery_guide_brings_every_kind_of_machine_back(shared, tmp_path):
    with containers.machines("abcde", tmp_path, shared) as made:
        a, b, c, d, e = made
        for machine in made:
            machine.run(install_command())
        a.run("raftctl init\nraftctl put /app/limit 1")
        for machine, options in ((b, []), (c, []), (d, ["--replica"]), (e, ["--mount-only"])):
            join(a, machine, *options)
            start_sync(machine)
        follow_guide("Save and verify a backup", made)
        for machine in (b, c):
            machine.run("systemctl stop raftd\nrm -r /var/lib/raftd/member")

        for heading in ("Lost quorum", "Restore from a backup"):
            follow_guide(heading, made)
            if heading == "Restore from a backup":
                publish_after_the_restore(a, made[1:])
            wait_for_limit(made[1:], 1)
            a.run("raftctl put /app/limit 2")
            wait_for_limit(made[1:], 2)
            follow_guide("Bring the other machines back", made)
            wait_until_all_are_connected([a, b, c])
            d.wait_for("systemctl status raftd | grep 'learner, 3 of 3'")
            a.wait_for("raftctl status --json >report || true\ngrep health report && ! grep machine_stranded report")


@pytest.mark.parametrize(("release", "commit", "units"), [("0.3.0", "d41f0b5", ()), ("0.4.0", "cd66bab", ("members", "renew", "signer"))])
def test_machines_of_a_release_follow_the_members_after_an_upgrade(shared, tmp_path, release, commit, units):
    for name in ("raftd", "raftfs", "raftctl"):
        programs.copy_for_all(programs.peer(f"{name}-{commit}"), shared / f"{name}-{release}")
    for directory in "old", "units":
        shutil.rmtree(shared / directory, ignore_errors=True)
    for unit in units:
        text = subprocess.check_output(["git", "show", f"{commit}:etc/raftfs-{unit}.service.in"], cwd=SOURCE, text=True)
        (shared / "units").mkdir(exist_ok=True)
        (shared / f"units/raftfs-{unit}.service").write_text(text.replace("@bindir@", "/usr/bin"))
    with containers.machines("abc", tmp_path, shared) as (a, b, c):
        a.run(f"cd {SHARED}\nrelease={release}\n{MAKE_RELEASE}")
        for machine in (a, c):
            machine.run(install_command("old"))
        a.run("raftctl init\nraftctl put /app/limit 1")
        join(a, c, "--mount-only")
        start_sync(c)
        for machine in (a, b, c):
            machine.run(install_command())
        join(a, b)
        c.wait_for(f"grep {b.address} /etc/raftfs/raftctl.env")
        b.run("raftctl member remove a")
        a.power_off()
        reboot([c])
        b.wait_for("raftctl put /app/limit 2")
        wait_for_limit([c], 2)
        c.run("systemctl is-active raftfs-members\nsystemctl is-active raftfs-renew\nraftctl renew")
        assert c.run("systemctl show --value -p MainPID raftfs-members") == "0\n"
        as_agent = "nsenter --mount --target $(systemctl show --value -p MainPID raftfs-renew)"
        b.run("systemctl stop raftfs-signer\nsystemctl restart raftfs-renew")
        b.wait_for("systemctl is-active raftfs-signer")  # the agent wants the signer, and does not wait for it
        b.run("raftctl rotate-ca")
        b.run(f"test -s /etc/raftd/ca.key\n{as_agent} test -s /etc/raftfs/mount.key\n{as_agent} test ! -e /etc/raftd/ca.key")
        through_signer = "env -C /proc/$(systemctl show --value -p MainPID raftfs-signer) cat root/etc/raftd/ca.key 2>&1"
        b.run(f"{{ {as_agent} setpriv --bounding-set=-all,+chown,+dac_read_search {through_signer} || true; }} | grep denied")
        c.run("raftctl get /app/limit")
