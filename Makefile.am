# SPDX-License-Identifier: Apache-2.0
# One non-recursive make. Each module's local.mk names its library, programs and unit tests, and defines
#   MODULE_libs     the module's library and everything that it may use, in link order
#   MODULE_layers   its subfolders, lowest first; make lint checks that each uses only those before it

ACLOCAL_AMFLAGS = -I m4
AM_CPPFLAGS = -I$(top_srcdir) -I$(top_builddir) -include config.h $(CMOCKA_CFLAGS) $(CRYPT_CFLAGS) $(CRYPTO_CFLAGS) $(EVENT_CFLAGS) \
	$(FUSE_CFLAGS) $(JSONC_CFLAGS) $(LLHTTP_CFLAGS) $(NGHTTP2_CFLAGS) $(PROTOBUFC_CFLAGS) $(SECCOMP_CFLAGS) $(TDB_CFLAGS) $(YAML_CFLAGS) $(ZLIB_CFLAGS)
AM_CFLAGS = $(STD_CFLAGS) -pthread $(WARN_CFLAGS) $(HARD_CFLAGS) $(SAN_CFLAGS) $(LTO_FLAGS)
link_flags = -pthread $(HARD_LDFLAGS) $(SAN_CFLAGS)
AM_LDFLAGS = $(link_flags) $(NO_LTO_FLAGS)

noinst_LIBRARIES =
bin_PROGRAMS =
check_PROGRAMS =
noinst_PROGRAMS =
dist_man_MANS =
dist_noinst_SCRIPTS =
BUILT_SOURCES =
CLEANFILES =
EXTRA_DIST = README.md ARCHITECTURE.md HACKING.md NEWS COPYING .ci/run .clang-format .clang-tidy .editorconfig .python-version ruff.toml
EXTRA_DIST += CONTRIBUTING.md SECURITY.md .ci/allowed-skips .github/workflows/ci.yml .github/workflows/release.yml \
	.github/workflows/soak.yml
EXTRA_DIST += ctl/README.md fsd/README.md mvcc/README.md net/README.md raftd/README.md
EXTRA_DIST += raftd/api/README.md raftd/node/README.md raftd/state/README.md
TESTS =

include common/local.mk
include raft/local.mk
include mvcc/local.mk
include net/local.mk
include auth/local.mk
include proto/local.mk
include fskeys/local.mk
include web/local.mk
include raftd/local.mk
include ctl/local.mk
include fsd/local.mk
include tests/local.mk
include scripts/local.mk
include doc/local.mk
include etc/local.mk
include examples/local.mk
include debian/local.mk
include packaging/local.mk

DISTCLEANFILES = quick-build
quick_build_advice = this is the quick build of scripts/try, which is less optimized; run scripts/build first
install-exec-local:
	@test ! -f quick-build || echo "install: warning: $(quick_build_advice) to install faster programs" >&2

if PLANTED_BUGS
install-exec-hook:
	@echo "install: this build has planted bugs"; exit 1
endif

# What was installed is whole and runs from where it is.
installcheck-local:
	@for f in $(DESTDIR)$(bindir)/raftd $(DESTDIR)$(bindir)/raftctl $(DESTDIR)$(bindir)/raftfs; do $$f --version >/dev/null || exit 1; done
	@for f in raftctl.8 raftctl-publish.8 raftctl-sync.8 raftd.8 raftfs.8 mount.raftfs.8; do \
		test -s $(DESTDIR)$(mandir)/man8/$$f || { echo "no manual page $$f"; exit 1; }; done
if MOUNT_HELPER
	@$(DESTDIR)$(mountdir)/mount.raftfs none /nowhere -f || { echo "no mount helper in $(mountdir)"; exit 1; }
endif
