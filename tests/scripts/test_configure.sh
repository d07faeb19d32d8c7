#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# configure refuses the systems that cannot build raftfs, and scripts/try makes a quick build unless the user has chosen another.
# The scripts and configure are the real ones. A stand-in for make compiles nothing.
set -eu
unset MAKEFLAGS CFLAGS CPPFLAGS # of the make check that runs this test
src=$(cd "$(dirname "$0")/../.." && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

fail() {
    echo "$*"
    cat out
    exit 1
}

# A tree that was configured in place cannot also be built elsewhere.
[ ! -f "$src/config.status" ] || { echo "the source directory is configured" && exit 77; }
ln -s "$src" source # configure refuses a path with spaces

# MACRO VALUE: a header that redefines this macro of the C library or the compiler stands in for another system.
expect_refusal() {
    printf '#include_next <stdlib.h>\n#undef %s\n#define %s %s\n' "$1" "$1" "$2" >refused/stdlib.h
    ! (cd refused && ../source/configure --quiet CPPFLAGS=-I.) >out 2>&1 || fail "configure accepts $1=$2"
    grep -q '64-bit .* Alpine .* static archive' out || fail "configure does not explain its refusal"
    [ "$(grep -c . out)" = 1 ] || fail "configure prints more than its refusal"
}
mkdir refused
expect_refusal __SIZEOF_POINTER__ 4
expect_refusal __GLIBC__ 0
expect_refusal __GLIBC_MINOR__ 33

# A macro that is defined twice causes a warning with every compiler. protobuf-c still needs {0} to clear a whole union.
mkdir warned
(cd warned && ../source/configure --quiet --disable-dependency-tracking CPPFLAGS='-DTWICE=1 -DTWICE=2') >out 2>&1 || fail "configure fails"
grep -q 'WARNING: .*lacks the hardening flags' out || fail "configure drops the hardening flags silently"
cat >warned/cleared.c <<'END'
#include <string.h>
int main(void)
{
    union { char first; long longer; } u;
    memset(&u, 0xff, sizeof u);
    u = (__typeof__(u)){0};
    return u.longer != 0;
}
END
# shellcheck disable=SC2016 # make expands them
printf 'cleared: cleared.c\n\t$(CC) $(STD_CFLAGS) -O0 -o $@ $<\n' | make -C warned -f Makefile -f - cleared >out 2>&1 || fail "make fails"
warned/cleared || fail "with flags that cause a warning, {0} clears only a part of a union"

mkdir -p bin m4 scripts build/fsd
cp "$src/scripts/try" "$src/scripts/build" "$src/scripts/quick.sh" scripts
touch configure.ac m4/none.m4
printf '#!/bin/sh\n' | tee scripts/install-deps >build/fsd/raftfs
# shellcheck disable=SC2016 # the stand-in expands it
printf '#!/bin/sh\n[ "$1" = --quiet ] || exec %s "$@"\n' "$(command -v make)" >bin/make
printf '#!/bin/sh\nexec ../source/configure --disable-dependency-tracking "$@"\n' >configure
chmod 755 bin/make build/fsd/raftfs configure scripts/*

# expect CFLAGS MARK COMMAND...: MARK is quick or plain.
expect() {
    flags=$1 mark=$2
    shift 2
    PATH=$dir/bin:$PATH "$@" >out 2>&1 || fail "$* failed"
    grep -qx -- "CFLAGS = $flags" build/Makefile || fail "after $*, the Makefile has $(grep '^CFLAGS =' build/Makefile)"
    grep -q '^HARD_CFLAGS = .*-fstack-protector-strong.*_FORTIFY_SOURCE=[23]' build/Makefile || fail "after $*, hardening is off"
    found=plain
    [ ! -f build/quick-build ] || found=quick
    [ $found = "$mark" ] || fail "after $*, the build is marked as $found"
}

QUICK='-O1 -g1 -fno-lto'
expect "$QUICK" quick scripts/try
grep -q 'quick build' out || fail "scripts/try does not say that its build is a quick one"
expect "$QUICK" quick scripts/try
expect "$QUICK" quick sh -c 'cd build && ./config.status --recheck --quiet' # as make does after a change of configure.ac
make -C build install-exec-local >out 2>&1 || fail "make install refuses the quick build"
grep -q 'warning: .*scripts/build' out || fail "make install does not warn"
! make -C build --assume-old=all bench-publish >out 2>&1 || fail "a benchmark measures the quick build"
grep -q scripts/build out || fail "a benchmark does not say how to replace the quick build"

expect '-g -O2' plain scripts/build
expect '-g -O2' plain scripts/try
! grep -q 'quick build' out || fail "scripts/try calls the default build a quick one"
make -C build install-exec-local >out 2>&1 || fail "make install refuses the default build"
! grep -q warning out || fail "make install warns of the default build"

rm build/Makefile
expect -Os plain env CFLAGS=-Os scripts/try
expect -Os plain scripts/build
