# SPDX-License-Identifier: Apache-2.0
# Tests with processes and mounts: every file of pytest is one test of make check, run by tests/run-pytest (C unit tests stand with
# the room they test). What they need and a machine does not have skips them, with the reason.
TEST_EXTENSIONS = .py
PY_LOG_COMPILER = $(top_srcdir)/tests/timed $(SHELL) $(top_srcdir)/tests/run-pytest
LOG_COMPILER = $(top_srcdir)/tests/timed $(top_srcdir)/tests/isolate
AM_TESTS_ENVIRONMENT = top_builddir='$(abs_top_builddir)'; export top_builddir; PYTHON='$(PYTHON)'; export PYTHON;

test_files := $(sort $(shell cd $(srcdir) && find tests -name '.*' -prune -o -path tests/fuzz/corpus -prune -o ! -type d -print))

# Every test_*.py is a test.
pytest_files = $(filter-out $(archive_tests),$(foreach path,$(test_files),$(if $(filter test_%.py,$(notdir $(path))),$(path))))
TESTS += tests/sim/test_sim tests/sim/test_few_seeds.sh tests/sim/test_search.sh
# eval hides this from automake, which would take each word of a function call for a test.
$(eval TESTS += $$(call longest_first,$$(pytest_files)))

# The release takes files by their kind, because a build in the source tree leaves programs and logs among them.
test_file_kinds = %.c %.expected %.go %.h %.help %.json %.md %.mk %.mod %.py %.sum %.toml %.txt %.xz %.yaml %/workshop \
	tests/kernels/% tests/peers/bin/%
EXTRA_DIST += $(filter-out $(DIST_SOURCES),$(filter $(test_file_kinds),$(test_files)))
EXTRA_DIST += tests/bench/run tests/failed-seeds tests/isolate tests/migrate/make-samples tests/migrate/time-import tests/peers/build \
	tests/released/make tests/run-pytest tests/timed

# Enough to see that a release is whole, once all of them have passed in the tree: what looks at files, and one of each kind.
release_programs = tests/scenarios/run test_node test_mvcc
release_tests = $(CHECKS) $(release_programs) tests/cluster/test_replication.py tests/compat/test_client.py tests/fs/test_embedded.py

# The bytecode that tests/run-pytest caches, and the trees of tests/released/run_tests.py.
clean-local:
	rm -rf pycache released

# scripts/check starts these first, so that none of them is left alone at the end: the longest of the full tier, then of the quick tier.
longest_tests = tests/packages/test_debian.py tests/fs/history/test_trial_history.py tests/fs/tree/test_concurrent_workloads.py \
	tests/cluster/server/test_memory_mix.py tests/fs/views/test_ways_of_reading.py tests/ui/test_histories.py \
	tests/ui/test_publications.py tests/sync/test_faults_enospc.py tests/sync/test_faults_kill.py \
	tests/fs/identity/test_identity.py tests/setup/test_access.py tests/setup/test_trial_1.py \
	tests/setup/test_trial_2.py tests/setup/test_trial_3.py tests/setup/test_trial_4.py tests/sync/test_trial_wait.py \
	tests/sync/test_trial_waves.py tests/sync/test_kills.py tests/setup/test_setup_commands.py tests/setup/test_certificates.py \
	tests/setup/test_power_cuts.py tests/sync/test_power_cuts.py tests/ui/test_page.py tests/sim/test_sim \
	tests/cluster/test_damage.py tests/guide/test_backup.py tests/cluster/test_full_disk.py tests/cluster/api/test_cold_spans.py \
	tests/fs/test_faults.py tests/cluster/tls/test_tls_setups.py tests/cluster/test_snapshot.py \
	tests/cluster/test_interrupted_snapshot.py tests/cluster/storage/test_own_backups.py tests/cluster/tls/test_tls.py \
	tests/fs/tree/test_content.py tests/sync/test_mixed_fleets.py tests/scripts/test_checks
longest_first = $(filter $(1),$(longest_tests)) $(filter-out $(longest_tests),$(1))

# For scripts/check, which builds only the programs that it runs and shows how many are done.
SELECTED = $(TESTS)
selected-test-programs: $(filter $(check_PROGRAMS),$(TESTS:tests/sim/%.sh=tests/sim/test_sim))
list-tests:
	@echo $(call longest_first,$(SELECTED))
.PHONY: selected-test-programs list-tests

