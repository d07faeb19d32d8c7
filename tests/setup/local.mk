# SPDX-License-Identifier: Apache-2.0
# The tests of ctl/setup. tests/local.mk lists test_certificates.py and test_setup_commands.py.
pytest_files += tests/setup/test_access.py tests/setup/test_install.py tests/setup/test_agent.py tests/setup/test_endpoints.py tests/setup/test_run.py
pytest_files += tests/setup/test_foreign_links.py tests/setup/test_groups.py tests/setup/test_old_kernel.py tests/setup/test_private_files.py tests/setup/test_trust.py
EXTRA_DIST += tests/peers/old_fuse_preload.c tests/peers/old_kernel.c tests/peers/old_kernel.py
pytest_files += tests/setup/test_trial_1.py tests/setup/test_trial_2.py tests/setup/test_trial_3.py tests/setup/test_trial_4.py
pytest_files += tests/setup/test_power_cuts.py

EXTRA_DIST += tests/setup/conftest.py tests/setup/kill_preload.c tests/setup/mdns_preload.c
EXTRA_DIST += tests/setup/trial/__init__.py tests/setup/trial/checks.py tests/setup/trial/inventory.py tests/setup/trial/lab.py \
	tests/setup/trial/pause_preload.c tests/setup/trial/procedures.py tests/setup/trial/seeds.py tests/setup/trial/withdrawn.py \
	tests/setup/trial/workload.py
