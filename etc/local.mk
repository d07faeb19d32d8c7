# SPDX-License-Identifier: Apache-2.0
# What other programs of the system expect of us.
EXTRA_DIST += etc/mount.raftfs.in
CLEANFILES += etc/mount.raftfs

etc/mount.raftfs: $(srcdir)/etc/mount.raftfs.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && sed 's|@bindir[@]|$(bindir)|' $(srcdir)/etc/mount.raftfs.in >$@.tmp && chmod 755 $@.tmp && mv $@.tmp $@

# Where systemd looks, both for /usr and for /usr/local.
unitdir = $(prefix)/lib/systemd/system
sysusersdir = $(prefix)/lib/sysusers.d
unit_DATA = etc/raftd.service
dist_unit_DATA = etc/mnt-raftfs.mount etc/raftd-ready.target
dist_sysusers_DATA = etc/sysusers.d/raftd.conf
EXTRA_DIST += etc/raftd.service.in
CLEANFILES += etc/raftd.service

etc/raftd.service: $(srcdir)/etc/raftd.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && sed 's|@bindir[@]|$(bindir)|' $(srcdir)/etc/raftd.service.in >$@.tmp && mv $@.tmp $@

# The template for raftctl sync.
unit_DATA += etc/raftfs-sync@.service
EXTRA_DIST += etc/raftfs-sync.service.in
CLEANFILES += etc/raftfs-sync@.service

etc/raftfs-sync@.service: $(srcdir)/etc/raftfs-sync.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && sed 's|@bindir[@]|$(bindir)|' $(srcdir)/etc/raftfs-sync.service.in >$@.tmp && mv $@.tmp $@

machine_units = etc/raftfs-members.service etc/raftfs-renew.service etc/raftfs-signer.service
unit_DATA += $(machine_units)
EXTRA_DIST += etc/raftfs-members.service.in etc/raftfs-renew.service.in etc/raftfs-signer.service.in
CLEANFILES += $(machine_units)

$(machine_units): %: $(srcdir)/%.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && sed 's|@bindir[@]|$(bindir)|' $< >$@.tmp && mv $@.tmp $@

dist_sbin_SCRIPTS = etc/raftd-restart
# Only the Debian package installs this file: make install would overwrite the administrator's settings.
EXTRA_DIST += etc/raftd.default

include etc/completion/local.mk

# Alert rules for Prometheus and a dashboard for Grafana (doc/guide/production.md).
monitoringdir = $(datadir)/raftfs
dist_monitoring_DATA = etc/monitoring/alerts.yml etc/monitoring/dashboard.json

if MOUNT_HELPER
mount_SCRIPTS = etc/mount.raftfs
endif

# A path of its own: distcheck installs without DESTDIR, too.
AM_DISTCHECK_CONFIGURE_FLAGS = --with-mountdir=$$dc_install_base/sbin