# What scripts/test runs: every C test, with fewer seeds for the simulator, and the main paths of the three programs.
main_tests = $(filter-out tests/sim/test_sim,$(filter $(check_PROGRAMS),$(TESTS))) tests/sim/test_few_seeds.sh \
	$(filter tests/scripts/unit_tests_missing.sh,$(TESTS)) \
	tests/guide/test_readme.py tests/guide/test_tutorial.py tests/setup/test_setup_commands.py tests/ui/test_serving.py \
	tests/compat/test_gateway.py tests/compat/test_malformed.py \
	tests/cluster/test_replication.py tests/cluster/test_crash.py tests/cluster/test_membership.py tests/cluster/auth/test_users.py \
	tests/cluster/tls/test_tls_refusals.py \
	tests/fs/test_write.py tests/fs/test_two_mounts.py tests/fs/tree/test_rename.py tests/fs/locks/test_locks.py \
	tests/fs/views/test_lease_view.py tests/fs/views/test_revisions.py tests/fs/test_embedded.py tests/fs/identity/test_races.py \
	tests/sync/test_sync.py tests/sync/test_waves.py tests/sync/test_undo.py tests/sync/test_signatures.py

# $(call tests_at,PATH...) selects the tests that are one of these files or in one of these folders. A C test is also found by its source.
test_paths = $(1) $(1).c $(foreach source,$($(subst /,_,$(1))_SOURCES),$(if $(filter test_%,$(notdir $(source))),$(source)))
tests_below = $(strip $(foreach test,$(TESTS),$(if $(filter $(1) $(1)/%,$(call test_paths,$(test))),$(test))))
tests_at = $(sort $(foreach path,$(1),$(or $(call tests_below,$(path)),$(error make check has no test at $(path)))))

# What the gate runs under ASan and UBSan, beside the fuzzers: the code that reads requests, peer frames, options, names and files,
# and the main paths of the mount.
input_tests = tests/compat/test_malformed.py tests/compat/test_compressed.py tests/compat/test_misuse.py tests/compat/test_streams.py \
	tests/compat/test_probes.py tests/cluster/test_handshake.py tests/cluster/tls/test_tls_refusals.py tests/cluster/auth/test_tokens.py \
	tests/cluster/server/test_options.py tests/cluster/ctl/test_check.py tests/cluster/ctl/test_restore.py tests/cluster/tls/test_tls_renewal.py \
	tests/migrate/test_import.py test_bolt \
	tests/fs/test_names.py tests/fs/tree/test_errors.py $(filter tests/fs/%.py,$(main_tests)) \
	test_codecs test_net_flood test_fsd_attributes test_fsd_offline_tree test_fsd_names test_grpc_text test_http_fields test_http_text test_jwt \
	test_kv test_kv_patch test_nesting test_net_server test_net_tls test_net_url test_packed test_peer_frame \
	test_snapshot_frame test_view test_wal_damage test_escape test_text_file
input_tests += test_applicant tests/cluster/auth/test_machine_access.py
input_tests += test_proto_json tests/compat/test_gateway.py tests/compat/test_plain_keys.py
# What the stage sanitize_all runs under them: everything but the longest files, whose code the simulator and other files reach too.
sanitizer_tests = $(check_PROGRAMS) tests/examples/test_three_node.sh $(filter-out tests/compat/test_etcdctl.py tests/cluster/test_snapshot.py \
	tests/cluster/test_partial_partition.py tests/cluster/test_damage.py tests/rounds/test_rounds.py tests/cluster/test_segments.py \
	tests/fs/client/test_dead_leader.py tests/fs/tree/test_directory_times.py,$(pytest_files))

# What the stage threads runs under TSan: the tests that reach several threads. A report in a process's log fails its test.
threaded_tests = test_password test_wal_threads test_mvcc test_net_loop test_net_resolver \
	tests/cluster/test_replication.py tests/cluster/test_snapshot.py tests/cluster/test_hash.py \
	tests/cluster/test_names.py tests/cluster/api/test_cold_reads.py tests/cluster/auth/test_users.py tests/cluster/server/test_metrics.py \
	tests/cluster/storage/test_compaction.py tests/cluster/storage/test_own_backups.py tests/cluster/tls/test_tls_refusals.py \
	tests/cluster/tls/test_tls_renewal.py tests/cluster/tls/test_tls_revocation.py \
	tests/fs/test_two_mounts.py tests/fs/client/test_keep.py tests/fs/inotify/test_inotify.py tests/fs/views/test_following.py
check-threads: $(filter-out %.py,$(threaded_tests))
	for test in $^; do ./$$test || exit 1; done
