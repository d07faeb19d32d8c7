#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# scripts/try and examples/three-node find their raftd by the lock of its data directory. Two new file systems number their files alike:
# a lock on one of them must not count for the other, or a stranger is killed.
set -eu
src=$(cd "$(dirname "$0")/../.." && pwd)

if [ $# = 0 ]; then
    unshare --mount true 2>/dev/null || { echo "SKIP: file systems of its own need root"; exit 77; }
    dir=$(mktemp -d)
    trap 'rm -rf "$dir"' EXIT
    unshare --mount "$0" "$dir"
    exit
fi

dir=$1
for fs in ours theirs; do
    mkdir "$dir/$fs"
    mount -t tmpfs tmpfs "$dir/$fs"
    mkdir -p "$dir/$fs/a" "$dir/$fs/raftfs/data"
    touch "$dir/$fs/a/lock" "$dir/$fs/a.log" "$dir/$fs/raftfs/data/lock"
done
ln -s "$(command -v flock)" "$dir/raftd" # scripts/try looks at the holder's name, too

# says LOCK WORDS VARIABLE=VALUE COMMAND...: while that lock on their file system is held.
says() {
    lock=$1 words=$2
    shift 2
    # A holder that is killed leaves the command running: its words are read to their end all the same.
    said=$("$dir/raftd" --close "$dir/theirs/$lock" env ETCDCTL=true "$@" 2>&1) || true
    echo "$said" | grep -q "$words" || { echo "FAILED: $* does not say \"$words\", but: $said"; exit 1; }
}

says a/lock '^a: process' DEMO_DIR="$dir/theirs" "$src/examples/three-node/status"
says a/lock '^a: not running' DEMO_DIR="$dir/ours" "$src/examples/three-node/status"
says raftfs/data/lock '^stopped the store' XDG_DATA_HOME="$dir/theirs" "$src/scripts/try" --stop "$dir/none"
says raftfs/data/lock '^no store is running' XDG_DATA_HOME="$dir/ours" "$src/scripts/try" --stop "$dir/none"
