# SPDX-License-Identifier: Apache-2.0
# Scripts of the protocol's rules with their exact traces, executed on the core alone (README.md).
check_PROGRAMS += tests/scenarios/run
TESTS += tests/scenarios/run
tests_scenarios_run_SOURCES = \
	tests/scenarios/commands.c \
	tests/scenarios/driver.c \
	tests/scenarios/env.c tests/scenarios/env.h \
	tests/scenarios/notation.c tests/scenarios/notation.h \
	tests/scenarios/script.c tests/scenarios/script.h
tests_scenarios_run_LDADD = $(raft_libs)