.PHONY: check-threads

include tests/bench/local.mk
include tests/generator/local.mk
include tests/mountsim/local.mk
include tests/packages/local.mk
include tests/scenarios/local.mk

# Tests that need more than one room; those of a single room are named in its own fragment.

if HAVE_CMOCKA
check_PROGRAMS += test_nesting
TESTS += test_nesting
test_nesting_SOURCES = tests/unit/proto/test_nesting.c tests/unit/check.h
test_nesting_LDADD = $(state_libs) $(CMOCKA_LIBS)
endif

noinst_PROGRAMS += tests/cluster/auth/print_families
tests_cluster_auth_print_families_SOURCES = tests/cluster/auth/print_families.c
tests_cluster_auth_print_families_LDADD = $(proto_libs)

noinst_PROGRAMS += tests/ui/print_problems
tests_ui_print_problems_SOURCES = tests/ui/print_problems.c
tests_ui_print_problems_LDADD = $(diagnosis_libs)

check_PROGRAMS += tests/sim/test_sim
tests_sim_test_sim_SOURCES = $(generator_sources) \
	tests/sim/aim.c \
	tests/sim/ask.c tests/sim/ask.h \
	tests/sim/backups.c \
	tests/sim/client.c \
	tests/sim/core_rules.c tests/sim/core_rules.h \
	tests/sim/cores.c tests/sim/cores.h \
	tests/sim/cores_run.c \
	tests/sim/damage.c tests/sim/damage.h \
	tests/sim/disk_trials.c \
	tests/sim/fault.c \
	tests/sim/generated.c \
	tests/sim/greeting.c tests/sim/greeting.h \
	tests/sim/history.c tests/sim/history.h \
	tests/sim/lease_trials.c \
	tests/sim/latent.c \
	tests/sim/leases.c \
	tests/sim/line_trials.c \
	tests/sim/lines.c tests/sim/lines.h \
	tests/sim/member.c tests/sim/member.h \
	tests/sim/notes.c tests/sim/notes.h \
	tests/sim/operator.c \
	tests/sim/plan.c tests/sim/plan.h \
	tests/sim/progress.c \
	tests/sim/publishers.c \
	tests/sim/raftctl.c tests/sim/raftctl.h \
	tests/sim/report.h \
	tests/sim/rules.c tests/sim/rules.h \
	tests/sim/run.c tests/sim/run.h \
	tests/sim/schedule.c tests/sim/schedule.h \
	tests/sim/search.c tests/sim/search.h \
	tests/sim/test_sim.c \
	tests/sim/tree_model.c tests/sim/tree_model.h \
	tests/sim/verdict.c tests/sim/verdict.h \
	tests/sim/work.c tests/sim/work.h \
	tests/sim/workers.c tests/sim/workers.h \
	tests/sim/world.c tests/sim/world.h \
	tests/sim/write_errors.c tests/sim/write_errors.h \
	tests/unit/memory_disk.c tests/unit/memory_disk.h \
	tests/unit/unsynced.c tests/unit/unsynced.h
tests_sim_test_sim_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=version_is_supported
tests_sim_test_sim_LDADD = libctl.a $(raftd_libs)

# Many more seeds than in a check, and past those that fail: each is told with the command that repeats it.
SEEDS = 100000
FIRST = 1000000
JOBS = 2
soak: tests/sim/test_sim
	tests/sim/test_sim -k -p -j $(JOBS) $(FIRST) $(SEEDS)
.PHONY: soak

# The store against a model in memory: so many writes, compactions, restarts and questions.
OPERATIONS = 10000000
model: test_compact
	RAFTFS_OPERATIONS=$(OPERATIONS) ./test_compact
.PHONY: model

# Every method by everybody, so often: who is refused is who has no right.
CASES = 100000
permissions: raftd/raftd
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=full RAFTFS_ROUNDS=$(CASES) $(srcdir)/tests/run-pytest -s $(srcdir)/tests/cluster/auth/test_permissions.py
.PHONY: permissions

# A leader is killed so often, with writes under way everywhere else.
KILLS = 100
leader-kills: raftd/raftd fsd/raftfs
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=bench RAFTFS_ROUNDS=$(KILLS) RAFTFS_MOUNT_SECONDS=3600 $(srcdir)/tests/run-pytest -s $(srcdir)/tests/fs/client/test_dead_leader.py
.PHONY: leader-kills

