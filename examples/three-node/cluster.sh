# SPDX-License-Identifier: Apache-2.0
# Settings and functions that the scripts in this directory source. The members are called a, b and c.
#     DEMO_DIR    the directory for data, logs and mounts     (default: /tmp/raftfs-three-node-UID)
#     DEMO_PORT   client ports are PORT+1 to PORT+3, and peer ports PORT+11 to PORT+13     (default: 23790)
#     RAFTD, RAFTFS, ETCDCTL   the programs                   (default: those in build/, or else in PATH)
set -eu
demo_dir=${DEMO_DIR:-${TMPDIR:-/tmp}/raftfs-three-node-$(id -u)}
demo_port=${DEMO_PORT:-23790}
built=$(cd "$(dirname "$0")/../.." && pwd)/build
raftd=${RAFTD:-$built/raftd/raftd}
raftfs=${RAFTFS:-$built/fsd/raftfs}
etcdctl=${ETCDCTL:-etcdctl}
[ -x "$raftd" ] || raftd=raftd
[ -x "$raftfs" ] || raftfs=raftfs
nodes='a b c'

fail() {
    echo "$(basename "$0"): $*" >&2
    exit 1
}

number_of() {
    case $1 in
    a) echo 1 ;;
    b) echo 2 ;;
    c) echo 3 ;;
    *) fail "unknown member $1; use one of: $nodes" ;;
    esac
}

client_url() {
    echo "http://127.0.0.1:$((demo_port + $(number_of "$1")))"
}

peer_url() {
    echo "http://127.0.0.1:$((demo_port + 10 + $(number_of "$1")))"
}

# Prints the ID of the process that locks a member's data directory, if any. Unlike a PID file, the lock cannot be stale.
pid_of() {
    lock=$demo_dir/$1/lock
    [ -f "$lock" ] || return 0
    # Use the mount's device number: on btrfs and overlayfs, stat(1) reports a different one than /proc/locks.
    device=$(findmnt -rno MAJ:MIN -T "$lock" | awk -F: 'END { printf "%02x:%02x", $1, $2 }')
    awk -v file="$device:$(stat -c %i "$lock")" '$2 == "FLOCK" && $6 == file { print $5; exit }' /proc/locks
}

is_mounted() {
    mountpoint -q "$demo_dir/mnt/$1"
}

# wait_until WHAT COMMAND...: for at most 20 seconds
wait_until() {
    what=$1
    shift
    tries=0
    until "$@"; do
        tries=$((tries + 1))
        [ "$tries" -lt 400 ] || fail "timed out after 20 seconds waiting for $what; see the logs in $demo_dir"
        sleep 0.05
    done
}

# Prints the running member whose last logged role is leader, in the newest term.
leader() {
    for node in $nodes; do
        [ -n "$(pid_of "$node")" ] || continue
        sed -n "/ event=node.role_changed\$/s/.* role=\([a-z-]*\) term=\([0-9]*\) .*/\2 \1 $node/p" "$demo_dir/$node.log" | tail -n 1
    done | sort -rn | awk '$2 == "leader" { print $3; exit }'
}

has_leader() {
    [ -n "$(leader)" ]
}

# Succeeds if all running members report the same leader.
is_agreed() {
    for node in $nodes; do
        [ -n "$(pid_of "$node")" ] || continue
        sed -n '/ event=node.role_changed$/s/.* leader=\([0-9a-f]*\) .*/\1/p' "$demo_dir/$node.log" | tail -n 1
    done | sort -u | awk '{ last = $1 } END { exit !(NR == 1 && last != "0") }'
}

# Checks the lock, because a zombie process can remain in /proc.
has_ended() {
    [ -z "$(pid_of "$1")" ]
}
