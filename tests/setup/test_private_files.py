# SPDX-License-Identifier: Apache-2.0
"""What another local account can read on a host: publish --chmod, and --no-mount of join and init."""

import shutil

import pytest
from deployments import AS_USER, remove_systemd, start
from walkthrough import install, refusal, succeeds, wait_for

OTHER = AS_USER(4711)
SECRET = "/mnt/raftfs/app/secret"
REPOSITORY = """mkdir app
echo hunter2 >app/secret
git init -q app
git -C app add .
git -C app -c user.name=test -c user.email=test@example.com commit -qm add
ssh-keygen -q -t ed25519 -N '' -f key
echo "ci $(cat key.pub)" >signers"""


def is_mounted(machine):
    return succeeds(machine, "mountpoint /mnt/raftfs")


def test_a_published_mode_keeps_other_accounts_out_of_the_mount(machines):
    if not shutil.which("git") or not shutil.which("ssh-keygen"):
        pytest.skip("no git or no ssh-keygen")
    install(machines, "a")
    a = machines["a"]
    a.run(f"raftctl init\n{REPOSITORY}")
    old = a.run("raftctl publish app /app --git HEAD --sign key").split()[1].rstrip(":")
    wait_for(a, f"{OTHER} grep hunter2 {SECRET}")

    a.run("raftctl publish app /app --git HEAD --sign key --chmod F600\nraftctl verify /app --allowed-signers signers")
    wait_for(a, f"stat -c %a {SECRET} | grep -x 600")
    for path in SECRET, f"/mnt/raftfs/.revisions/{old}/app/secret", "/mnt/raftfs/app/.raftfs-signature":
        assert "Permission denied" in refusal(a, f"cat {path} >/dev/null && {OTHER} cat {path}")
    assert a.run("raftctl sync /app /srv/app --once --allowed-signers signers >log\nstat -c %a /srv/app/secret") == "600\n"

    a.run("mkdir -p -m 700 odd/private\necho hunter2 >odd/private/%empty\nraftctl publish odd /odd --sign key")
    assert a.run("stat -c %a /mnt/raftfs/.linearizable/odd/.raftfs-signature") == "600\n"


@pytest.mark.parametrize("manager", ["run", pytest.param("systemd", marks=pytest.mark.full)])
def test_a_machine_remembers_that_it_does_not_mount(machines, manager):
    def boot(name):
        if manager == "run":
            start(machines[name])
        else:
            machines[name].run("systemctl --no-block default")

    (remove_systemd if manager == "run" else install)(machines, "ab")
    boot("a")
    boot("b")
    a, b = machines["a"], machines["b"]
    for command in "raftctl init --no-mount", "raftctl init":
        assert "is not mounted, because of --no-mount" in a.run(command)
        assert not is_mounted(a)
    a.run("raftctl put /app/secret hunter2")
    b.run("ssh a raftctl invite web --mount-only >invitation")
    for command in "raftctl join invitation --no-mount", "raftctl join invitation", "raftctl renew":
        b.run(command)
        assert not is_mounted(b)
    b.run("raftctl sync /app /srv/app --chmod F600 --install app\ngrep hunter2 /srv/app/secret")
    assert "Permission denied" in refusal(b, f"{OTHER} cat /srv/app/secret")
    assert "only root may use" in refusal(b, f"{OTHER} raftctl get /app/secret")

    b.run(f"raftctl join invitation --no-mount=false\n{OTHER} grep hunter2 {SECRET}")
    b.run("raftctl join invitation --no-mount")
    assert not is_mounted(b)
    assert "mnt-raftfs" not in b.run("find /etc/raftfs /etc/systemd/system/guide.target.wants 2>/dev/null || true")  # for the next boot

    b.run(f"{'raftctl service enable' if manager == 'run' else 'systemctl enable --now'} mnt-raftfs.mount\ngrep hunter2 {SECRET}")
    assert "is mounted, although" in b.run("raftctl join invitation")