# raftfs is killed so often, with writers and readers in the mount.
mount-kills: raftd/raftd fsd/raftfs
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=bench RAFTFS_ROUNDS=$(KILLS) $(srcdir)/tests/run-pytest -s $(srcdir)/tests/fs/mounting/test_killed_mount.py
.PHONY: mount-kills

# So many changes, heard by a hundred scripts while members and mounts are killed.
CHANGES = 100000
watchers: raftd/raftd fsd/raftfs
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=full RAFTFS_CHANGES=$(CHANGES) RAFTFS_MOUNT_SECONDS=14400 $(srcdir)/tests/run-pytest -s $(srcdir)/tests/fs/views/test_watchers.py
.PHONY: watchers

# How soon programs react to a change on another node. Wants a machine that has nothing else to do.
REACTIONS = 1000
reactions: raftd/raftd fsd/raftfs
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=bench RAFTFS_ROUNDS=$(REACTIONS) $(srcdir)/tests/run-pytest -s $(srcdir)/tests/fs/inotify/test_reactions.py
.PHONY: reactions

# So often a machine starts without its store, and a cable is cut: how soon the last tree is there, and the live one.
STARTS = 100
kept-trees: raftd/raftd fsd/raftfs
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=bench RAFTFS_ROUNDS=$(STARTS) RAFTFS_MOUNT_SECONDS=3600 $(srcdir)/tests/run-pytest -s $(srcdir)/tests/fs/client/test_keep.py -k 'at_once or cable'
.PHONY: kept-trees

# So often a hundred contenders add to a counter, each with one lock, while holders are cut off.
ADDS = 1000
lock-contenders: raftd/raftd fsd/raftfs
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=full RAFTFS_ROUNDS=$(ADDS) RAFTFS_MOUNT_SECONDS=3600 $(srcdir)/tests/run-pytest -s $(srcdir)/tests/fs/locks/test_contenders.py
.PHONY: lock-contenders

# So many keys of arbitrary bytes, and the way to each of them.
KEYS = 1000000
any-keys: raftd/raftd fsd/raftfs
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=full RAFTFS_KEYS=$(KEYS) RAFTFS_MOUNT_SECONDS=7200 $(srcdir)/tests/run-pytest -s $(srcdir)/tests/fs/tree/test_any_keys.py
.PHONY: any-keys

# Random calls beside tmpfs while members die: a million, 2000 on one mount and as many on two in each round.
CALL_ROUNDS = 250
random-calls: raftd/raftd fsd/raftfs
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=full RAFTFS_ROUNDS=$(CALL_ROUNDS) $(srcdir)/tests/run-pytest $(srcdir)/tests/fs/test_random.py -k while_members_die
.PHONY: random-calls

# Random requests, 1000 in a round, to raftd and to etcd, whose answers are equal.
COMPARE_ROUNDS = 100
compare: raftd/raftd
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=full RAFTFS_ROUNDS=$(COMPARE_ROUNDS) $(srcdir)/tests/run-pytest $(srcdir)/tests/compat/test_compare.py
.PHONY: compare

# Clients that misbehave, in each of the known ways for so long, while another one is served.
MISUSE_SECONDS = 60
misuse: raftd/raftd
	top_builddir='$(abs_top_builddir)' RAFTFS_TIER=full RAFTFS_SECONDS=$(MISUSE_SECONDS) $(srcdir)/tests/run-pytest -s $(srcdir)/tests/compat/test_misuse.py
.PHONY: misuse

# In a build with --enable-planted-bugs: how long each of them lives.
HUNT_SECONDS = 600
planted-bugs: all tests/sim/test_sim test_alone test_cluster_version test_compact test_compare test_generator test_lease_expiry test_live_size \
	test_membership test_mountsim test_mvcc_damage test_mvcc_transfer test_raft_flow test_raft_lost_log test_raft_partition test_raft_snapshot \
	test_rollback test_snapshot test_snapshot_trust tests/scenarios/run
	$(srcdir)/tests/sim/hunt tests/sim/test_sim $(HUNT_SECONDS)
.PHONY: planted-bugs
dist_noinst_SCRIPTS += tests/sim/hunt tests/sim/test_few_seeds.sh tests/sim/test_search.sh

