# SPDX-License-Identifier: Apache-2.0
"""Under raftctl run, a daemon that the reload command of a sync has started outlives that sync."""

from deployments import remove_systemd, start

INSTALL = "raftctl sync /app /srv/app --reload 'sleep 1d & echo $! >/run/daemon.pid' --install app"


def test_a_daemon_outlives_a_restart_and_a_repeated_installation(machines):
    remove_systemd(machines, "a")
    start(a := machines["a"])
    daemon = a.run(f"raftctl init --no-mount\nraftctl put /app/limit 1\n{INSTALL}\ncat /run/daemon.pid").split()[-1]
    for command in "raftctl service restart raftfs-sync@app", INSTALL:
        a.run(f"{command}\ngrep -q 'S (sleeping)' /proc/{daemon}/status")
