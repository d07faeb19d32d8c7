# SPDX-License-Identifier: Apache-2.0
"""The pytest plugin that tests/run-pytest loads: it selects the tests of a tier, and provides the shared fixtures."""

import contextlib
import gc
import os
import pathlib
import random
import shutil
import tempfile

import clocks
import programs
import pytest
import tiers
import tolerances

MARKERS = {
    "full": "only in scripts/test --full: a longer or larger variant, or a check of process memory",
    "soak": "only in scripts/soak: a repetition that rarely finds a fault",
    "real_clock": "only in scripts/test --full, alone and on the real clock: the test needs a machine that keeps up",
    "benchmark": "only in make bench-limits: the test is about speed alone",
}


def pytest_configure(config):
    for name, meaning in MARKERS.items():
        config.addinivalue_line("markers", f"{name}: {meaning}")
    if tiers.TIER in (tiers.QUICK, tiers.FULL, tiers.SOAK):
        clocks.default = clocks.Clock()


def tiers_of(item):
    if item.get_closest_marker("benchmark"):
        return {tiers.BENCH}
    found = {tiers.BENCH} if "speed" in item.fixturenames else set()
    marked = {tier for name, tier in (("real_clock", tiers.REAL_CLOCK), ("soak", tiers.SOAK)) if item.get_closest_marker(name)}
    if marked:
        return found | marked
    found.add(tiers.SOAK)
    return found | ({tiers.FULL} if item.get_closest_marker("full") else {tiers.QUICK, tiers.FULL})


@pytest.hookimpl(trylast=True)  # after -k
def pytest_collection_modifyitems(config, items):
    """RAFTFS_ONLY names a file of test ids. It runs the tests that lacked a peer, once the peers are built."""
    only = os.environ.get("RAFTFS_ONLY")
    ids = set(pathlib.Path(only).read_text().splitlines()) if only else None
    selected, others = [], []
    for item in items:
        (selected if tiers.TIER in tiers_of(item) and (ids is None or item.nodeid in ids) else others).append(item)
    if ids is not None and not selected:
        raise pytest.UsageError(f"none of the tests that {only} lists is in this file")
    config.are_all_in_other_tiers = bool(others) and not selected
    config.hook.pytest_deselected(items=others)
    items[:] = selected


def pytest_collection_finish():
    """tests/run-pytest disables the garbage collector for the imports. What they have created stays, and is never scanned."""
    gc.freeze()
    gc.enable()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    item.has_failed = getattr(item, "has_failed", False) or report.failed
    item.is_skipped = getattr(item, "is_skipped", False) or report.skipped
    if report.when != "teardown":
        return
    if hasattr(item, "clock"):
        item.clock.close()  # only now, because other fixtures need it to stop their processes
    if not item.has_failed and (data := getattr(item, "data_directory", None)):
        shutil.rmtree(data, ignore_errors=True)  # tmp_path is in memory


def pytest_terminal_summary(terminalreporter):
    """Writes the lines that scripts/summary and scripts/soak read."""
    for line in tolerances.report():
        terminalreporter.write_line(line)
    if getattr(terminalreporter.config, "are_all_in_other_tiers", False):
        terminalreporter.write_line("SKIPPED files whose tests are all in other tiers")
    for report in terminalreporter.stats.get("skipped", []):
        reason = report.longrepr[2].removeprefix("Skipped: ")
        terminalreporter.write_line(f"SKIPPED {reason}")
        if reason.startswith(programs.MISSING_PEER):
            terminalreporter.write_line(f"NEEDS-PEER {report.nodeid}")


@pytest.fixture(autouse=True)
def _remove_data_after_success(request):
    if "tmp_path" in request.fixturenames:
        request.node.data_directory = request.getfixturevalue("tmp_path")


@pytest.fixture(autouse=True)
def _seed_random():
    random.seed(tiers.seed())


@pytest.fixture(scope="session")
def raftd():
    """The path of the raftd under test."""
    return programs.raftd_or_skip()


@pytest.fixture
def disk_path(request, tmp_path):
    """A directory on a real disk, for tests of the page cache. tmp_path is in memory, where a sync never waits for another test."""
    with tempfile.TemporaryDirectory(prefix="raftfs-disk.", dir=os.environ.get("RAFTFS_DISK_TMPDIR")) as directory:
        yield pathlib.Path(directory)
        if request.node.has_failed:  # only the logs, because the data can take gigabytes
            for log in pathlib.Path(directory).glob("*.log"):
                shutil.copy(log, tmp_path / f"disk-{log.name}")


@pytest.fixture
def xattr_path(tmp_path, disk_path):
    """A local directory that takes user.* attributes. On tmpfs, those need Linux 6.6."""
    for parent in tmp_path, disk_path:
        with contextlib.suppress(OSError):
            os.setxattr(parent, "user.probe", b"")
            return pathlib.Path(tempfile.mkdtemp(dir=parent))
    pytest.skip("the file system of TMPDIR has no user.* attributes")


@pytest.fixture
def clock(request):
    """A separate clock for this test, to pass to a Node, Cluster or Mount."""
    request.node.clock = clocks.Clock()
    return request.node.clock


class Limits:
    """Limits on figures that depend on the machine. They are printed and enforced only in one tier."""

    def __init__(self, is_enforced):
        self.is_enforced = is_enforced

    def at_most(self, what, value, limit):
        self._check(value <= limit, f"{what}: {value:g}, at most {limit:g}")

    def at_least(self, what, value, limit):
        self._check(value >= limit, f"{what}: {value:g}, at least {limit:g}")

    def _check(self, holds, text):
        if self.is_enforced:
            print(text)
            assert holds, text


@pytest.fixture
def speed():
    """Latency, throughput and CPU time. A test that uses this fixture is also a benchmark of make bench-limits."""
    return Limits(tiers.TIER == tiers.BENCH)


@pytest.fixture
def memory():
    """Limits on the memory of a whole process."""
    return Limits(tiers.TIER in (tiers.FULL, tiers.SOAK, tiers.REAL_CLOCK))
