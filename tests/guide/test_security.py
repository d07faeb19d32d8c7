# SPDX-License-Identifier: Apache-2.0
"""doc/guide/security.md: mounts authenticate, and renewal and revocation take effect without a restart."""

import pytest
from walkthrough import install_certificate, set_up, stored, succeeds, wait_for

PROBE = "curl -fsS --cacert ca.pem --cert {user}.pem --key {user}.key https://10.0.0.{member}:2379/livez"
SERVED_CERTIFICATE = "openssl s_client -connect 10.0.0.1:2379 -cert root.pem -key root.key | openssl x509"


@pytest.mark.full
def test_mounts_renewal_and_revocation(page, machines):
    security, admin = page("security.md"), machines["admin"]
    set_up(page("production.md"), security, machines)
    security.run(machines, until="Revoke a certificate")
    machines["b"].run("flock /mnt/raftfs/app/lock sh -c 'echo 11 >/mnt/raftfs/app/limit'")
    assert stored(machines, "/app/limit") == "11"

    install_certificate(machines["a"])
    wait_for(admin, f"{SERVED_CERTIFICATE} | cmp - a.pem")

    assert succeeds(admin, PROBE.format(user="web", member=1))
    security.run(machines)
    for member in 1, 2, 3:
        wait_for(admin, "! " + PROBE.format(user="web", member=member))
        admin.run(PROBE.format(user="root", member=member))
