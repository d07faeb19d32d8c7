# SPDX-License-Identifier: Apache-2.0
# test_NAME.py runs the commands of NAME.md in doc/guide/, doc/reference/ or doc/etcd/.
pytest_files += tests/guide/test_links.py tests/guide/test_pages.py
pytest_files += tests/guide/test_administration.py
pytest_files += tests/guide/test_backup.py
pytest_files += tests/guide/test_ci.py
pytest_files += tests/guide/test_concepts.py
pytest_files += tests/guide/test_distributing.py
pytest_files += tests/guide/test_etcd_differences.py
pytest_files += tests/guide/test_first_rollout.py
pytest_files += tests/guide/test_http.py
pytest_files += tests/guide/test_leases_and_locks.py
pytest_files += tests/guide/test_manual_setup.py
pytest_files += tests/guide/test_members.py
pytest_files += tests/guide/test_migrating.py
pytest_files += tests/guide/test_monitoring.py
pytest_files += tests/guide/test_mount.py
pytest_files += tests/guide/test_posix_differences.py
pytest_files += tests/guide/test_production.py
pytest_files += tests/guide/test_readme.py
pytest_files += tests/guide/test_security.py
pytest_files += tests/guide/test_status.py
pytest_files += tests/guide/test_sync.py
pytest_files += tests/guide/test_troubleshooting.py
pytest_files += tests/guide/test_tutorial.py
pytest_files += tests/guide/test_upgrading.py
EXTRA_DIST += tests/guide/conftest.py
