# SPDX-License-Identifier: Apache-2.0
"""raftctl sync --install, under the stand-in for systemd and under raftctl run."""

import shlex

import pytest
from test_run import remove_systemd, start
from walkthrough import install, refusal, wait_for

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
    assert "check failed" in refusal(host, "raftctl sync /app /srv/other --check 'grep -x 2 limit' --install app")
    host.run("raftctl put /app/limit 2")
    wait_for(host, "grep -x 2 /srv/other/limit")


def test_the_report_of_another_sync_on_the_host_proves_nothing(host):
    host.run("raftctl sync /app /srv/first --install first")
    assert "health check failed" in refusal(host, "raftctl sync /app /srv/second --health false --install second")
