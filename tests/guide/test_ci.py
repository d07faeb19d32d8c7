# SPDX-License-Identifier: Apache-2.0
"""ci.md leads from a new cluster to signed rollouts from a CI job."""

import shutil

import machines as machines_module
import pages
import pytest
from walkthrough import install, refusal, wait_for

HOSTS = ["web1", "web2", "web3", "web4"]
ADDRESSES = machines_module.ADDRESSES | {name: f"10.0.0.{number}" for number, name in enumerate([*HOSTS, "ci", "cloud1"], 21)}
PUBLISH = "raftctl publish app /app --chmod D750,F640"
SIGNED_WAVES = f"{PUBLISH} --sign ~/secrets/signing-key --waves 1,100% --soak 1s"
SYNC = "raftctl sync --allowed-signers /etc/raftfs/allowed_signers --owner root:daemon"
NEW_KEY = """ssh-keygen -q -t ed25519 -N '' -f ~/new-key
echo "oncall@example.com $(cat ~/new-key.pub)" >~/new-signers"""

pytestmark = pytest.mark.skipif(not shutil.which("git") or not shutil.which("ssh-keygen"), reason="no git or no ssh-keygen")


def start_cluster(machines):
    """Runs only the first block of production.md, as a reader who returns at once."""
    install(machines, "abc")
    machines["admin"].run(pages.read_blocks(pages.find("production.md"))[0].code)


def running(machines):
    return [machines[name].run("cat /run/app.workers").strip() for name in HOSTS]


def check_failing_hosts(machines):
    ci, web4 = machines["ci"], machines["web4"]
    web4.run("touch /etc/app/stray")  # this host now rejects every version
    assert "not covered: host web4 " in ci.run(f"echo 30 >app/workers\n{SIGNED_WAVES} --canary web3 --max-failed 1")
    assert running(machines) == ["30", "30", "30", "10"]
    web4.run("rm /etc/app/stray\nsystemctl reload raftfs-sync@app")
    wait_for(ci, "raftctl rollout /app --wait")
    assert "host web3 " in refusal(ci, f"echo 0 >app/workers\n{SIGNED_WAVES} --canary web3 --max-failed 1")


def check_second_service(machines):
    machines["ci"].run("mkdir cache\necho 64 >cache/megabytes\nraftctl publish cache /cache --sign ~/secrets/signing-key")
    assert machines["web1"].run(f"{SYNC} /cache /etc/cache --install cache >/dev/null 2>&1\ncat /etc/cache/megabytes") == "64\n"
    machines["web1"].run("raftctl sync --uninstall cache")
    machines["a"].run("raftctl user revoke --group web /cache\nraftctl user revoke ci /cache\nraftctl rm --recursive /cache")


def check_ephemeral_host(machines):
    ci, cloud1 = machines["ci"], machines["cloud1"]
    machines["admin"].run("ssh a raftctl invite auto --mount-only --prefix /app --uses 500 >auto\nscp auto allowed_signers cloud1:")
    cloud1.run(f"raftctl join --no-mount auto\nmv allowed_signers /etc/raftfs/\n{SYNC} /app /etc/app --ephemeral --install app")
    assert cloud1.run("cat /etc/app/workers") == "30\n"
    machines.power_off("cloud1")
    assert "applied on 4 hosts" in ci.run(f"echo 40 >app/workers\n{SIGNED_WAVES}")
    assert "cloud1" not in ci.run("raftctl rollout /app")


def check_new_key(machines):
    ci, admin = machines["ci"], machines["admin"]
    ci.run(NEW_KEY)
    admin.run("scp ci:new-signers .")
    for name in HOSTS:
        admin.run(f"ssh {name} 'cat >>/etc/raftfs/allowed_signers' <new-signers")
    ci.run(f"echo 25 >app/workers\n{PUBLISH} --sign ~/new-key --wait")
    for name in HOSTS:
        machines[name].run("sed -i '/^ci@example.com /d' /etc/raftfs/allowed_signers\nsystemctl reload raftfs-sync@app")
    assert running(machines) == ["25"] * 4 and ci.run("raftctl rollout /app").count(" oncall@example.com ") == 4
    assert "rejected" in refusal(ci, f"echo 26 >app/workers\n{SIGNED_WAVES}")


