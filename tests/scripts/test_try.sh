#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# scripts/try shows the progress of the build, and its messages only after a failure.
set -eu
src=$(cd "$(dirname "$0")/../.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir -p "$dir/scripts" "$dir/build/fsd"
cp "$src/scripts/try" "$dir/scripts"
printf '#!/bin/sh\n' | tee "$dir/scripts/install-deps" >"$dir/build/fsd/raftfs"
cat >"$dir/scripts/build" <<'END'
#!/bin/sh
echo "a message of the build" >&2
seq -f '  CC       %g.o' 450
exit "$BUILD_STATUS"
END
chmod 755 "$dir"/scripts/* "$dir/build/fsd/raftfs"

# expect BUILD-STATUS PRESENT ABSENT
expect() {
    status=0
    BUILD_STATUS=$1 "$dir/scripts/try" "$dir/mnt" >"$dir/out" 2>&1 || status=$?
    if [ $status != "$1" ] || ! grep -q "$2" "$dir/out" || grep -qE "$3" "$dir/out"; then
        echo "status $status; expected $1, with \"$2\" and without \"$3\":"
        cat "$dir/out"
        exit 1
    fi
}

expect 0 '^compiled 400 files$' '  CC |a message'
expect 1 '^a message of the build$' '  CC |Mounted'
