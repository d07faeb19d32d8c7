#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# scripts/test selects the right tests, the gate runs each of them once, and changed options recompile.
# The Makefile is the real one, in a new build directory. A stand-in for scripts/check only lists the tests.
set -eu
unset MAKEFLAGS TESTS CI # of the make check that runs this test
src=$(cd "$(dirname "$0")/../.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

fail() {
    echo "$*"
    exit 1
}

ln -s "$src" source # configure refuses a path with spaces
mkdir build scripts
configure() {
    (cd build && ../source/configure --quiet --config-cache CFLAGS=-O0 "$@")
}
# A tree that was configured in place cannot also be built elsewhere.
[ ! -f "$src/config.status" ] || { echo "the source directory is configured" && exit 77; }
configure

cp "$src/scripts/test" "$src/scripts/quick.sh" "$src/scripts/stages" scripts
cat >scripts/check <<'END'
#!/bin/sh
basename "$1" >directory
shift
echo "$*" >options
make --quiet --no-print-directory -C build ${TESTS:+"SELECTED=$TESTS"} list-tests >list && tr ' ' '\n' <list
END
echo '#!/bin/sh' >scripts/install-deps
chmod 755 scripts/*
mkdir -p tests/unit/mvcc tests/sync tests/fs tests/peers
touch tests/unit/test_raft.c tests/fs/test_write.py

selected() {
    scripts/test "$@"
}

selected --all | sort >all
selected >main
# shellcheck disable=SC2046 # several words
scripts/stages $(sed -n 's/.* scripts\/stages //p' "$src/.ci/run" | tr + ' ' | xargs -n 1 | grep -x quick) | grep -v '^==' | sort >gate
diff all gate || fail "the gate does not run each test of --all exactly once"
stages_in() { sed -n 's/.* packages/packages/p' "$src/$1" | tr '+ ' '\n' | sort -u; }
[ "$(stages_in .ci/run)" = "$(stages_in .github/workflows/ci.yml)" ] || fail "the hosted workflow and .ci/run have different stages"
for test in tests/guide/test_tutorial.py tests/sim/test_few_seeds.sh tests/fuzz/fuzz_frame $(grep '^test_' all); do
    grep -qx "$test" main || fail "scripts/test does not run $test"
done
! grep -x tests/sim/test_sim main || fail "scripts/test runs all seeds of the simulator"

[ "$(selected tests/fs/test_write.py --enable-werror ./tests/fs/test_write.py)" = tests/fs/test_write.py ] || fail "a file is not selected"
grep -q -- ' --enable-werror$' options || fail "an option did not reach configure"
[ "$(selected tests/sync/ | sort)" = "$(grep '^tests/sync/' all)" ] || fail "a folder is not selected"
(cd "$src" && find tests -name 'test_*.py') | while read -r test; do
    grep -qF "$test" all scripts/stages || fail "neither --all nor a stage runs $test"
done
if grep -qx test_raft all; then # it needs cmocka
    [ "$(selected tests/unit/test_raft.c)" = test_raft ] || fail "a C test is not found by its source"
    selected tests/unit/mvcc | grep -qx test_compact || fail "a C test is not found by its folder"
fi
for arguments in tests/missing.py 'tests/peers tests/sync' '--all tests/sync' '--full tests/sync'; do
    # shellcheck disable=SC2086 # several words
    ! selected $arguments >out 2>&1 || fail "scripts/test $arguments did not fail"
done

# shellcheck disable=SC2016 # the stand-in expands it
printf '#!/bin/sh\necho "${TESTS-all}"\n' >scripts/stages
[ "$(TESTS=test_raft scripts/test --full)" = all ] || fail "a variable of the caller shrinks --full"

is_recompiled() {
    touch -d '1 minute ago' before build/config.h
    configure "$@"
    [ -n "$(find build/config.h -newer before)" ]
}
make --quiet -C build common/rng.o
grep -q ' config\.h' build/common/.deps/rng.Po || fail "an object does not depend on config.h"
! is_recompiled || fail "the same options recompile"
is_recompiled --enable-sanitizer=address,undefined || fail "--enable-sanitizer recompiles nothing"

# expect_build DIRECTORY WHEN [OPTION...]
expect_build() {
    expected=$1 when=$2
    shift 2
    selected "$@" >out
    [ "$(cat directory)" = "$expected" ] || fail "$when, scripts/test does not use $expected"
}
grep -qx test_raft all || { echo "SKIPPED the reuse of a build needs cmocka" && exit; }
rm -r build/config.cache build/common
(cd build && env -i PATH="$PATH" ../source/configure --quiet)
expect_build build-test "before the programs are built"
# --touch must not reach the generated files in the source tree.
make --quiet -C build --touch --assume-old=Makefile --assume-old=stamp-h1 raftd/raftd fsd/raftfs ctl/raftctl
expect_build build "after scripts/build"
expect_build build-test "with an option of configure" --enable-werror
touch -d 2000-01-01 build/common/rng.o
expect_build build-test "after an edit"
touch build/quick-build
expect_build build "after scripts/try and an edit"
expect_build build-test "after scripts/try, with an option of configure" --enable-werror
