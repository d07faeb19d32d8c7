# SPDX-License-Identifier: Apache-2.0
noinst_LIBRARIES += libctl.a
ctl_layers = client cli tree rollout/plan rollout/records rollout/hosts rollout/steps sign config data certs admin status setup/machine setup/cluster setup/issuing setup/agent setup/commands sync/disk sync/state sync/prepare sync/switch sync/store sync/follow sync/commands run ui
ctl_libs = libctl.a libconvert.a $(diagnosis_libs) $(fskeys_libs) $(config_libs) $(datadir_libs) $(auth_crypto_libs) $(SECCOMP_LIBS)
libctl_a_SOURCES = \
	ctl/cli/command.c ctl/cli/command.h \
	ctl/cli/mount_warning.c ctl/cli/mount_warning.h \
	ctl/client/call.c \
	ctl/client/client.c ctl/client/client.h ctl/client/internal.h \
	ctl/client/explain.c \
	ctl/client/history.c ctl/client/history.h \
	ctl/client/history_tail.c ctl/client/history_tail.h \
	ctl/client/interrupt.c ctl/client/interrupt.h \
	ctl/client/lease_keeper.c ctl/client/lease_keeper.h \
	ctl/client/key_set.c ctl/client/key_set.h \
	ctl/client/login.c \
	ctl/client/methods.c ctl/client/methods.h \
	ctl/client/options.c ctl/client/options.h \
	ctl/client/retry.c ctl/client/retry.h \
	ctl/client/rpc.c ctl/client/rpc.h \
	ctl/client/sorted.h \
	ctl/client/table.c ctl/client/table.h \
	ctl/client/lease_probe.c ctl/client/lease_probe.h \
	ctl/client/staged_commit.c ctl/client/staged_commit.h \
	ctl/client/step_list.c ctl/client/step_list.h \
	ctl/client/store_view.c ctl/client/store_view.h \
	ctl/client/txn_batch.c ctl/client/txn_batch.h \
	ctl/tree/changes.c ctl/tree/changes.h \
	ctl/tree/chmod.c ctl/tree/chmod.h \
	ctl/tree/directory.c \
	ctl/tree/editor_files.c ctl/tree/editor_files.h \
	ctl/tree/entry.c ctl/tree/entry.h \
	ctl/tree/exclude.c ctl/tree/exclude.h \
	ctl/tree/git.c ctl/tree/git.h \
	ctl/tree/git_filters.c ctl/tree/git_filters.h \
	ctl/tree/links.c ctl/tree/links.h \
	ctl/tree/note.c ctl/tree/note.h \
	ctl/tree/file_tree.c ctl/tree/file_tree.h \
	ctl/tree/listing.c ctl/tree/listing.h \
	ctl/tree/listing_cache.c ctl/tree/listing_cache.h \
	ctl/tree/listing_delta.c ctl/tree/listing_delta.h \
	ctl/tree/manifest.c ctl/tree/manifest.h \
	ctl/tree/signature.c ctl/tree/signature.h \
	ctl/tree/moment.c ctl/tree/moment.h \
	ctl/tree/path.c ctl/tree/path.h \
	ctl/tree/path_history.c ctl/tree/path_history.h \
	ctl/tree/summary.c ctl/tree/summary.h \
	ctl/tree/tree.c ctl/tree/tree.h \
	ctl/tree/tree_diff.c ctl/tree/tree_diff.h \
	ctl/tree/undo_parents.c ctl/tree/undo_parents.h \
	ctl/tree/undo.c ctl/tree/undo.h \
	ctl/tree/undo_leases.c ctl/tree/undo_leases.h \
	ctl/rollout/hosts/fleet.c ctl/rollout/hosts/fleet.h \
	ctl/rollout/hosts/hidden_parents.c ctl/rollout/hosts/hidden_parents.h \
	ctl/rollout/hosts/host_notes.c ctl/rollout/hosts/host_notes.h \
	ctl/rollout/hosts/overview.c ctl/rollout/hosts/overview.h \
	ctl/rollout/hosts/publication.c ctl/rollout/hosts/publication.h \
	ctl/rollout/hosts/report.c ctl/rollout/hosts/report.h \
	ctl/rollout/hosts/roster.c ctl/rollout/hosts/roster.h \
	ctl/rollout/hosts/verdict.c ctl/rollout/hosts/verdict.h \
	ctl/rollout/hosts/waves.c ctl/rollout/hosts/waves.h \
	ctl/rollout/plan/candidate.c ctl/rollout/plan/candidate.h \
	ctl/rollout/plan/keep_lease.c ctl/rollout/plan/keep_lease.h \
	ctl/rollout/plan/lock.c ctl/rollout/plan/lock.h \
	ctl/rollout/plan/plan.c ctl/rollout/plan/plan.h \
	ctl/rollout/plan/plan_store.c ctl/rollout/plan/plan_store.h \
	ctl/rollout/records/accepted.c ctl/rollout/records/accepted.h \
	ctl/rollout/records/edit_text.c ctl/rollout/records/edit_text.h \
	ctl/rollout/records/edits.c ctl/rollout/records/edits.h \
	ctl/rollout/records/record_store.c ctl/rollout/records/record_store.h \
	ctl/rollout/records/record_text.c ctl/rollout/records/record_text.h \
	ctl/rollout/records/recording.c ctl/rollout/records/recording.h \
	ctl/rollout/records/records.c ctl/rollout/records/records.h \
	ctl/rollout/records/unrecorded.c ctl/rollout/records/unrecorded.h \
	ctl/rollout/steps/abort.c ctl/rollout/steps/abort.h \
	ctl/rollout/steps/driver.c ctl/rollout/steps/driver.h \
	ctl/rollout/steps/messages.c ctl/rollout/steps/messages.h \
	ctl/rollout/steps/outcome.c ctl/rollout/steps/outcome.h \
	ctl/rollout/steps/poll.c ctl/rollout/steps/poll.h \
	ctl/rollout/steps/preview.c ctl/rollout/steps/preview.h \
	ctl/rollout/steps/procedure.c ctl/rollout/steps/procedure.h ctl/rollout/steps/rollout.h \
	ctl/rollout/steps/return_check.c ctl/rollout/steps/return_check.h \
	ctl/sign/allowed_signers.c ctl/sign/allowed_signers.h \
	ctl/sign/digests.c ctl/sign/digests.h \
	ctl/sign/signing_key.c ctl/sign/signing_key.h \
	ctl/sign/signed_tree.c ctl/sign/signed_tree.h \
	ctl/sign/signing.c ctl/sign/signing.h \
	ctl/sign/ssh_keygen.c ctl/sign/ssh_keygen.h \
	ctl/sign/sshsig.c ctl/sign/sshsig.h \
	ctl/sign/verification.c ctl/sign/verification.h \
	ctl/config/commands.h \
	ctl/config/verify.c \
	ctl/config/confirm.c \
	ctl/config/delete_guard.c ctl/config/delete_guard.h \
	ctl/config/mode_guard.c ctl/config/mode_guard.h \
	ctl/config/repository_guard.c ctl/config/repository_guard.h \
	ctl/config/source.c ctl/config/source.h \
	ctl/config/source_values.c ctl/config/source_values.h \
	ctl/config/diff.c \
	ctl/config/last_change.c ctl/config/last_change.h \
	ctl/config/last_save.c ctl/config/last_save.h \
	ctl/config/log.c \
	ctl/config/pending_state.c ctl/config/pending_state.h \
	ctl/config/publish.c \
	ctl/config/publish_checks.c ctl/config/publish_checks.h \
	ctl/config/revert.c ctl/config/revert.h \
	ctl/config/revert_checks.c ctl/config/revert_checks.h \
	ctl/config/revision_at.c ctl/config/revision_at.h \
	ctl/config/undo_edits.c ctl/config/undo_edits.h \
	ctl/config/undo_command.c \
	ctl/config/rollback.c ctl/config/rollback.h \
	ctl/config/rollback_history.c ctl/config/rollback_history.h \
	ctl/config/text_diff.c ctl/config/text_diff.h \
	ctl/admin/auth_requests.c ctl/admin/auth_requests.h \
	ctl/admin/commands.h \
	ctl/admin/du.c \
	ctl/admin/embedded.c ctl/admin/embedded.h \
	ctl/admin/embedded_commands.c \
	ctl/admin/grants.c ctl/admin/grants.h \
	ctl/admin/holder_cells.c ctl/admin/holder_cells.h \
	ctl/admin/lease_commands.c \
	ctl/admin/leases.c ctl/admin/leases.h \
	ctl/admin/lock_commands.c \
	ctl/admin/machine_group.c ctl/admin/machine_group.h \
	ctl/admin/member_commands.c \
	ctl/admin/members.c ctl/admin/members.h \
	ctl/admin/removal.c ctl/admin/removal.h \
	ctl/admin/new_password.c ctl/admin/new_password.h \
	ctl/admin/read_commands.c \
	ctl/admin/runner.c ctl/admin/runner.h \
	ctl/admin/user_clean.c \
	ctl/admin/user_commands.c \
	ctl/admin/user_hosts.c ctl/admin/user_hosts.h \
	ctl/admin/user_revoke.c \
	ctl/admin/users.c ctl/admin/users.h \
	ctl/admin/write_commands.c \
	ctl/sync/commands/commands.h \
	ctl/sync/commands/rollout_command.c \
	ctl/sync/commands/sync_command.c \
	ctl/sync/commands/unit_command.c ctl/sync/commands/unit_command.h \
	ctl/sync/commands/unit_install.c ctl/sync/commands/unit_install.h \
	ctl/sync/commands/unit_release.c ctl/sync/commands/unit_release.h \
	ctl/sync/commands/unit_settings.c ctl/sync/commands/unit_settings.h \
	ctl/sync/disk/boot_id.c ctl/sync/disk/boot_id.h \
	ctl/sync/disk/loop_yield.h \
	ctl/sync/disk/rights.c ctl/sync/disk/rights.h \
	ctl/sync/disk/walk.c ctl/sync/disk/walk.h \
	ctl/sync/follow/agenda.c ctl/sync/follow/agenda.h \
	ctl/sync/follow/deploy.c ctl/sync/follow/deploy.h \
	ctl/sync/follow/follow.c ctl/sync/follow/follow.h \
	ctl/sync/follow/health.c ctl/sync/follow/health.h \
	ctl/sync/follow/restored_tree.c ctl/sync/follow/restored_tree.h \
	ctl/sync/follow/trial.c ctl/sync/follow/trial.h \
	ctl/sync/follow/update.c ctl/sync/follow/update.h \
	ctl/sync/prepare/build.c ctl/sync/prepare/build.h \
	ctl/sync/prepare/changes.c ctl/sync/prepare/changes.h \
	ctl/sync/prepare/check.c ctl/sync/prepare/check.h \
	ctl/sync/prepare/hook.c ctl/sync/prepare/hook.h \
	ctl/sync/prepare/private_modes.c ctl/sync/prepare/private_modes.h \
	ctl/sync/prepare/process_tree.c ctl/sync/prepare/process_tree.h \
	ctl/sync/prepare/render.c ctl/sync/prepare/render.h \
	ctl/sync/state/kept_edits.c ctl/sync/state/kept_edits.h \
	ctl/sync/state/kept_tree.c ctl/sync/state/kept_tree.h \
	ctl/sync/state/local_edits.c ctl/sync/state/local_edits.h \
	ctl/sync/state/machine.c ctl/sync/state/machine.h \
	ctl/sync/state/mirror.c ctl/sync/state/mirror.h ctl/sync/state/mirror_internal.h \
	ctl/sync/state/mirror_claims.c \
	ctl/sync/state/mirror_open.c \
	ctl/sync/state/mirror_paths.c \
	ctl/sync/state/mirror_scan.c \
	ctl/sync/state/mirror_upgrade.c \
	ctl/sync/state/past_signatures.c ctl/sync/state/past_signatures.h \
	ctl/sync/state/rewind.c ctl/sync/state/rewind.h \
	ctl/sync/state/scrub.c ctl/sync/state/scrub.h \
	ctl/sync/store/editor_filter.c ctl/sync/store/editor_filter.h \
	ctl/sync/store/reporter.c ctl/sync/store/reporter.h \
	ctl/sync/store/trigger.c ctl/sync/store/trigger.h \
	ctl/sync/store/trust.c ctl/sync/store/trust.h \
	ctl/sync/store/unproven.c ctl/sync/store/unproven.h \
	ctl/sync/switch/exchange.c \
	ctl/sync/switch/in_place.c \
	ctl/sync/switch/install.c ctl/sync/switch/install.h \
	ctl/sync/switch/retime.c ctl/sync/switch/retime.h \
	ctl/sync/switch/switch.h \
	ctl/data/check.c ctl/data/check.h \
	ctl/data/check_keys.c ctl/data/check_keys.h \
	ctl/data/export.c ctl/data/export.h \
	ctl/data/local_commands.c ctl/data/local_commands.h \
	ctl/data/output_file.c ctl/data/output_file.h \
	ctl/data/restore.c ctl/data/restore.h \
	ctl/data/salvage.c ctl/data/salvage.h \
	ctl/data/save.c ctl/data/save.h \
	ctl/data/stopped_member.c ctl/data/stopped_member.h \
	ctl/status/limited.c ctl/status/limited.h \
	ctl/status/screen.c ctl/status/screen.h \
	ctl/status/source.c ctl/status/source.h \
	ctl/status/status.c ctl/status/status.h \
	ctl/status/survey.c ctl/status/survey.h \
	ctl/certs/applicant.c ctl/certs/applicant.h \
	ctl/certs/bundle.c ctl/certs/bundle.h \
	ctl/certs/convergence.c ctl/certs/convergence.h \
	ctl/certs/envelope.c ctl/certs/envelope.h \
	ctl/certs/identity.c ctl/certs/identity.h \
	ctl/certs/registry.c ctl/certs/registry.h \
	ctl/setup/agent/agent.c ctl/setup/agent/agent.h \
	ctl/setup/agent/member_link.c ctl/setup/agent/member_link.h \
	ctl/setup/cluster/catch_up.c ctl/setup/cluster/catch_up.h \
	ctl/setup/cluster/cluster.c ctl/setup/cluster/cluster.h \
	ctl/setup/cluster/group_rights.c ctl/setup/cluster/group_rights.h \
	ctl/setup/cluster/import.c ctl/setup/cluster/import.h \
	ctl/setup/cluster/lost_rights.c ctl/setup/cluster/lost_rights.h \
	ctl/setup/cluster/rights_list.c ctl/setup/cluster/rights_list.h \
	ctl/setup/cluster/uptime.c ctl/setup/cluster/uptime.h \
	ctl/setup/commands/commands.h \
	ctl/setup/commands/endpoints.c \
	ctl/setup/commands/init.c \
	ctl/setup/commands/invitations.c \
	ctl/setup/commands/invite.c ctl/setup/commands/invite.h \
	ctl/setup/commands/join.c \
	ctl/setup/commands/member_move.c \
	ctl/setup/commands/member_rejoin.c \
	ctl/setup/commands/prune.c \
	ctl/setup/commands/renew.c \
	ctl/setup/commands/renew_program.c \
	ctl/setup/commands/replace.c \
	ctl/setup/commands/rotate.c \
	ctl/setup/commands/signer.c \
	ctl/setup/issuing/enroll.c ctl/setup/issuing/enroll.h \
	ctl/setup/issuing/grant.c ctl/setup/issuing/grant.h \
	ctl/setup/issuing/invitation.c ctl/setup/issuing/invitation.h \
	ctl/setup/issuing/renewal.c ctl/setup/issuing/renewal.h \
	ctl/setup/issuing/signer_call.c ctl/setup/issuing/signer_call.h \
	ctl/setup/machine/arguments.c ctl/setup/machine/arguments.h \
	ctl/setup/machine/authority.c ctl/setup/machine/authority.h \
	ctl/setup/machine/client_config.c ctl/setup/machine/client_config.h \
	ctl/setup/machine/credentials.c ctl/setup/machine/credentials.h \
	ctl/setup/machine/host.c ctl/setup/machine/host.h \
	ctl/setup/machine/machine.c ctl/setup/machine/machine.h \
	ctl/setup/machine/manager.c ctl/setup/machine/manager.h \
	ctl/setup/machine/member_config.c ctl/setup/machine/member_config.h \
	ctl/setup/machine/socket_ban.c ctl/setup/machine/socket_ban.h