@pytest.mark.parametrize("machines", [ADDRESSES], indirect=True, ids=["fleet"])
def test_the_page(page, machines):
    guide, a, ci = page("ci.md"), machines["a"], machines["ci"]
    start_cluster(machines)
    machines.serve_ssh(*HOSTS)
    print(guide.run(machines, until="In an emergency"))
    assert running(machines) == ["20"] * 4
    assert ci.run("raftctl rollout /app").count(" ci@example.com ") == 4
    commit = ci.run("git rev-parse HEAD")[:12]
    assert f"/app/workers\t{commit} Add workers for the sale\n" in ci.run("raftctl log /app")
    assert machines["web1"].run("stat -c '%a %G' /etc/app/workers\nmountpoint -q /mnt/raftfs  # fails") == "640 daemon\n"
    assert a.run("stat -c %a /mnt/raftfs/.linearizable/app/workers") == "640\n"
    assert machines["admin"].run("stat -c %a invitation") == "600\n"
    refusal(ci, "raftctl put /other 1")

    assert "-10\n+30\n" in guide.run(machines)
    assert running(machines) == ["10"] * 4
    assert ci.run("raftctl log /app --limit 1").endswith("\tThe database cannot take the load\n")
    assert "signature" in refusal(ci, f"echo 21 >app/workers\n{PUBLISH} --waves 1,100%")

    assert "ci.pem" in ci.run("raftctl renew-certificate ci ~/secrets --force")
    a.run("rm -r secrets\nraftctl certificate ci secrets --renewable\nscp secrets/ci.pem secrets/ci.key ci:secrets/")
    assert ci.run("raftctl get /app/workers") == "10\n"

    check_failing_hosts(machines)
    check_second_service(machines)
    check_ephemeral_host(machines)
    check_new_key(machines)


def test_a_signature_verifies_without_raftctl(mounted):
    mounted.run("""ssh-keygen -q -t ed25519 -N '' -f key
echo "ci@example.com $(cat key.pub)" >allowed_signers
mkdir source
echo 'min_version = 1.3' >source/tls.conf
raftctl publish source /prod --sign key
raftctl sync /prod prod --once --allowed-signers allowed_signers""")
    assert 'Good "raftfs-tree" signature for ci@example.com' in pages.Page(pages.SOURCE / "doc/formats/signature.md").run(mounted)
    mounted.run("raftctl put /prod/tls.conf 'min_version = 1.0'")
    assert "/prod/ is altered" in refusal(mounted, "raftctl verify /prod --allowed-signers allowed_signers")
    mounted.run("raftctl undo /prod --edits\nraftctl verify /prod --allowed-signers allowed_signers")


@pytest.mark.full
@pytest.mark.parametrize("machines", [ADDRESSES], indirect=True, ids=["fleet"])
def test_hosts_in_use_go_through_a_bad_edit_and_an_outage(machines):
    guide, a, ci = pages.Page(pages.find("ci.md")), machines["a"], machines["ci"]
    start_cluster(machines)
    machines.serve_ssh(*HOSTS)
    guide.run(machines, until="3. Add the hosts")
    machines["admin"].run(guide.remaining.pop(0).code)
    sync = guide.remaining.pop(0).code
    for name in HOSTS:
        machines[name].run("mkdir /etc/app\necho 5 | tee /etc/app/workers /run/app.workers")
        assert "--force" in refusal(machines[name], sync)
        machines[name].run(f"grep -x 5 /etc/app/workers\n{sync} --force")
    assert running(machines) == ["10"] * 4

    a.run("echo 0 >/mnt/raftfs/app/workers\nsystemctl stop mnt-raftfs.mount")
    wait_for(ci, "raftctl rollout /app | grep -c '^web.*altered' | grep -x 4")
    for name in "abc":
        machines[name].run("systemctl stop raftd")
    machines["web1"].run("systemctl restart raftfs-sync@app")
    ci.run(f"{SIGNED_WAVES}  # fails")
    assert running(machines) == ["10"] * 4
    for name in "abc":
        machines[name].run("systemctl start raftd &")
    wait_for(a, "raftctl undo /app --edits && raftctl rollout /app --wait")
    guide.run(machines, until="In an emergency")
    assert running(machines) == ["20"] * 4
