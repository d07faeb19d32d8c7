# SPDX-License-Identifier: Apache-2.0
"""raftctl sync --install, under the stand-in for systemd and under raftctl run."""

import shlex

import network
import pytest
import tiers
from deployments import remove_systemd, set_up, start
from waiting import wait_until
from walkthrough import install, refusal, succeeds, wait_for

SETTINGS = "/etc/raftfs/sync/app.env"
# Each has characters that a settings file must quote.
CHECKS = [r"""grep -qv '^b\(a\)d$' limit # "no" `bad` $values""", 'test -s "$RAFTFS_DIR/limit" &&\n\ttest "$(printf \'\\101\')" = A']


@pytest.fixture(params=["run", pytest.param("systemd", marks=pytest.mark.full)])
def host(request, machines):
    if request.param == "run":
        remove_systemd(machines, "a")
        start(machines["a"])
    else:
        install(machines, "a")
    machines["a"].run("raftctl init\nraftctl put /app/limit 1")
    return machines["a"]


def test_the_unit_runs_the_options_of_the_command_line(host):
    checks = " ".join(f"--check {shlex.quote(check)}" for check in CHECKS)
    command = f"raftctl sync /app 'my app' {checks} --chmod F640 --in-place --health true --settle 0s --install app"
    for _ in range(2):
        assert "raftfs-sync@app.service is enabled, and runs revision" in host.run(command)
        assert host.run(f"stat -c %a 'my app/limit' {SETTINGS}\nls /etc/raftfs/sync") == "640\n600\napp.env\n"
    for value in "bad", "":
        host.run(f"mkdir -p next\nprintf %s '{value}' >next/limit")
        assert "check failed" in refusal(host, "raftctl publish next /app --wait")
    host.run("echo 2 >next/limit\nraftctl publish next /app --wait\ngrep -x 2 'my app/limit'")

    host.run(f"echo ZONE=east >>{SETTINGS}")
    assert "app.env.old" in host.run("raftctl sync /app/limit /srv/limit --install app")
    host.run(f"grep -x 2 /srv/limit\ngrep ZONE=east {SETTINGS}.old")
    assert "my app" not in host.run("raftctl rollout /app --json\nls -A | grep sync || true")


def test_the_unit_gets_the_options_that_variables_have_set(host):
    command = "ETCDCTL_CHECK='grep -x 2 limit' raftctl sync /app /srv/app --reload=first --reload=true --install app"
    assert "check failed" in refusal(host, command)
    assert host.run(f"grep -v '^#\\|^ETCDCTL_.*_TIMEOUT' {SETTINGS}").splitlines() == [
        "SYNC_PATH='/app'",
        "SYNC_DIR='/srv/app'",
        "SYNC_CHECK='grep -x 2 limit'",
        "SYNC_RELOAD='true'",
    ]


def test_a_sync_that_does_not_work_fails_the_installation(host):
    for options, status in ("--install a/b", 2), ("--install app --once", 2), ("--install app --endpoints 127.0.0.1:1", 1):
        refusal(host, f"ETCDCTL_COMMAND_TIMEOUT=1s raftctl sync /app /srv/app {options}", status)
    host.run("test ! -e /etc/raftfs/sync")
    assert "does not stay up" in refusal(host, "raftctl sync /app /srv/app --allowed-signers missing --install app")
    assert "health check failed" in refusal(host, "raftctl sync /app /srv/app --health false --install app")
    host.run("raftctl sync --uninstall app")
    assert "check failed" in refusal(host, "raftctl sync /app /srv/other --check 'grep -x 2 limit' --install app")
    host.run("raftctl put /app/limit 2")
    wait_for(host, "grep -x 2 /srv/other/limit")


def test_the_report_of_another_sync_on_the_host_proves_nothing(host):
    host.run("raftctl sync /app /srv/first --install first")
    assert "health check failed" in refusal(host, "raftctl sync /app /srv/second --health false --install second")


def test_a_working_unit_survives_settings_that_do_not_work(host):
    host.run(f"raftctl put /db/key 1\nraftctl sync /app /srv/app --install app\ncp {SETTINGS} before\ntouch /srv/taken")
    for arguments in "/ap /srv/app", "/app /svr/app", "/app /srv/app --allowed-signers missing":
        assert "keeps running as it is" in refusal(host, f"raftctl sync {arguments} --install app")
    for limit, arguments in enumerate(("/db /srv/db --check false", "/db /srv/app --health false", "/app /srv/taken"), 2):
        assert "previous settings again" in refusal(host, f"raftctl sync {arguments} --install app")
        host.run(f"cmp {SETTINGS} before\nraftctl put /app/limit {limit}")
        wait_for(host, f"grep -x {limit} /srv/app/limit")
        assert "/srv" not in host.run("raftctl rollout /db --json || true")