libctl_a_SOURCES += \
	ctl/run/commands.c ctl/run/commands.h \
	ctl/run/launch.c ctl/run/launch.h \
	ctl/run/lifecycle.c ctl/run/lifecycle.h \
	ctl/run/requests.c ctl/run/requests.h \
	ctl/run/services.c ctl/run/services.h \
	ctl/run/units.c ctl/run/units.h

ctl_libs += $(web_libs)
libctl_a_SOURCES += ctl/ui/commands.h ctl/ui/relay.c ctl/ui/relay.h ctl/ui/ui.c

bin_PROGRAMS += ctl/raftctl
ctl_raftctl_SOURCES = ctl/main.c
ctl_raftctl_LDADD = $(ctl_libs)

if HAVE_CMOCKA
check_PROGRAMS += test_bolt test_progress test_table
TESTS += test_bolt test_progress test_table
check_PROGRAMS += test_applicant
TESTS += test_applicant
test_applicant_SOURCES = tests/unit/ctl/test_applicant.c tests/unit/check.h
test_applicant_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
check_PROGRAMS += test_invitation
TESTS += test_invitation
test_invitation_SOURCES = tests/unit/ctl/test_invitation.c tests/unit/check.h
test_invitation_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
test_bolt_SOURCES = tests/unit/raftd/test_bolt.c tests/unit/check.h
test_bolt_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
check_PROGRAMS += test_report
TESTS += test_report
test_report_SOURCES = tests/unit/raftd/test_report.c tests/unit/check.h
test_report_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
check_PROGRAMS += test_run
TESTS += test_run
test_run_SOURCES = tests/unit/ctl/test_run.c tests/unit/check.h
test_run_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
check_PROGRAMS += test_waves
TESTS += test_waves
test_waves_SOURCES = tests/unit/ctl/test_waves.c tests/unit/check.h
test_waves_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
check_PROGRAMS += test_agenda
TESTS += test_agenda
test_agenda_SOURCES = tests/unit/ctl/test_agenda.c tests/unit/check.h
test_agenda_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
check_PROGRAMS += test_host_state
TESTS += test_host_state
test_host_state_SOURCES = tests/unit/ctl/test_host_state.c tests/unit/check.h
test_host_state_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
test_progress_SOURCES = tests/unit/common/test_progress.c tests/unit/check.h
test_progress_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
test_table_SOURCES = tests/unit/ctl/test_table.c tests/unit/check.h
test_table_LDADD = $(ctl_libs) $(CMOCKA_LIBS)
endif
