# SPDX-License-Identifier: Apache-2.0
pytest_files += tests/packages/test_boot_order.py tests/packages/test_completion.py tests/packages/test_restart.py
EXTRA_DIST += tests/packages/conftest.py
EXTRA_DIST += tests/packages/containers.py tests/packages/leftovers.py tests/packages/minimal-debian
# scripts/stages archives runs these, on the files that it builds.
EXTRA_DIST += tests/packages/roots.py tests/packages/test_archive.py tests/packages/test_arm64.py tests/packages/test_removal.py
EXTRA_DIST += tests/packages/podman.py tests/packages/stand_ins.py tests/packages/test_compose.py tests/packages/test_kubernetes.py
