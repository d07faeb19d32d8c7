# SPDX-License-Identifier: Apache-2.0
dist_man_MANS += doc/mount.raftfs.8 doc/raftfs-recipes.7 doc/raftctl.8 doc/raftd.8 doc/raftfs.8
dist_man_MANS += doc/raftd-restart.8
EXTRA_DIST += doc/guide/README.md doc/guide/install.md doc/guide/tutorial.md doc/guide/first-rollout.md doc/releasing.md
EXTRA_DIST += doc/benchmarks.md doc/formats/backup.md doc/formats/peer.md doc/formats/reserved-keys.md doc/formats/rollouts.md doc/formats/segment.md doc/formats/snapshot.md doc/formats/sync.md doc/formats/wal.md doc/testing.md
EXTRA_DIST += doc/guide/backup.md doc/guide/manual-setup.md doc/guide/members.md doc/guide/production.md doc/guide/security.md
EXTRA_DIST += doc/design/damage.md doc/design/decisions.md doc/design/disk.md doc/design/leases.md doc/design/members.md \
	doc/design/limits.md doc/design/mount.md doc/design/requests.md doc/design/rollouts.md doc/design/sandbox.md doc/design/scheduling.md
EXTRA_DIST += doc/design/certificates.md doc/design/clients.md doc/design/health.md doc/design/raft.md doc/design/store.md
EXTRA_DIST += doc/formats/signature.md
EXTRA_DIST += doc/guide/troubleshooting.md doc/guide/upgrading.md
EXTRA_DIST += doc/guide/web-ui.md doc/images/web-ui.png
EXTRA_DIST += doc/guide/ci.md doc/guide/concepts.md doc/guide/distributing.md doc/guide/etcd-differences.md doc/guide/leases-and-locks.md \
	doc/guide/sync.md \
	doc/guide/posix-differences.md
EXTRA_DIST += doc/guide/kubernetes.md doc/guide/migrating.md doc/guide/patroni.md
EXTRA_DIST += doc/guide/administration.md doc/guide/mount.md
EXTRA_DIST += doc/guide/http.md doc/guide/limits.md
EXTRA_DIST += doc/guide/monitoring.md doc/guide/status.md
