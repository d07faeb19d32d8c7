# SPDX-License-Identifier: Apache-2.0
AC_PREREQ([2.69])
AC_INIT([raftfs], [0.12.0], [], [raftfs])
AC_CONFIG_SRCDIR([raft/raft.h])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_MACRO_DIRS([m4])
AC_CONFIG_HEADERS([config.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects dist-xz no-dist-gzip -Wall -Wno-portability])
AM_SILENT_RULES([yes])
AC_USE_SYSTEM_EXTENSIONS
AC_SYS_LARGEFILE
AC_PROG_CC
RAFTFS_PLATFORM
AM_PROG_AR
AC_PROG_RANLIB
AC_SUBST([ARFLAGS], [cr])
AC_PROG_MKDIR_P
dnl protobuf-c 1.5.1 deprecates its own command in favor of protoc with a plugin.
AC_CHECK_PROGS([PROTOC_GEN_C], [protoc-gen-c])
AC_CHECK_PROGS([PROTOC_C], [${PROTOC_GEN_C:+protoc} protoc-c])
AS_IF([test -z "$PROTOC_C"], [AC_MSG_ERROR([the compiler of protobuf-c is missing: run scripts/install-deps])])
AC_CHECK_PROGS([PYTHON], [python3])
dnl A version manager's wrapper would delay the start of every test.
AS_IF([test -n "$PYTHON"], [PYTHON=`$PYTHON -c 'import sys; print(sys.executable)'`])

PKG_PROG_PKG_CONFIG([0.29])
PKG_CHECK_MODULES([EVENT], [libevent_core >= 2.1.12])
RAFTFS_NGHTTP2
RAFTFS_LLHTTP
PKG_CHECK_MODULES([CRYPTO], [libssl >= 3.0 libcrypto >= 3.0])
PKG_CHECK_MODULES([CRYPT], [libxcrypt >= 4.4])
PKG_CHECK_MODULES([JSONC], [json-c >= 0.14])
PKG_CHECK_MODULES([ZLIB], [zlib >= 1.2.11])
PKG_CHECK_MODULES([YAML], [yaml-0.1 >= 0.2.2])
PKG_CHECK_MODULES([PROTOBUFC], [libprotobuf-c >= 1.3.3])
PKG_CHECK_MODULES([TDB], [tdb >= 1.4])
PKG_CHECK_MODULES([SECCOMP], [libseccomp >= 2.5])
PKG_CHECK_MODULES([JEMALLOC], [jemalloc >= 5.2])
PKG_CHECK_MODULES([FUSE], [fuse3 >= 3.10])
PKG_CHECK_MODULES([CMOCKA], [cmocka >= 1.1], [have_cmocka=yes],
    [have_cmocka=no; AC_MSG_WARN([cmocka is missing (Debian: libcmocka-dev): make check builds no unit tests])])
AM_CONDITIONAL([HAVE_CMOCKA], [test "$have_cmocka" = yes])
AC_CHECK_HEADERS([uthash.h], [], [AC_MSG_ERROR([uthash.h is missing: run scripts/install-deps])])
RAFTFS_C_STANDARD
RAFTFS_WARNINGS_AND_HARDENING
RAFTFS_SANITIZER
RAFTFS_LINK_TIME_OPTIMISATION
RAFTFS_STATIC_PROGRAMS
# With -flto the linker sees no call of malloc yet and would leave the library out: a fifth more CPU for each put.
JEMALLOC_LIBS="-Wl,--push-state,--no-as-needed $JEMALLOC_LIBS -Wl,--pop-state"
AS_IF([test -n "$SAN_CFLAGS"], [JEMALLOC_LIBS=]) # they have a malloc of their own
RAFTFS_MOUNT_HELPER
RAFTFS_PLANTED_BUGS

# make does not notice changed flags, but every object depends on config.h.
flags_checksum=`echo "$CC $CPPFLAGS $CFLAGS $LDFLAGS $LIBS $STD_CFLAGS $WARN_CFLAGS $HARD_CFLAGS $HARD_LDFLAGS $SAN_CFLAGS $LTO_FLAGS" | cksum`
AC_DEFINE_UNQUOTED([BUILD_FLAGS_CHECKSUM], ["$flags_checksum"], [Changes with the compiler and its flags, so that make recompiles everything.])

# scripts/build --quick passes this variable. Any other run of configure removes the mark, because its options are the user's own.
AS_IF([test "$RAFTFS_QUICK_BUILD" = yes],
    [echo "scripts/try configured this directory with CFLAGS='$CFLAGS'. scripts/build replaces that configuration." >quick-build],
    [rm -f quick-build])

AC_CONFIG_FILES([Makefile])
AC_OUTPUT
