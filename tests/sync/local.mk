# SPDX-License-Identifier: Apache-2.0
pytest_files += tests/sync/test_faults_enospc.py tests/sync/test_faults_kill.py tests/sync/test_power_cuts.py tests/sync/test_scrub.py
pytest_files += tests/sync/test_modes.py tests/sync/test_kills.py tests/sync/test_services.py \
	tests/sync/test_settings.py tests/sync/test_sync.py tests/sync/test_verdict.py tests/sync/test_waves.py tests/sync/test_waves_full.py
pytest_files += tests/sync/test_access.py tests/sync/test_state.py tests/sync/test_report_lease.py tests/sync/test_work.py
pytest_files += tests/sync/test_clones.py tests/sync/test_hangups.py tests/sync/test_narrow_rights.py tests/sync/test_reverts.py
pytest_files += tests/sync/test_repeated_options.py tests/sync/test_traffic.py
EXTRA_DIST += tests/sync/conftest.py tests/sync/failing_writes.c tests/sync/injection.py tests/sync/host_states.json
pytest_files += tests/sync/test_mixed_fleets.py tests/sync/test_restores.py tests/sync/test_returns.py tests/sync/test_undo.py
pytest_files += tests/sync/test_nginx.py tests/sync/test_trial_oracle.py tests/sync/test_trial_wait.py tests/sync/test_trial_waves.py
EXTRA_DIST += tests/sync/observer.py tests/sync/trial.py tests/sync/trial_draw.py tests/sync/trial_fleet.py tests/sync/trial_oracle.py
EXTRA_DIST += tests/sync/trial_person.py tests/sync/trial_signer.py tests/sync/trial_team.py tests/sync/trial_undo.py
pytest_files += tests/sync/test_signatures.py tests/sync/test_signed_property.py
pytest_files += tests/sync/test_return_check.py tests/sync/test_edits.py
pytest_files += tests/sync/test_records.py tests/sync/test_second_operator.py tests/sync/test_trial_team.py tests/sync/test_undo_command.py
pytest_files += tests/sync/test_allowed_signers.py tests/sync/test_expiry.py tests/sync/test_signed_checks.py tests/sync/test_signing_keys.py
EXTRA_DIST += tests/sync/signatures.py tests/sync/wall_time.c
pytest_files += tests/sync/test_editors.py tests/sync/test_missing_hosts.py
