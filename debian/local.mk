# SPDX-License-Identifier: Apache-2.0
# The Debian packaging; scripts/build-packages builds it.
EXTRA_DIST += debian/changelog debian/control debian/copyright debian/rules debian/source/format \
	debian/raftd.postinst debian/raftd.postrm debian/raftd.prerm \
	debian/raftfs.dirs debian/raftfs.docs debian/raftfs.examples debian/raftfs.postinst debian/raftfs.postrm debian/raftfs.prerm
EXTRA_DIST += debian/raftfs.lintian-overrides
