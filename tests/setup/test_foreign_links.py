# SPDX-License-Identifier: Apache-2.0
"""Root does not write through a link that it finds in a directory of another user."""

from deployments import set_up
from walkthrough import wait_for


def test_links_in_the_directory_of_a_service_lead_nowhere(machines):
    (a,) = set_up(machines)
    a.run("cd /srv\nraftctl user add app /app --no-password\nraftctl certificate app tls --renewable\nchown -R 65534 tls")
    a.run("echo kept >other\nchmod 600 other")
    check = 'test "$(cat other) $(stat -c %u:%a other)" = "kept 0:600"'
    for name, command in (
        ("app.pem", "renew-certificate app tls --force"),
        ("ca.pem", "certificate app tls --renewable"),
        ("backup", "snapshot save tls/backup"),
    ):
        for link in "ln -s", "ln":
            a.run(f"{link} /srv/other tls/{name}.part\nraftctl {command}\n{check}\ntest ! -L tls/{name}")

    a.run("ln -s /srv/other tls/log\nchown -h 65534 tls/log")
    ports = "--listen-client-urls http://127.0.0.1:3379 --advertise-client-urls http://127.0.0.1:3379 --listen-peer-urls http://127.0.0.1:3380"
    a.run(f"raftd --data-dir data {ports} --log-outputs tls/log 2>errors &")
    wait_for(a, "grep 'symbolic links' errors")
    a.run(check)
