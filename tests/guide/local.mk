# SPDX-License-Identifier: Apache-2.0
# test_NAME.py runs the commands of doc/guide/NAME.md.
pytest_files += tests/guide/test_links.py tests/guide/test_pages.py
pytest_files += tests/guide/test_backup.py tests/guide/test_members.py tests/guide/test_production.py tests/guide/test_security.py
pytest_files += tests/guide/test_manual_setup.py tests/guide/test_access.py tests/guide/test_agent.py
EXTRA_DIST += tests/guide/kill_preload.c tests/guide/walkthrough.py
pytest_files += tests/guide/test_concepts.py tests/guide/test_distributing.py tests/guide/test_sync.py tests/guide/test_etcd_differences.py \
	tests/guide/test_leases_and_locks.py tests/guide/test_posix_differences.py tests/guide/test_readme.py

EXTRA_DIST += tests/guide/bin/scp tests/guide/bin/ssh tests/guide/bin/systemctl tests/guide/conftest.py tests/guide/machines.py tests/guide/pages.py
pytest_files += tests/guide/test_troubleshooting.py
pytest_files += tests/guide/test_administration.py tests/guide/test_ci.py
pytest_files += tests/guide/test_migrating.py
pytest_files += tests/guide/test_http.py
pytest_files += tests/guide/test_monitoring.py tests/guide/test_status.py
pytest_files += tests/guide/test_endpoints.py

pytest_files += tests/guide/test_trial_1.py tests/guide/test_trial_2.py tests/guide/test_trial_3.py tests/guide/test_trial_4.py
EXTRA_DIST += tests/guide/trial/__init__.py tests/guide/trial/checks.py tests/guide/trial/inventory.py tests/guide/trial/lab.py \
	tests/guide/trial/pause_preload.c tests/guide/trial/procedures.py tests/guide/trial/seeds.py
