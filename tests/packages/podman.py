# SPDX-License-Identifier: Apache-2.0
"""podman with runc, and the images that examples/container needs. All its state is in the namespaces of tests/isolate."""

import contextlib
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys

import pages
import programs
import pytest
import roots
from containers import BUILD_SECONDS, CGROUPS
from waiting import wait_until

EXAMPLES = pages.SOURCE / "examples/container"
RELEASED = pages.SOURCE / "tests/released/f649e04"
PRIVATE = ("/run", "/var/lib", "/var/cache", "/dev/shm")
# There is no systemd here, and crun rejects hybrid cgroups.
SETTINGS = """
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
image_copy_tmp_dir = "/run"
[containers]
log_driver = "k8s-file"
http_proxy = false
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
"""
BASE = "docker.io/library/debian:13-slim"
# The official image keeps its temporary files in /var/cache/nginx.
NGINX = f"""FROM {BASE}
RUN apt-get install -y --no-install-recommends nginx-light && rm -r /var/lib/nginx && ln -s /var/cache/nginx /var/lib/nginx
"""
RELEASED_IMAGE = f"""FROM localhost/raftfs:current
COPY . /
COPY --from={BASE} /usr/lib/x86_64-linux-gnu/libm.so.6 /released/
ENV LD_LIBRARY_PATH=/released
"""
GLIBC = ("libc.so.6", "libm.so.6")


def podman(*words, cwd=None, stdin=None):
    """Returns the output of a command that must succeed."""
    command = ["podman", *map(str, words)]
    done = subprocess.run(command, cwd=cwd, input=stdin, capture_output=True, text=True, timeout=BUILD_SECONDS, check=False)
    assert done.returncode == 0, f"{shlex.join(command)}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def succeeds(*words):
    return subprocess.run(["podman", *map(str, words)], capture_output=True, check=False).returncode == 0


def inspect(container):
    return json.loads(podman("container", "inspect", container))[0]


def logs(*containers):
    """Returns the output of these containers, or of all."""
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    names = containers or podman("ps", "--all", "--format={{.Names}}").split()
    return "".join(f"{name}:\n" + subprocess.run(["podman", "logs", name], text=True, check=False, **streams).stdout for name in names)


def wait_for(what, claim):
    return wait_until(lambda: f"{what}\n{logs()}", claim)


def apply_fs_group(volume, group):
    """Does what a kubelet does to a volume before each start of a pod."""
    script = f"chgrp -hR {group} . && chmod -R ug+rwX . && find . -type d -exec chmod g+s {{}} +"
    subprocess.run(script, shell=True, cwd=volume, check=True)


@contextlib.contextmanager
def engine():
    roots.require("podman", "podman-compose", "runc", "catatonit")
    pytest.importorskip("yaml", reason="no python3-yaml (scripts/install-deps --full-tests)")
    if not os.environ.get("RAFTFS_PID_NAMESPACE"):
        pytest.skip("podman runs only in the namespaces of tests/isolate")
    roots.release_file("raftfs-*-linux-amd64.tar.gz")
    base = roots.peer_root("debian-image")
    with contextlib.ExitStack() as stack:
        for path in PRIVATE:  # they stay until the namespace ends, because a dying container still runs podman
            subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "podman", path], check=True)
        pathlib.Path("/run/containers.conf").write_text(SETTINGS)
        stack.enter_context(pytest.MonkeyPatch.context()).setenv("CONTAINERS_CONF", "/run/containers.conf")
        stack.callback(remove_cgroups)
        stack.callback(succeeds, "rm", "--all", "--force", "--depend", "--time=0")
        subprocess.run(["tar", "-C", base, "-cf", "/run/base.tar", "."], check=True)
        podman("import", "--change=ENV PATH=/usr/sbin:/usr/bin", "/run/base.tar", BASE)
        yield


def remove_cgroups():
    """The cgroups are all that podman has outside the namespaces. One that has processes cannot be removed."""
    for top in [CGROUPS / "libpod_parent", *CGROUPS.glob("*/libpod_parent")]:
        for directory, _, _ in os.walk(top, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(directory)


def remove_containers():
    podman("stop", "--all", "--time=0")
    podman("pod", "rm", "--all", "--force")
    podman("rm", "--all", "--force", "--time=0")
    podman("volume", "rm", "--all", "--force")
    podman("network", "prune", "--force")


def make_context(directory):
    """Copies what the image's build needs from the source tree."""
    shutil.copytree(EXAMPLES, directory / "examples/container")
    shutil.copy(pages.SOURCE / ".dockerignore", directory)
    return directory


def header_commands(path):
    """Returns the commands in the comment at the top of a file."""
    return "\n".join(line.lstrip("# ") for line in path.read_text().splitlines() if line.startswith("#     docker "))


def build_release_image(tag, commit, directory):
    (directory / "usr/bin").mkdir(parents=True)
    (directory / "released").mkdir()
    for name in "raftd", "raftctl", "raftfs":
        program = programs.copy_for_all(programs.peer(f"{name}-{commit}"), directory / "usr/bin" / name)
        for words in map(str.split, subprocess.check_output(["ldd", program], text=True).splitlines()):
            if words[1] == "=>" and words[0] not in GLIBC:
                shutil.copy(words[2], directory / "released")
    podman("build", f"--tag=raftfs:{tag}", "--file=-", directory, stdin=RELEASED_IMAGE)


def build_images(directory):
    """Builds the images raftfs:current, raftfs:previous, raftfs:released with the programs of 0.5.0, and nginx."""
    top = make_context(directory / "top")
    (top / "build-release").mkdir()
    shutil.copy(roots.release_file("raftfs-*-linux-amd64.tar.gz"), top / "build-release")
    podman(*shlex.split(header_commands(EXAMPLES / "Containerfile"))[1:], cwd=top)
    podman("tag", "raftfs", "raftfs:current")
    build_release_image("previous", "e79a464", directory / "previous")
    build_release_image("released", "f649e04", directory / "released")
    podman("build", "--tag=docker.io/library/nginx:stable", "--file=-", top, stdin=NGINX)


def open_shell(directory, cwd):
    """Returns a shell in which docker and kubectl are the programs of stand_ins.py."""
    commands = directory / "bin"
    commands.mkdir()
    for name in "docker", "kubectl":
        words = shlex.join([sys.executable, str(pathlib.Path(__file__).with_name("stand_ins.py")), name])
        (commands / name).write_text(f'#!/bin/sh\nexec {words} "$@"\n')
        (commands / name).chmod(0o755)
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    environment.update(PATH=f"{commands}:{os.environ['PATH']}", HOME=str(directory), KUBELET_DIR=str(directory / "kubelet"))
    return pages.Shell(directory / "shell", cwd, environment)
