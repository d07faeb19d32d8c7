# SPDX-License-Identifier: Apache-2.0
# Packs the static programs. scripts/build-release defines raftfs_version, and raftfs_tree, the contents of the archive.
Name: raftfs
Version: %{raftfs_version}
Release: 1
Summary: Replicated configuration store as a file system
License: Apache-2.0 AND LGPL-2.1-or-later AND LGPL-3.0-or-later AND BSD-1-Clause AND BSD-2-Clause AND BSD-3-Clause AND MIT AND Zlib
AutoReqProv: no
# The mount helper needs these at any time, and package-hooks in the scriptlets. systemd is optional, but must be in place first.
Requires: /bin/sh, coreutils, sed
Requires(post): coreutils, grep, /usr/sbin/useradd
Requires(preun): coreutils, grep
OrderWithRequires(post): systemd
OrderWithRequires(preun): systemd
OrderWithRequires(postun): systemd
Recommends: fuse3, openssh

# Nothing is stripped or compressed again, and the bytes depend neither on the time nor on the build machine. Every rpm can read gzip.
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w9.gzdio
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

%description
raftfs mounts the keys of a replicated store through FUSE, so that every machine
sees the same files. This package has the server raftd, the mount raftfs, the
command-line tool raftctl, and their systemd units. Installing it starts nothing.

%install
mkdir -p %{buildroot}/usr %{buildroot}/etc/raftfs/sync
cd '%{raftfs_tree}'
cp -R bin sbin lib share %{buildroot}/usr
cd %{buildroot}/usr
find sbin lib share/raftfs share/bash-completion share/fish share/zsh -type f -exec sed -i 's|/usr/local/|/usr/|g' {} +

%post
kind=first
[ "$1" = 1 ] || kind=upgrade
/usr/share/raftfs/package-hooks after-install "$kind"

%preun
[ "$1" != 0 ] || /usr/share/raftfs/package-hooks before-remove

%postun
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true

%files
%defattr(-,root,root,755)
%dir /etc/raftfs
%dir /etc/raftfs/sync
# The other owners of these directories may not be installed.
%dir /usr/lib/systemd
%dir /usr/lib/systemd/system
%dir /usr/lib/sysusers.d
%dir /usr/share/bash-completion
%dir /usr/share/bash-completion/completions
%dir /usr/share/fish
%dir /usr/share/fish/vendor_completions.d
%dir /usr/share/zsh
%dir /usr/share/zsh/site-functions
/usr/bin/*
/usr/sbin/*
/usr/lib/systemd/system/*
/usr/lib/sysusers.d/*
/usr/share/raftfs
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
%dir /usr/share/doc/raftfs
%license /usr/share/doc/raftfs/COPYING
%license /usr/share/doc/raftfs/LIBRARIES
%license /usr/share/doc/raftfs/licenses
%doc /usr/share/doc/raftfs/NEWS
%doc /usr/share/doc/raftfs/*.md
%doc /usr/share/doc/raftfs/design
%doc /usr/share/doc/raftfs/etcd
%doc /usr/share/doc/raftfs/formats
%doc /usr/share/doc/raftfs/guide
%doc /usr/share/doc/raftfs/images
%doc /usr/share/doc/raftfs/reference
%doc /usr/share/man/man?/*