.PHONY: fuzz fuzz-requests
# Fuzz targets: with --enable-fuzzers for a fuzzer, else as tests over their corpus.
fuzz_programs = tests/fuzz/fuzz_requests tests/fuzz/fuzz_frame tests/fuzz/fuzz_text tests/fuzz/fuzz_raft tests/fuzz/fuzz_wal tests/fuzz/fuzz_segment \
	tests/fuzz/fuzz_auth tests/fuzz/fuzz_backup tests/fuzz/fuzz_ctl tests/fuzz/fuzz_files tests/fuzz/fuzz_http tests/fuzz/fuzz_jwt \
	tests/fuzz/fuzz_etcd tests/fuzz/fuzz_json tests/fuzz/fuzz_kept tests/fuzz/fuzz_mount tests/fuzz/fuzz_options tests/fuzz/fuzz_config \
	tests/fuzz/fuzz_applicant tests/fuzz/fuzz_invitation tests/fuzz/fuzz_server tests/fuzz/fuzz_source tests/fuzz/fuzz_stored tests/fuzz/fuzz_sync tests/fuzz/fuzz_tls tests/fuzz/fuzz_transfer
EXTRA_DIST += tests/fuzz/corpus tests/fuzz/make-corpus tests/fuzz/run
if FUZZERS
noinst_PROGRAMS += $(fuzz_programs)
fuzz_main =
fuzz_ldflags = $(AM_LDFLAGS) -fsanitize=fuzzer

# Each for a fixed number of inputs, or else for FUZZ_SECONDS.
FUZZ_SECONDS = 0
FUZZ_SEED = 1
fuzz: $(fuzz_programs)
	FUZZ_SEED=$(FUZZ_SEED) $(srcdir)/tests/fuzz/run $(FUZZ_SECONDS) $(addprefix ./,$(fuzz_programs))
fuzz-requests: tests/fuzz/fuzz_requests
	FUZZ_SEED=$(FUZZ_SEED) $(srcdir)/tests/fuzz/run $(FUZZ_SECONDS) ./tests/fuzz/fuzz_requests
else
check_PROGRAMS += $(fuzz_programs)
TESTS += $(fuzz_programs)
fuzz_main = tests/fuzz/replay.c
fuzz_ldflags = $(AM_LDFLAGS)
endif

drawn_store = tests/fuzz/drawn_store.c tests/fuzz/drawn_store.h tests/fuzz/fuzz.h
tests_fuzz_fuzz_frame_SOURCES = tests/fuzz/fuzz_frame.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_frame_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_frame_LDADD = $(peer_libs)
tests_fuzz_fuzz_text_SOURCES = tests/fuzz/fuzz_text.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_text_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_text_LDADD = $(fsd_libs)
tests_fuzz_fuzz_raft_SOURCES = tests/fuzz/fuzz_raft.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_raft_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_raft_LDADD = $(raft_libs)
tests_fuzz_fuzz_wal_SOURCES = tests/fuzz/fuzz_wal.c tests/fuzz/fuzz.h $(fuzz_main) \
	tests/unit/memory_disk.c tests/unit/memory_disk.h
tests_fuzz_fuzz_wal_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_wal_LDADD = $(wal_libs)
tests_fuzz_fuzz_segment_SOURCES = tests/fuzz/fuzz_segment.c $(drawn_store) $(fuzz_main)
tests_fuzz_fuzz_segment_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_segment_LDADD = $(mvcc_libs)
tests_fuzz_fuzz_source_SOURCES = tests/fuzz/fuzz_source.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_source_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_source_LDADD = $(ctl_libs)
tests_fuzz_fuzz_stored_SOURCES = tests/fuzz/fuzz_stored.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_stored_LDFLAGS = $(fuzz_ldflags) -Wl,--wrap=key_set_read_each
tests_fuzz_fuzz_stored_LDADD = $(ctl_libs)
tests_fuzz_fuzz_sync_SOURCES = tests/fuzz/fuzz_sync.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_sync_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_sync_LDADD = $(ctl_libs)
tests_fuzz_fuzz_invitation_SOURCES = tests/fuzz/fuzz_invitation.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_invitation_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_invitation_LDADD = $(ctl_libs)
tests_fuzz_fuzz_applicant_SOURCES = tests/fuzz/fuzz_applicant.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_applicant_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_applicant_LDADD = $(ctl_libs)
tests_fuzz_fuzz_jwt_SOURCES = tests/fuzz/fuzz_jwt.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_jwt_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_jwt_LDADD = $(auth_crypto_libs)
fuzz_member = tests/fuzz/member.c tests/fuzz/member.h tests/unit/memory_disk.c tests/unit/memory_disk.h
fuzz_outside = tests/fuzz/outside.c tests/fuzz/outside.h tests/fuzz/store.c tests/fuzz/store.h
tests_fuzz_fuzz_requests_SOURCES = tests/fuzz/fuzz_requests.c tests/fuzz/fuzz.h $(fuzz_main) $(session_sources)
tests_fuzz_fuzz_requests_LDFLAGS = $(fuzz_ldflags) $(session_ldflags)
tests_fuzz_fuzz_requests_LDADD = $(api_libs)
tests_fuzz_fuzz_auth_SOURCES = tests/fuzz/fuzz_auth.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_auth_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_auth_LDADD = $(auth_libs)
tests_fuzz_fuzz_backup_SOURCES = tests/fuzz/fuzz_backup.c $(drawn_store) $(fuzz_main)
tests_fuzz_fuzz_backup_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_backup_LDADD = $(ctl_libs)
tests_fuzz_fuzz_ctl_SOURCES = tests/fuzz/fuzz_ctl.c tests/fuzz/fuzz.h $(fuzz_main) $(fuzz_outside)
tests_fuzz_fuzz_ctl_LDFLAGS = $(fuzz_ldflags) -Wl,--wrap=clock_monotonic_ns,--wrap=clock_wall_ns,--wrap=loop_run_once \
	-Wl,--wrap=options_environment,--wrap=socket_connect_start
