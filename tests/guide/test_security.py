# SPDX-License-Identifier: Apache-2.0
"""doc/guide/security.md: users get and lose their rights, and a renewal and a new CA take effect without a restart."""

from walkthrough import init_cluster, stored, wait_for

SERVED_CERTIFICATE = "openssl s_client -connect 10.0.0.1:2379 -cert /etc/raftfs/root.pem -key /etc/raftfs/root.key | openssl x509"


def test_users_and_renewal(page, machines):
    security, a = page("security.md"), machines["a"]
    init_cluster(machines)
    a.run("cp /etc/raftd/member.pem old.pem")
    security.run(machines, until="Replace the CA")
    assert "the programs of these users: report;" in security.run(machines)
    a.run("openssl verify -CAfile /etc/raftd/ca.pem old.pem  # fails")
    a.run("cmp old.pem /etc/raftd/member.pem  # fails\nopenssl verify -x509_strict -CAfile /etc/raftd/ca.pem /etc/raftd/member.pem")
    wait_for(a, f"{SERVED_CERTIFICATE} | cmp - /etc/raftd/member.pem")
    machines["b"].run("flock /mnt/raftfs/app/lock sh -c 'echo 11 >/mnt/raftfs/app/limit'")
    assert stored(a, "/app/limit") == "11"
