#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# scripts/check can fail: a failing test, a test that could not be built, and no test at all make it exit non-zero; skips are told with
# their reasons. A directory whose Makefile plays a run of make check stands in for a build.
set -eu
unset MAKEFLAGS TESTS # of the make check that runs this test
src=$(cd "$(dirname "$0")/../.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT INT TERM
failed=0
mkdir -p "$dir/scripts"
cp "$src/scripts/check" "$src/scripts/summary" "$dir/scripts"
# shellcheck disable=SC2016
printf '#!/bin/sh\nmake --quiet -C "$1" all\n' >"$dir/scripts/build"
chmod 755 "$dir/scripts/build"

# play NAME RESULT WORD: one test with that result and that word as the last line of its log; make check ends with MAKE_STATUS.
play() {
    mkdir "$dir/$1"
    cat >"$dir/$1/Makefile" <<EOF
all:
	@touch config.status -d '1 hour ago'
selected-test-programs:
list-tests:
	@echo t
check:
	@echo ':global-test-result: $2' >t.trs; printf '$3\\n' >t.log; echo '$2: t'
	@printf '# %s:  1\n' $2 >test-suite.log
	@exit ${MAKE_STATUS:-0}
EOF
}

# expect NAME STATUS WORD: scripts/check exits with 0 or not, and says WORD.
expect() {
    status=0
    "$dir/scripts/check" "$dir/$1" >"$dir/out" 2>&1 || status=1
    if [ "$status" != "$2" ] || ! grep -q -- "$3" "$dir/out"; then
        echo "$1: status $status, expected $2 and to read \"$3\":"
        cat "$dir/out"
        failed=1
    fi
}

play passes PASS fine
play fails FAIL 'three is not four'
play skips SKIP 'SKIP: no /dev/fuse'
MAKE_STATUS=2 play breaks PASS fine
play all_skipped SKIP 'SKIPPED no etcd here'
play pytest PASS 'SKIPPED no root\nSKIPPED missing peer: a\nSKIPPED no root\nSKIPPED missing peer: b\nSKIPPED missing peer: a'
mkdir "$dir/unbuilt"
printf 'all list-tests:\nselected-test-programs:\n\t@echo cannot compile t.c; exit 2\n' >"$dir/unbuilt/Makefile"

# shellcheck disable=SC2016 # the inner shell expands them
started=$(umask 077 && LC_ALL=POSIX LANGUAGE=de "$src/tests/isolate" sh -c 'echo "$(umask) $LC_ALL${LANGUAGE-}"')
signals=$(env --ignore-signal=HUP,INT --block-signal=TERM "$src/tests/isolate" env --list-signal-handling true 2>&1)
if [ "$started$signals" != "0022 C.UTF-8" ]; then
    echo "a test inherits from its caller: $started $signals"
    failed=1
fi

expect passes 0 '^1 passed, 0 failed, 0 skipped$'
expect passes 0 '^\[1/1\]$'
expect fails 1 '^\[1/1\] FAIL: t$'
expect fails 1 'three is not four'
expect fails 1 '^0 passed, 1 failed, 0 skipped$'
expect skips 1 '^skipped 1: t: SKIP: no /dev/fuse$' # and nothing passed
expect breaks 1 'see .*check.log'
expect pytest 0 '^skipped 2: no root$'
expect pytest 0 '^skipped 3: they need peers.*: a b$'
expect pytest 0 '^1 passed, 0 failed, 5 skipped$'
expect all_skipped 1 '^skipped 1: no etcd here$'
expect unbuilt 1 'cannot compile'

play cmocka PASS '[  SKIPPED ] a_case\n[  SKIPPED ] 1 test(s), listed below:\n[  SKIPPED ] a_case\n 1 SKIPPED TEST(S)'
expect cmocka 0 '^skipped 1: t: a_case$'
expect cmocka 0 '^1 passed, 0 failed, 1 skipped$'

play costs PASS 'COST 12.5 30'
expect costs 0 '^cost: *12.5 s of CPU in *30 s: t$'
play timed_skip SKIP 'no root\n\nCOST 0.0 0'
expect timed_skip 1 '^skipped 1: t: no root$'

# The shell counts until its limit of one CPU second ends it.
status=0
"$src/tests/timed" sh -c '(ulimit -t 1; while :; do :; done); printf unfinished; exit 77' >"$dir/out" 2>&1 || status=$?
if [ $status != 77 ] || ! grep -qE '^COST (0\.[5-9]|[1-9]\.[0-9]) [0-9]+$' "$dir/out"; then
    echo "tests/timed lost the status ($status) or the CPU time:"
    cat "$dir/out"
    failed=1
fi

# A stage of scripts/stages fails at its first failing command. The later stages still run, and the command fails.
cp "$src/scripts/stages" "$dir/scripts"
mkdir "$dir/.ci"
cp "$src/.ci/allowed-skips" "$dir/.ci"
printf '#!/bin/sh\necho "cost: 1.0 s of CPU in 2 s: t"\necho "3 passed, 0 failed, 1 skipped"\n' >"$dir/scripts/test"
printf '#!/bin/sh\nexit 1\n' >"$dir/scripts/install-deps"
echo '#!/bin/sh' >"$dir/scripts/check"
chmod 755 "$dir/scripts/check" "$dir/scripts/test" "$dir/scripts/install-deps"

# expect_stages STAGES STATUS LINE...: the summary has those lines.
expect_stages() {
    stages=$1 expected=$2 status=0
    shift 2
    # shellcheck disable=SC2086 # several words
    "$dir/scripts/stages" $stages >"$dir/out" 2>&1 || status=$?
    for line; do
        if [ "$status" != "$expected" ] || ! sed -n '/^== summary$/,$p' "$dir/out" | grep -qx -- "$line"; then
            echo "stages $stages: status $status, expected $expected and the line \"$line\":"
            cat "$dir/out"
            failed=1
        fi
    done
}

expect_stages 'quick quick+quick' 0 '== all stages passed in .*' '9 passed, 0 failed, 3 skipped' 'cost: 1.0 s of CPU in 2 s: t'
for stages in 'lint quick' 'quick lint' lint+quick quick+lint; do
    expect_stages "$stages" 1 '== failed stages: lint' '3 passed, 0 failed, 1 skipped'
done
expect_stages 'lint+packages quick+fuzz quick' 1 '== failed stages: lint packages fuzz' '6 passed, 0 failed, 2 skipped'

# expect_skip CI STAGES LINE STATUS SUMMARY: the stages quick and kernel pass, and print that line.
expect_skip() {
    printf '#!/bin/sh\necho "%s"\n' "$3" >"$dir/scripts/test"
    export CI="$1"
    expect_stages "$2" "$4" "$5"
}
mkdir -p "$dir/tests/kernels"
ln -s "$dir/scripts/test" "$dir/tests/kernels/suite"
expect_skip '' quick 'skipped 9: /dev/fuse: No such file or directory' 0 '== all stages passed in .*'
expect_skip true quick 'skipped 9: /dev/fuse: No such file or directory' 1 '== failed stages: quick'
expect_skip true quick+kernel 'SKIPPED needs root' 1 '== failed stages: quick kernel'
expect_skip true quick+kernel 'skipped 1: they need peers, which scripts/test --full builds: a' 1 '== failed stages: kernel'

# If one part of a stage fails, the other part still runs, and the stage fails.
printf '#!/bin/sh\nexit 1\n' >"$dir/scripts/test"
printf '#!/bin/sh\necho "1 passed, 0 failed, 0 skipped"\n' >"$dir/scripts/check"
expect_stages quick 1 '== failed stages: quick' '1 passed, 0 failed, 0 skipped'
mkdir "$dir/tests/packages"
for version in 12 13; do
    { cat "$dir/scripts/check" && echo "[ \$1 != $version ]"; } >"$dir/tests/packages/minimal-debian"
    chmod 755 "$dir/tests/packages/minimal-debian"
    expect_stages debian 1 '== failed stages: debian' '2 passed, 0 failed, 0 skipped'
done
exit $failed
