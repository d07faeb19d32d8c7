#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# scripts/soak draws fresh seeds, continues after an alarm, and prints a command that repeats it. Stand-ins play the trials.
set -eu
unset MAKEFLAGS
src=$(cd "$(dirname "$0")/../.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

fail() {
    echo "$*"
    cat out
    exit 1
}

mkdir -p scripts tests/fs build/tests/sim
cp "$src/scripts/soak" scripts
cp "$src/tests/failed-seeds" tests
touch tests/fs/test_good.py tests/fs/test_bad.py tests/fs/test_skipped.py
echo 'all tests/sim/test_sim test_generator test_compact test_mountsim:;@:' >build/Makefile
cat >tests/run-pytest <<'END'
#!/bin/sh
echo "${RAFTFS_TIER-} ${RAFTFS_SEED-} $*" >>calls
echo "TOLERATED 2 trial: a late reply"
echo "SKIPPED missing peer: etcd"
case $1 in *bad.py) exit 1 ;; *skipped.py) exit 77 ;; esac
END
chmod 755 tests/run-pytest
ln -s run-pytest tests/isolate
ln -s ../tests/run-pytest scripts/stages
export SOAK_BUILD=build

# The list may name any pytest file.
sed 's/#.*//' tests/failed-seeds | awk '$1 ~ /\.py$/ { print $1 }' | while read -r file; do install -D "$src/$file" "$file"; done
scripts/soak --repeat >out 2>&1 || fail "tests/failed-seeds has an invalid line"
[ "$(wc -l <calls)" = "$(grep -c '^[^#]' tests/failed-seeds)" ] || fail "not every failed seed ran"

rm calls
! scripts/soak 0 tests/fs/test_bad.py >out 2>&1 || fail "an alarm did not fail the command"
command=$(sed -n 's/^alarm: //p' out)
! env -u SOAK_BUILD sh -c "$command" >out 2>&1 || fail "\"$command\" did not repeat the alarm"
[ "$(uniq -c calls | awk '{ print $1, $2 }')" = '2 soak' ] || fail "\"$command\" ran another seed"
[ "$(find build/soak -name '*test_bad*' | wc -l)" = 2 ] || fail "the repetition replaced the log of the alarm"
scripts/soak 0 tests/fs/test_bad.py >out 2>&1 || true
[ "$(uniq calls | wc -l)" = 2 ] || fail "the seed is not fresh"

! scripts/soak --repeat tests/fs/test_bad.py 1 tests/fs/test_skipped.py 2 store 3 >out 2>&1 || fail "a later trial hid the alarm"
[ "$(tail -n 1 out)" = '1 passed, 1 failed, 1 skipped' ] || fail "an alarm stopped the later trials"
grep -q '^time: .* store$' out || fail "the summary names no trials"
grep -q '^tolerated  *6 times: trial: a late reply$' out || fail "the summary does not add up the uses of an exception"
scripts/soak 0 >out 2>&1 || fail "the default trials failed"
grep -q 'skipped: missing peer: etcd$' out || fail "a trial that passed hid its skipped cases"
for arguments in '' soon '1 typo' '--repeat store' '--repeat tests/fs/test_skipped.py 1'; do
    # shellcheck disable=SC2086 # several words
    ! scripts/soak $arguments >out 2>&1 || fail "scripts/soak $arguments did not fail"
done
