# SPDX-License-Identifier: Apache-2.0
"""doc/etcd/migrating.md: three members with users move from etcd to raftd and back."""

import programs
from waiting import wait_until

# The shell function stands in for etcd.service.
INSTALL_ETCD = """
cp {etcd} /usr/local/bin/etcd
cp {etcdutl} /usr/local/bin/etcdutl
id etcd || useradd --system etcd
install -d -o etcd -m 700 /var/lib/etcd
cat >/etc/default/etcd <<END
ETCD_NAME={name}
ETCD_DATA_DIR=/var/lib/etcd
ETCD_LISTEN_CLIENT_URLS=http://{address}:2379
ETCD_ADVERTISE_CLIENT_URLS=http://{address}:2379
ETCD_LISTEN_PEER_URLS=http://{address}:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://{address}:2380
ETCD_INITIAL_CLUSTER=a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380
ETCD_BCRYPT_COST=4
END
systemctl() {{
    case $* in
    "enable --now etcd")
        (set -a; . /etc/default/etcd; exec setpriv --reuid=etcd --regid=etcd --clear-groups etcd >>etcd.log 2>&1) &
        etcd_pid=$! ;;
    "disable --now etcd") kill $etcd_pid; wait $etcd_pid || true ;;
    *) command systemctl "$@" ;;
    esac
}}
systemctl enable --now etcd
"""
FILL = """
etcdctl put /app/limit 10
etcdctl put /app/limit 11
etcdctl put /app/owner a --lease="$(etcdctl lease grant 86400 | cut -d' ' -f2)"
etcdctl user add root:secret
etcdctl user grant-role root root
etcdctl auth enable
export ETCDCTL_USER=root:secret
"""


def wait_ready(admin):
    wait_until("all members are healthy", lambda: admin.run("if etcdctl endpoint health >/dev/null 2>&1; then echo yes; fi"))


def test_a_cluster_moves_to_raftd_and_back(page, machines):
    peers = {"etcd": programs.peer("etcd-3.7.1"), "etcdutl": programs.peer("etcdutl-3.7.1")}
    admin, migrating = machines["admin"], page("migrating.md")
    for number, name in enumerate("abc", 1):
        machines[name].run(INSTALL_ETCD.format(name=name, address=f"10.0.0.{number}", **peers))
    admin.run("export ETCDCTL_ENDPOINTS=http://10.0.0.1:2379,http://10.0.0.2:2379,http://10.0.0.3:2379")
    wait_ready(admin)
    admin.run(FILL)

    migrating.run(machines, until="From raftd to etcd")
    assert '"Key" : "/app/owner"' in admin.run("cat keys-in-etcd")
    admin.run("etcdctl put /app/limit 12")

    migrating.run(machines)
    assert [admin.run(f"etcdctl get --print-value-only --rev={revision} /app/limit") for revision in (2, 3, 5)] == ["10\n", "11\n", "12\n"]
    admin.run("unset ETCDCTL_USER\netcdctl get /app/limit  # fails")
