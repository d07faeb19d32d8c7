# SPDX-License-Identifier: Apache-2.0
"""All that an earlier release's tests get from today's tree. run_tests.py copies the files, and loads this module as a pytest plugin."""

import json
import os

TODAYS_FILES = [
    # These are under test, like the programs.
    "configure",
    "etc",
    "scripts/try",
    # These stand in for the machine, so they must know the clocks, the calls and the unit settings that today's programs use.
    "tests/peers/clocks.py",
    "tests/peers/clock_preload.c",
    "tests/peers/preload.py",
    "tests/peers/bin/systemctl",
    "tests/sync/failing_writes.c",
    # These must work with the machine's versions of Python and pytest.
    "tests/run-pytest",
    "tests/peers/sitecustomize.py",
]
EXCEPTION_PATIENCE_SECONDS = 30  # a case that is expected to fail often waits for a condition that never holds


def pytest_configure():
    import servers  # of the release

    servers.LEVEL = int(os.environ["RAFTFS_CLUSTER_VERSION"])


def pytest_runtest_setup(item):
    import waiting  # of the release

    has_exception = {item.nodeid, item.nodeid.partition("[")[0]} & set(os.environ["RAFTFS_EXCEPTIONS"].splitlines())
    waiting.wait_until.__defaults__ = (EXCEPTION_PATIENCE_SECONDS if has_exception else waiting.PATIENCE_SECONDS,)


def pytest_runtest_logreport(report):
    if report.when == "call" or not report.passed:
        error = report.longrepr[2].removeprefix("Skipped: ") if report.skipped else report.longreprtext
        with open(os.environ["RAFTFS_RESULTS"], "a") as file:
            print(json.dumps({"case": report.nodeid, "outcome": report.outcome, "error": error}), file=file)


def pytest_collectreport(report):
    pytest_runtest_logreport(report)