@pytest.mark.full
def test_a_replacement_waits_for_a_large_tree_on_a_slow_link(machines):
    """The tree needs 72 seconds, and the fixed part of the wait is one minute."""
    if reason := network.why_not_limited():
        pytest.skip(reason)
    a, b = set_up(machines, b="--mount-only")
    a.run("mkdir large\nhead -c 9000000 /dev/urandom | split -b 500000 - large/\nraftctl publish large /large")
    b.run("raftctl sync /app /srv/app --install app")
    machines.hosts["b"].limit(1)
    b.run("{ raftctl sync /large /srv/large --exec-timeout 10ms --install app || true; touch ended; } >install.log 2>&1 &")
    wait_until("the installation ends", lambda: succeeds(b, "test -e ended"), 600)
    assert "is enabled, and runs revision" in b.run("cat install.log")
    assert b.run("cat /srv/large/* | cksum") == a.run("cat large/* | cksum")


def test_uninstall_releases_the_files_and_the_report(host):
    host.run("mkdir /srv/etc\necho packaged >/srv/etc/limit\nraftctl put /new/limit 2")
    host.run("raftctl sync /app /srv/etc --in-place --force --name first --install app\nraftctl sync /app/limit /srv/file --install file")
    successor = "raftctl sync /new /srv/etc --in-place --force --once"
    assert "/app" in refusal(host, successor)
    for arguments, status in ("../app", 2), ("app /app /srv/etc", 2), ("app --install app", 2), ("ap", 1):
        refusal(host, f"raftctl sync --uninstall {arguments}", status)
    host.run("echo hotfix >/srv/etc/limit\nraftctl sync /app /srv/etc --in-place --name first --install app")
    assert "had replaced are in" in host.run("raftctl sync --uninstall app")
    host.run("grep -r hotfix /srv/.etc.sync*/edits")
    listed = host.run("raftctl rollout /app --json")
    assert "first" not in listed and "a:limit" in listed
    host.run(f"grep -x 1 /srv/etc/limit\ngrep -r packaged /srv/.etc.sync*/original\n{successor}\ngrep -x 2 /srv/etc/limit")

    host.run("printf 'ETCDCTL_ENDPOINTS=127.0.0.1:1\\nETCDCTL_COMMAND_TIMEOUT=1s\\n' >>/etc/raftfs/sync/file.env")
    assert "rollout --forget" in host.run("raftctl sync --uninstall file")
    assert host.run("ls /etc/raftfs/sync\ntest ! -e /srv/.file.sync\ncat /srv/file") == "1"


def test_a_unit_that_ends_at_its_start_gives_its_error(host):
    command = "raftctl sync /app /srv/app --install app"
    host.run(f"raftctl put /db/key 1\n{command}\nraftctl sync /db /srv/app --install app\n{command}")
    for mistake in "raftctl sync --uninstall app", "raftctl sync /db /srv/db --install app":
        host.run(mistake)
        assert "does not stay up: /srv/app/limit was not created by raftctl sync" in refusal(host, command)
        host.run(f"{command} --force")


def test_a_host_in_a_wave_can_repeat_its_installation(host):
    command = "raftctl sync /app /srv/app --health true --install app"
    host.run(f"{command}\nmkdir next\necho 2 >next/limit\nraftctl publish next /app --waves 1 --soak 1d >waves.log 2>&1 &")
    wait_for(host, "grep soaking waves.log")
    assert "is enabled, and runs revision" in host.run(command)
    host.run("grep -x 2 /srv/app/limit\nraftctl rollout /app --abort")


def test_uninstall_in_a_wave_names_the_unpublished_version(host):
    command = "raftctl sync /app /srv/app"
    host.run(f"{command} --install app\nmkdir next\necho 2 >next/limit\nraftctl publish next /app --waves 1 --soak 1d >waves.log 2>&1 &")
    wait_for(host, "grep soaking waves.log")
    assert "/srv/app keeps the unpublished version" in host.run("raftctl sync --uninstall app 2>&1")
    host.run(f"grep -x 2 /srv/app/limit\n{command} --once --force\ngrep -x 1 /srv/app/limit")


@pytest.mark.parametrize("mistake", tiers.variants(["/app --check false", "/app --reload false", "/ap"], ["/app --check false"]))
def test_settings_that_have_never_worked_do_not_come_back(host, mistake):
    refusal(host, f"raftctl sync {mistake} /srv/app --install app")
    assert "keeps trying" in refusal(host, "raftctl sync /app /srv/app --reload 'grep -x 2 /srv/app/limit' --install app")
    host.run("raftctl put /app/limit 2")
    wait_for(host, "grep -x 2 /srv/app/limit && raftctl rollout /app | grep applied")
    assert "/srv" not in host.run("raftctl rollout /ap --json || true")
