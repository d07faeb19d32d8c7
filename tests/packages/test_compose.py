# SPDX-License-Identifier: Apache-2.0
"""The image and the Compose example under podman, with the commands at the top of their files."""

import pathlib
import shlex
import subprocess

import pytest
from podman import EXAMPLES, RELEASED, apply_fs_group, header_commands, inspect, logs, make_context, podman, succeeds, wait_for

pytestmark = pytest.mark.full

IMAGE_BYTES_MAX = 60_000_000
RESTART = "docker compose down\ndocker compose up -d --wait"
MOUNTED = "/mnt/raftfs/.linearizable/limit"


def container(service):
    return podman("ps", "--all", "--quiet", f"--filter=label=com.docker.compose.service={service}").strip()


def inside(service, script):
    return podman("exec", container(service), "sh", "-ec", script)


def volume(service, path):
    return next(pathlib.Path(mount["Source"]) for mount in inspect(container(service))["Mounts"] if mount["Destination"] == path)


def wait_for_health(service, expected):
    def has_it():
        succeeds("healthcheck", "run", container(service))
        return inspect(container(service))["State"]["Health"]["Status"] == expected

    wait_for(f"{service} is {expected}", has_it)


def set_up(host, example=EXAMPLES):
    """Runs in a directory with the name that the file gives its project, which podman-compose 1.0 ignores."""
    host.run(f"mkdir ~/raftfs\ncd ~/raftfs\ncp {shlex.quote(str(example))}/*.yaml .")
    output = host.run(header_commands(example / "compose.yaml"))
    assert "c is one of 3 voting members" in output
    inside("a", "raftctl put /limit 10")
    return output


def assert_serves():
    wait_for("the cluster is healthy", lambda: succeeds("exec", container("c"), "raftctl", "status"))
    assert inside("c", "raftctl get /limit") == "10"


@pytest.mark.parametrize("options", [[], ["--user=1000670000:0", "--passwd=false", "--workdir=/tmp"]], ids=["raftd", "no account"])
def test_the_image_is_small_and_has_what_raftfs_runs(host, options):
    assert int(podman("image", "inspect", "--format={{.Size}}", "raftfs")) < IMAGE_BYTES_MAX
    name = podman("run", "--detach", "--read-only", "--cap-drop=all", *options, "raftfs").strip()
    wait_for("the default command serves", lambda: succeeds("exec", name, "/usr/bin/raftctl", "put", "/limit", "10"))
    make_key = "cd /tmp; ssh-keygen -q -t ed25519 -N '' -f key; chmod 640 key"  # as in a Secret
    podman("exec", "--user=0:0" if options else "--user=0:10001", name, "sh", "-ec", make_key)
    script = """cd /tmp; mkdir app; echo 1 >app/limit; echo "ci $(cat key.pub)" >signers
        raftctl publish app /app --sign key
        raftctl sync /app copy --once --allowed-signers signers --check 'grep 1 limit'
        /usr/bin/raftfs --version; fusermount3 --version; test -x /usr/sbin/raftd-restart -a -s /etc/ssl/certs/ca-certificates.crt
        grep ^ETCD_AUTO_COMPACTION_RETENTION /etc/default/raftd; test "$(id -u raftd)" = 10001"""
    podman("exec", name, "sh", "-ec", script)
    assert succeeds("exec", name, "whoami") == (not options)


def test_a_build_without_the_archive_says_where_to_put_it(images, tmp_path):
    command = ["podman", *shlex.split(header_commands(EXAMPLES / "Containerfile"))[1:]]
    done = subprocess.run(command, cwd=make_context(tmp_path), capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "put exactly one raftfs-*-linux-amd64.tar.gz at the top" in done.stdout + done.stderr


def test_the_cluster_is_secure_and_survives_new_containers_and_changed_volumes(host):
    assert "warning" not in set_up(host)
    stranger = ["curl", "--silent", "--noproxy", "*", "--cacert", volume("a", "/etc/raftfs") / "ca.pem", "https://127.0.0.1:2379/kv/limit"]
    assert subprocess.run(stranger, capture_output=True, check=False).stdout != b"10"
    root = ["--cert", volume("a", "/etc/raftfs") / "root.pem", "--key", volume("a", "/etc/raftfs") / "root.key"]
    assert subprocess.check_output([*stranger, *root]) == b"10"

    orphan = inside("a", "sleep 1d >/dev/null 2>&1 & echo $!").strip()
    inside("a", f"kill {orphan}")
    wait_for("the orphan is reaped", lambda: succeeds("exec", container("a"), "test", "!", "-e", f"/proc/{orphan}"))

    changed = [volume("b", path) for path in ("/var/lib/raftd", "/etc/raftd", "/etc/raftfs")]
    copied = volume("c", "/var/lib/raftd")
    host.run("docker compose down")
    for path in changed:
        (path / "lost+found").mkdir(0o700)
        apply_fs_group(path, 2000)
    subprocess.run(["chown", "-R", "1000:1000", copied], check=True)
    host.run("docker compose up -d --wait")
    assert_serves()


def test_a_member_is_unhealthy_while_raftd_fails_or_has_no_quorum(host):
    set_up(host)
    inside("c", "mv /etc/raftd/member.key /etc/raftd/away")
    host.run("docker compose restart c")
    wait_for("raftd fails", lambda: "raftd: it exited with status" in logs(container("c")))
    wait_for_health("c", "unhealthy")
    assert inspect(container("c"))["State"]["Health"]["Log"][-1]["Output"].startswith("raftd ")
    wait_for_health("a", "healthy")

    host.run("docker compose stop b")
    wait_for_health("a", "unhealthy")
    inside("c", "mv /etc/raftd/away /etc/raftd/member.key; raftctl service restart raftd")
    wait_for_health("a", "healthy")
    wait_for_health("c", "healthy")


def test_the_mount_returns_in_a_restarted_and_in_a_new_container(host):
    set_up(host)
    with_mount = header_commands(EXAMPLES / "mount.yaml")
    assert "limit" in host.run(with_mount).split()
    inside("a", "echo 11 >/mnt/raftfs/limit")
    podman("kill", container("b"))
    podman("start", container("b"))
    host.run("docker compose restart c")
    for service in "bc":
        wait_for_health(service, "healthy")
        assert inside(service, f"cat {MOUNTED}") == "11\n"
    host.run(with_mount)
    assert [inside(service, f"cat {MOUNTED}") for service in "abc"] == ["11\n"] * 3


def test_the_volumes_of_the_last_release_work_with_its_file_and_with_the_new_one(host):
    podman("tag", "raftfs:released", "raftfs")
    set_up(host, RELEASED)
    assert "0.5.0" in inside("a", "raftd --version")
    podman("tag", "raftfs:current", "raftfs")
    host.run(RESTART)
    assert_serves()
    assert "0.5.0" not in inside("a", "raftd --version")
    host.run(f"cp {shlex.quote(str(EXAMPLES))}/*.yaml .\n{RESTART}")
    assert_serves()

    # That release kept the mount's settings on a tmpfs. The setup commands write them again.
    host.run(header_commands(EXAMPLES / "compose.yaml").split("\n", 1)[1])
    host.run(header_commands(EXAMPLES / "mount.yaml"))
    assert [inside(service, f"cat {MOUNTED}") for service in "abc"] == ["10"] * 3
