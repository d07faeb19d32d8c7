#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# examples/three-node as a new user runs it: start, mount, try, break, start again, stop. Without /dev/fuse the mounts are left out,
# and that is told.
set -eu
src=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${top_builddir:-.}" && pwd)
demo=$src/examples/three-node
dir=$(mktemp -d)
export RAFTD="${RAFTD:-$build/raftd/raftd}" RAFTFS="${RAFTFS:-$build/fsd/raftfs}" DEMO_DIR="$dir/a demo"
export ETCDCTL_DIAL_TIMEOUT=120s ETCDCTL_COMMAND_TIMEOUT=120s

# Ports below the kernel's range for outgoing connections, and below those of other tests, whose members may be down just now
# (tests/peers/servers.py). Nothing listens on any that we use.
DEMO_PORT=$(python3 - <<'EOF'
import random, socket
def is_free(port):
    with socket.socket() as s:
        try:
            s.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
while True:
    base = random.randrange(20000, 24000)
    if all(is_free(base + n) for n in (1, 2, 3, 11, 12, 13)):
        break
print(base)
EOF
)
export DEMO_PORT

finish() {
    status=$?
    [ "$status" = 0 ] || { tail -n 5 "$DEMO_DIR"/*.log || true; }
    "$demo/stop" >/dev/null || true
    rm -rf --one-file-system "$dir"
    exit "$status"
}
trap finish EXIT
trap 'exit 1' INT TERM

fail() {
    echo "FAILED: $*"
    exit 1
}

# says WORDS SCRIPT [ARGUMENT...]: it ends well and says that, a regular expression.
says() {
    words=$1 script=$2
    shift 2
    echo "\$ $script $*"
    "$demo/$script" "$@" >"$dir/said" 2>&1 || { cat "$dir/said"; fail "$script ended with an error"; }
    cat "$dir/said"
    [ -z "$words" ] || grep -qE -- "$words" "$dir/said" || fail "$script does not say \"$words\""
}

# On a busy machine the lead may change at any time, and for a moment nobody has it.
leader() {
    for _ in $(seq 1200); do
        "$demo/status" | sed -n 's/^leader: //p' | grep -x '[abc]' && return
        sleep 0.1
    done
    fail "status names no leader" >&2
}

says '^the leader is [abc]; logs and data' start
says 'is already running' start a
leader
mounted=''
why=$(PYTHONPATH=$src/tests/peers python3 -B -c 'import mounts; print(mounts.why_not() or "")')
if [ -z "$why" ]; then
    says '^c is mounted' mount
    mounted=yes
    says '^10$' try
    [ "$(cat "$DEMO_DIR/mnt/b/.linearizable/app/limit")" = 10 ] || fail "b does not read what a wrote"
fi
leader
says '^the new leader is' break
first=$(sed -n 's/.*# \([abc]\), the leader$/\1/p' "$dir/said")
grep -q ' role=leader .* event=node.role_changed$' "$DEMO_DIR/$first.log" || fail "\"$first\" was killed, which has never led"
leader
says "^$first: not running" status
says "^$first started, process" start
for node in a b c; do
    [ -z "$mounted" ] && break
    grep -q "without $first" "$DEMO_DIR/mnt/$node/.linearizable/note" || fail "$node lacks what was written meanwhile"
done
says "^$first stopped" stop
says '^c: not running' status
says '' stop --clean
[ ! -e "$DEMO_DIR" ] || fail "$DEMO_DIR is still there"
[ -n "$mounted" ] || echo "SKIPPED the mounts of examples/three-node: $why"
