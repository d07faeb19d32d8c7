# SPDX-License-Identifier: Apache-2.0
optimized-programs: all
	@test ! -f quick-build || { echo "bench: $(quick_build_advice) to measure what users install" >&2; exit 1; }
.PHONY: optimized-programs

# make bench: our figures beside those of the peers; BENCHFLAGS=--quick for a first look. Never part of make check.
bench: optimized-programs tests/bench/key_load tests/bench/watch_load
	$(srcdir)/tests/bench/run $(BENCHFLAGS) $(builddir)
.PHONY: bench

# The limits on speed that tests state with the fixture `speed`, one test at a time. Needs an idle machine.
bench-limits: optimized-programs
	status=0; for file in $$(grep -lE '\bspeed\.at_|mark\.benchmark' $(addprefix $(srcdir)/,$(pytest_files))); do \
		top_builddir='$(abs_top_builddir)' RAFTFS_TIER=bench $(srcdir)/tests/run-pytest -s $$file || test $$? = 77 || status=1; \
	done; exit $$status
.PHONY: bench-limits

# A million leases, beside etcd's; LEASESFLAGS='--count 100000' for a first look.
EXTRA_PROGRAMS = tests/bench/lease_load tests/bench/key_load tests/bench/watch_load tests/bench/set_load
tests_bench_watch_load_SOURCES = tests/bench/watch_load.c tests/bench/load.h
tests_bench_watch_load_LDADD = $(proto_libs) $(net_libs)
tests_bench_key_load_SOURCES = tests/bench/key_load.c tests/bench/load.h
tests_bench_key_load_LDADD = $(proto_libs) $(net_libs)
tests_bench_lease_load_SOURCES = tests/bench/lease_load.c tests/bench/load.h
tests_bench_lease_load_LDADD = $(proto_libs) $(net_libs)
bench-leases: optimized-programs tests/bench/lease_load
	peers="$${PEERS:-$${XDG_CACHE_HOME:-$$HOME/.cache}/raftfs-peers}" && $(srcdir)/tests/peers/build "$$peers" etcd-3.7.1 && \
	$(srcdir)/tests/bench/leases.py $(LEASESFLAGS) tests/bench/lease_load "etcd=$$peers/etcd-3.7.1" raftd=raftd/raftd
.PHONY: bench-leases

# A million keys at random, and many watches of one directory, beside etcd's.
bench_peers = peers="$${PEERS:-$${XDG_CACHE_HOME:-$$HOME/.cache}/raftfs-peers}" && $(srcdir)/tests/peers/build "$$peers" etcd-3.5.21 &&
bench-keys: optimized-programs tests/bench/key_load
	$(bench_peers) $(srcdir)/tests/bench/keys.py $(KEYSFLAGS) tests/bench/key_load "etcd=$$peers/etcd-3.5.21" raftd=raftd/raftd
bench-watches: optimized-programs tests/bench/watch_load
	$(bench_peers) $(srcdir)/tests/bench/watches.py $(WATCHESFLAGS) tests/bench/watch_load "etcd=$$peers/etcd-3.5.21" raftd=raftd/raftd
.PHONY: bench-keys bench-watches

# The network of pmxcfs.py.
EXTRA_PROGRAMS += tests/bench/delay_hub
tests_bench_delay_hub_SOURCES = tests/bench/delay_hub.c
tests_bench_delay_hub_LDADD = $(common_libs)

# A set of keys is written again and again while old revisions go: what stays on disk, and what a put waits. SPACEFLAGS='--keys 10000000' for earnest.
tests_bench_set_load_SOURCES = tests/bench/set_load.c
tests_bench_set_load_LDADD = $(proto_libs) $(net_libs)
bench-space: optimized-programs tests/bench/set_load
	$(srcdir)/tests/bench/space.py $(SPACEFLAGS) tests/bench/set_load raftd/raftd
.PHONY: bench-space

# What it costs to write a part of a long file through a mount, and to follow it on another one.
bench-parts: optimized-programs
	$(srcdir)/tests/bench/parts.py $(PARTSFLAGS) fsd/raftfs raftd/raftd
.PHONY: bench-parts

# Publishing, comparing and reverting 100,000 files.
bench-publish: optimized-programs
	$(srcdir)/tests/bench/publish.py $(PUBLISHFLAGS) $(builddir)
.PHONY: bench-publish

# How long a change takes to reach 100 to 1,000 sync processes.
bench-rollout: optimized-programs
	$(srcdir)/tests/bench/rollout.py $(ROLLOUTFLAGS) $(builddir)
.PHONY: bench-rollout

# The time from publish to reload, beside release 0.3.0 and etcdctl watch.
bench-reload: optimized-programs
	$(srcdir)/tests/bench/reload.py $(RELOADFLAGS) $(builddir)
.PHONY: bench-reload

# One user's writes, locks and rollbacks while another client abuses the cluster.
bench-fairness: optimized-programs
	$(srcdir)/tests/bench/fairness.py $(FAIRNESSFLAGS) $(builddir)
.PHONY: bench-fairness

# A join, a publication and a sync on links of 1 to 20 Mbit/s, beside etcd.
bench-links: optimized-programs
	$(srcdir)/tests/bench/links.py $(builddir) $(LINKSFLAGS)
.PHONY: bench-links

# Writes and failover with slow disks, little CPU time or packet loss, beside etcd.
bench-degraded: optimized-programs
	peers="$${PEERS:-$${XDG_CACHE_HOME:-$$HOME/.cache}/raftfs-peers}" && $(srcdir)/tests/peers/build "$$peers" etcd-3.7.1 && \
	$(srcdir)/tests/bench/degraded.py raftd=raftd/raftd "etcd=$$peers/etcd-3.7.1" $(DEGRADEDFLAGS)
.PHONY: bench-degraded