tests_fuzz_fuzz_ctl_LDADD = $(ctl_libs)
tests_fuzz_fuzz_etcd_SOURCES = tests/fuzz/fuzz_etcd.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_etcd_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_etcd_LDADD = $(ctl_libs)
tests_fuzz_fuzz_files_SOURCES = tests/fuzz/fuzz_files.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_files_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_files_LDADD = $(raftd_libs)
tests_fuzz_fuzz_http_SOURCES = tests/fuzz/fuzz_http.c tests/fuzz/fuzz.h $(fuzz_main) $(fuzz_member)
tests_fuzz_fuzz_http_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_http_LDADD = $(api_libs)
tests_fuzz_fuzz_json_SOURCES = tests/fuzz/fuzz_json.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_json_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_json_LDADD = $(api_libs)
tests_fuzz_fuzz_kept_SOURCES = tests/fuzz/fuzz_kept.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_kept_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_kept_LDADD = $(fsd_pure_libs)
tests_fuzz_fuzz_mount_SOURCES = tests/fuzz/fuzz_mount.c tests/fuzz/fuzz.h $(fuzz_main) tests/fuzz/kernel.c tests/fuzz/kernel.h \
	$(fuzz_outside)
tests_fuzz_fuzz_mount_LDFLAGS = $(fuzz_ldflags) -Wl,--wrap=clock_monotonic_ns,--wrap=clock_wall_ns,--wrap=fuse_session_mount \
	-Wl,--wrap=guard_abort,--wrap=guard_start,--wrap=guard_stop,--wrap=log_write,--wrap=loop_run,--wrap=loop_run_once \
	-Wl,--wrap=notifier_await,--wrap=notifier_is_done,--wrap=notifier_queue,--wrap=notifier_start,--wrap=notifier_stop \
	-Wl,--wrap=notifier_bypass,--wrap=notifier_deliver,--wrap=notifier_flush_attributes,--wrap=notifier_has_passed \
	-Wl,--wrap=socket_connect_start
tests_fuzz_fuzz_mount_LDADD = $(fsd_libs) $(raftd_libs)
tests_fuzz_fuzz_options_SOURCES = tests/fuzz/fuzz_options.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_options_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_options_LDADD = $(fsd_libs) $(raftd_libs)
tests_fuzz_fuzz_config_SOURCES = tests/fuzz/fuzz_config.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_config_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_config_LDADD = $(config_libs)
tests_fuzz_fuzz_server_SOURCES = tests/fuzz/fuzz_server.c tests/fuzz/fuzz.h $(fuzz_main) $(fuzz_member)
tests_fuzz_fuzz_server_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_server_LDADD = $(api_libs)
tests_fuzz_fuzz_tls_SOURCES = tests/fuzz/fuzz_tls.c tests/fuzz/fuzz.h $(fuzz_main)
tests_fuzz_fuzz_tls_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_tls_LDADD = $(net_libs)
tests_fuzz_fuzz_transfer_SOURCES = tests/fuzz/fuzz_transfer.c $(drawn_store) $(fuzz_main)
tests_fuzz_fuzz_transfer_LDFLAGS = $(fuzz_ldflags)
tests_fuzz_fuzz_transfer_LDADD = $(mvcc_libs)
