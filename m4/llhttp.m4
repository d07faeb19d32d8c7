# SPDX-License-Identifier: Apache-2.0
# Finds llhttp. Debian 12 has no library: its package node-llhttp has the C sources, which net/local.mk compiles.
AC_DEFUN([RAFTFS_LLHTTP], [
llhttp_sources=no
PKG_CHECK_MODULES([LLHTTP], [libllhttp >= 8.1], [], [
    AC_CHECK_LIB([llhttp], [llhttp_execute], [LLHTTP_LIBS=-lllhttp], [
        AS_IF([test -f /usr/share/llhttp/llhttp.c], [],
            [AC_MSG_ERROR([llhttp is missing: install libllhttp-dev, or node-llhttp on Debian 12])])
        llhttp_sources=yes
        LLHTTP_CFLAGS="-isystem /usr/share/include/llhttp"
        AC_SUBST([LLHTTP_SOURCE_DIR], [/usr/share/llhttp])])])
AM_CONDITIONAL([BUILD_LLHTTP], [test "$llhttp_sources" = yes])
])
