# SPDX-License-Identifier: Apache-2.0
# The compiler flags of the whole project. Hardening is on unless it is switched off; warnings as errors
# and each sanitizer build are one configure option.

# RAFTFS_TRY_CFLAG(FLAG, VARIABLE, [STRICTNESS = -Werror]): append FLAG to VARIABLE if the compiler takes it without a warning.
AC_DEFUN([RAFTFS_TRY_CFLAG], [
  AS_VAR_PUSHDEF([cache], [raftfs_cv_cflag_$1])
  AC_CACHE_CHECK([whether $CC takes $1], [cache], [
    raftfs_saved=$CFLAGS
    CFLAGS="$CFLAGS m4_default([$3], [-Werror]) $1"
    AC_LINK_IFELSE([AC_LANG_PROGRAM([#include <stdlib.h>], [])], [AS_VAR_SET([cache], [yes])], [AS_VAR_SET([cache], [no])])
    CFLAGS=$raftfs_saved
  ])
  AS_VAR_IF([cache], [yes], [$2="$$2 $1"])
  AS_VAR_POPDEF([cache])
])

# The sources are C23. Debian 12's compilers, which build the packages, know only its draft name.
# Since GCC 15, {0} clears only the first member of a union. protobuf-c initializes a oneof in that way, and then frees a longer member.
# So a warning that the user's flags cause must not fail the test for that option.
AC_DEFUN([RAFTFS_C_STANDARD], [
  STD_CFLAGS=
  RAFTFS_TRY_CFLAG([-std=gnu23], [STD_CFLAGS])
  STD_CFLAGS=${STD_CFLAGS:--std=gnu2x}
  RAFTFS_TRY_CFLAG([-fzero-init-padding-bits=unions], [STD_CFLAGS], [-w])
  AC_SUBST([STD_CFLAGS])
])

# Locals that nobody initialised are zero and not what the stack held. clang before 16 wants to be told twice.
AC_DEFUN([RAFTFS_TRY_ZERO_INIT], [
  raftfs_zero=
  RAFTFS_TRY_CFLAG([-ftrivial-auto-var-init=zero], [raftfs_zero])
  AS_IF([test -z "$raftfs_zero"],
    [RAFTFS_TRY_CFLAG([-ftrivial-auto-var-init=zero -enable-trivial-auto-var-init-zero-knowing-it-will-be-removed-from-clang],
      [raftfs_zero])])
  HARD_CFLAGS="$HARD_CFLAGS$raftfs_zero"
])

# glibc checks buffers in optimised code only, and warns in other code; level 3 where compiler and libc have it.
AC_DEFUN([RAFTFS_TRY_FORTIFY], [
  AC_CACHE_CHECK([whether $CC optimises], [raftfs_cv_optimises], [
    AC_COMPILE_IFELSE([AC_LANG_SOURCE([
#ifndef __OPTIMIZE__
#error no
#endif
])], [raftfs_cv_optimises=yes], [raftfs_cv_optimises=no])])
  raftfs_fortify=
  AS_IF([test "$raftfs_cv_optimises" = yes], [
    RAFTFS_TRY_CFLAG([-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3], [raftfs_fortify])
    AS_IF([test -z "$raftfs_fortify"], [RAFTFS_TRY_CFLAG([-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2], [raftfs_fortify])])
  ])
  HARD_CFLAGS="$HARD_CFLAGS$raftfs_fortify"
])

# Only of a compiler that takes a comment for an answer, for uthash has nothing else to say (gcc does, clang does not).
AC_DEFUN([RAFTFS_TRY_FALLTHROUGH], [
  AC_CACHE_CHECK([whether $CC reads comments about falling through], [raftfs_cv_fallthrough], [
    raftfs_saved=$CFLAGS
    CFLAGS="$CFLAGS -Werror -Wimplicit-fallthrough"
    AC_COMPILE_IFELSE([AC_LANG_SOURCE([
int f(int n)
{
    switch (n) {
    case 1: n++; /* FALLTHROUGH */
    case 2: n++;
    }
    return n;
}
])], [raftfs_cv_fallthrough=yes], [raftfs_cv_fallthrough=no])
    CFLAGS=$raftfs_saved
  ])
  AS_IF([test "$raftfs_cv_fallthrough" = yes], [WARN_CFLAGS="$WARN_CFLAGS -Wimplicit-fallthrough"])
])

AC_DEFUN([RAFTFS_WARNINGS_AND_HARDENING], [
  AC_ARG_ENABLE([werror],
    [AS_HELP_STRING([--enable-werror], [warnings stop the build, as in CI])], [], [enable_werror=no])
  AC_ARG_ENABLE([hardening],
    [AS_HELP_STRING([--disable-hardening], [leave the hardening flags out])], [], [enable_hardening=yes])
  raftfs_werror=
  RAFTFS_TRY_CFLAG([-Werror], [raftfs_werror])
  AS_IF([test -z "$raftfs_werror"],
    [AC_MSG_WARN([CFLAGS or CPPFLAGS cause a compiler warning (see config.log); correct them, or the build lacks the hardening flags])])
  WARN_CFLAGS=
  m4_foreach_w([flag], [-Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wpointer-arith
    -Wcast-qual -Wwrite-strings -Wvla -Wformat=2 -Wundef -Wunused-result],
    [RAFTFS_TRY_CFLAG(flag, [WARN_CFLAGS])])
  RAFTFS_TRY_FALLTHROUGH
  AS_IF([test "$enable_werror" = yes], [WARN_CFLAGS="$WARN_CFLAGS -Werror"])
  HARD_CFLAGS=
  HARD_LDFLAGS=
  AS_IF([test "$enable_hardening" = yes && test -z "$enable_sanitizer" && test "$enable_fuzzers" != yes], [
    m4_foreach_w([flag], [-fstack-protector-strong -fstack-clash-protection -fcf-protection=full -fPIE
      -mbranch-protection=standard -fzero-call-used-regs=used-gpr], [RAFTFS_TRY_CFLAG(flag, [HARD_CFLAGS])])
    RAFTFS_TRY_ZERO_INIT
    RAFTFS_TRY_FORTIFY
    HARD_LDFLAGS="-pie -Wl,-z,relro -Wl,-z,now -Wl,-z,noexecstack"
  ])
  AC_SUBST([WARN_CFLAGS])
  AC_SUBST([HARD_CFLAGS])
  AC_SUBST([HARD_LDFLAGS])
])

AC_DEFUN([RAFTFS_NEED_FUZZER], [
  AC_MSG_CHECKING([whether $CC links fuzzers])
  raftfs_saved=$CFLAGS
  CFLAGS="$CFLAGS -fsanitize=fuzzer"
  AC_LINK_IFELSE([AC_LANG_SOURCE([int LLVMFuzzerTestOneInput(const char *data, long size) { return data && !size; }])],
    [AC_MSG_RESULT([yes])],
    [AC_MSG_RESULT([no])
     AC_MSG_ERROR([--enable-fuzzers needs clang and its libFuzzer: CC=clang-14, and Debian's libclang-rt-14-dev])])
  CFLAGS=$raftfs_saved
])

AC_DEFUN([RAFTFS_SANITIZER], [
  AC_ARG_ENABLE([sanitizer],
    [AS_HELP_STRING([--enable-sanitizer=LIST], [address,undefined or thread])], [], [enable_sanitizer=])
  AC_ARG_ENABLE([fuzzers],
    [AS_HELP_STRING([--enable-fuzzers], [build tests/fuzz with libFuzzer, and everything with address,undefined unless --enable-sanitizer says otherwise (needs CC=clang)])],
    [], [enable_fuzzers=no])
  AS_IF([test "$enable_fuzzers" = yes && test -z "$enable_sanitizer"], [enable_sanitizer=address,undefined])
  SAN_CFLAGS=
  AS_CASE([$enable_sanitizer],
    [''|no], [enable_sanitizer=],
    [yes], [AC_MSG_ERROR([--enable-sanitizer needs a list, such as address,undefined])],
    [SAN_CFLAGS="-fsanitize=$enable_sanitizer -fno-sanitize-recover=all -fno-omit-frame-pointer"])
  AS_IF([test "$enable_fuzzers" = yes], [
    RAFTFS_NEED_FUZZER
    SAN_CFLAGS="$SAN_CFLAGS -fsanitize=fuzzer-no-link"
  ])
  AM_CONDITIONAL([FUZZERS], [test "$enable_fuzzers" = yes])
  AC_SUBST([SAN_CFLAGS])
])

# raftd is optimised once more when it is linked: a request passes through many small functions of several rooms. Objects hold ordinary code as
# well, so that all other programs link without that, in a moment and with --wrap. clang 14 cannot make such objects, and goes without.
AC_DEFUN([RAFTFS_LINK_TIME_OPTIMISATION], [
  LTO_FLAGS=
  AS_IF([test -z "$enable_sanitizer"], [RAFTFS_TRY_CFLAG([-flto=auto -ffat-lto-objects], [LTO_FLAGS])])
  AC_SUBST([LTO_FLAGS])
  AC_SUBST([NO_LTO_FLAGS], [${LTO_FLAGS:+-fno-lto}])
])

# mount(8) looks for a helper named after the type in /sbin and nowhere else, whatever the prefix.
AC_DEFUN([RAFTFS_MOUNT_HELPER], [
  AC_ARG_WITH([mountdir],
    [AS_HELP_STRING([--with-mountdir=DIR], [where mount(8) looks for mount.raftfs [/sbin]; no: leave it out])],
    [], [with_mountdir=/sbin])
  AS_CASE([$with_mountdir],
    [no], [],
    [/*], [],
    [AC_MSG_ERROR([--with-mountdir needs an absolute directory or no])])
  AM_CONDITIONAL([MOUNT_HELPER], [test "$with_mountdir" != no])
  AC_SUBST([mountdir], [$with_mountdir])
])

# RAFTFS_PLANTED_BUGS: compile in the known bugs of common/planted.def, for tests of the tests. Nothing to install.
AC_DEFUN([RAFTFS_PLANTED_BUGS], [
  AC_ARG_ENABLE([planted-bugs],
    [AS_HELP_STRING([--enable-planted-bugs], [compile in known bugs, to see that the tests find them])], [], [enable_planted_bugs=no])
  AS_IF([test "$enable_planted_bugs" = yes],
    [AC_DEFINE([PLANTED_BUGS], [1], [known bugs are compiled in: common/planted.h])])
  AM_CONDITIONAL([PLANTED_BUGS], [test "$enable_planted_bugs" = yes])
])
