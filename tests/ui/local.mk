# SPDX-License-Identifier: Apache-2.0
pytest_files += tests/ui/test_modules.py tests/ui/test_publications.py tests/ui/test_services.py tests/ui/test_serving.py \
	tests/ui/test_histories.py tests/ui/test_speed.py
EXTRA_DIST += tests/ui/chromium.py tests/ui/conftest.py tests/ui/deployment.py tests/ui/screenshots.py
