# SPDX-License-Identifier: Apache-2.0
# Every step of the CI is a script that anybody can run, and what reads source code is a test like any other.
CHECKS = scripts/check-events scripts/check-includes scripts/check-links scripts/check-manual scripts/check-map scripts/check-planted \
	scripts/check-shell scripts/tidy
dist_noinst_SCRIPTS += $(CHECKS) scripts/build scripts/check scripts/install-deps scripts/install-docs scripts/stages scripts/summary scripts/test scripts/try \
	scripts/check-new scripts/no-services tests/scripts/test_check.sh tests/scripts/test_checks tests/scripts/test_lock_holder.sh tests/scripts/test_mount_helper.sh tests/scripts/test_try.sh tests/scripts/test_new_files \
	tests/scripts/test_units.sh
dist_noinst_SCRIPTS += scripts/build-packages scripts/build-release scripts/draft-release scripts/soak
runner_tests = tests/scripts/test_configure.sh tests/scripts/test_draft_release.sh tests/scripts/test_install_deps.sh \
	tests/scripts/test_selection.sh tests/scripts/test_soak.sh
dist_noinst_SCRIPTS += $(runner_tests)
TESTS += $(runner_tests)
EXTRA_DIST += scripts/README.md scripts/layers.py scripts/quick.sh scripts/rooms.py .shellcheckrc
TESTS += $(CHECKS) tests/scripts/test_check.sh tests/scripts/test_checks tests/scripts/test_lock_holder.sh tests/scripts/test_mount_helper.sh tests/scripts/test_try.sh tests/scripts/test_units.sh

# The checks above without a build's tests, and what clang, ruff and mypy say of files that are newer than the release, in seconds.
lint: $(noinst_LIBRARIES) $(bin_PROGRAMS)
	@status=0; for check in $(CHECKS) scripts/check-new; do $(srcdir)/$$check || test $$? = 77 || status=1; done; exit $$status
.PHONY: lint
EXTRA_DIST += tests/scripts/unit_tests_missing.sh
if !HAVE_CMOCKA
TESTS += tests/scripts/unit_tests_missing.sh
endif
