# SPDX-License-Identifier: Apache-2.0
pytest_files += tests/packages/test_completion.py tests/packages/test_manifests.py \
	tests/packages/test_restart.py
EXTRA_DIST += tests/packages/conftest.py
EXTRA_DIST += tests/packages/containers.py
