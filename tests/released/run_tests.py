#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the tests of an earlier release, from git, against the programs of a build. Exits with 77 if git lacks the release."""

import argparse
import collections
import concurrent.futures
import fnmatch
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

SOURCE = pathlib.Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
sys.path.append(str(SOURCE / "tests/peers"))

import adapter  # noqa: E402
import rules  # noqa: E402
import servers  # noqa: E402
import unchanged  # noqa: E402

SKIPPED = 77
JOBS_PER_CPU = 4  # as in scripts/check

# Patterns of files below tests/. The files start in this order.
MAIN = """
    guide/* setup/test_setup_commands.py setup/test_install.py cluster/publish/* cluster/ctl/* fs/ctl/*
    sync/test_sync.py sync/test_waves.py sync/test_undo*.py sync/test_records.py sync/test_reverts.py
    sync/test_verdict.py sync/test_signatures.py sync/test_settings.py
    fs/test_write.py fs/test_two_mounts.py fs/test_names.py fs/test_embedded.py fs/tree/test_rename.py fs/tree/test_attributes.py
    fs/tree/test_errors.py fs/tree/test_everyday_tools.py fs/locks/test_locks.py fs/mounting/test_mounting.py
    fs/views/test_lease_view.py fs/views/test_revisions.py fs/views/test_status.py fs/views/test_watch_view.py
""".split()
OTHERS = "setup/* sync/* fs/* cluster/* compat/* migrate/* ui/*".split()
NOT_BLACK_BOX = [
    # These check the release's own documents and oracles, and run no program.
    *"guide/test_links.py guide/test_pages.py sync/test_trial_oracle.py".split(),
    # This depends on when a member truncates its log.
    "cluster/test_snapshot.py",
]


def copy_todays(paths, tree):
    subprocess.run(["cp", "-R", "--parents", *paths, tree], cwd=SOURCE, check=True)
    shutil.copy(adapter.__file__, tree / "tests/peers/todays_adapter.py")


def unpack(release, tree):
    shutil.rmtree(tree, ignore_errors=True)
    tree.mkdir(parents=True)
    archive = subprocess.check_output(["git", "-C", SOURCE, "archive", release])
    subprocess.run(["tar", "-xm", "--no-same-permissions", "-C", tree], input=archive, check=True)
    copy_todays(adapter.TODAYS_FILES, tree)


def replace_expectations(tree, replacements):
    """Returns the faults of the replacements that do not fit."""
    faults = []
    for replacement in replacements:
        path = tree / replacement.file
        try:
            path.write_text(replacement.apply(path.read_text()))
        except (OSError, ValueError) as error:
            faults.append(str(error))
    return faults


def select(tree, patterns):
    files = sorted(str(path.relative_to(tree / "tests")) for path in tree.glob("tests/**/test_*.py"))
    matches = [file for pattern in patterns for file in fnmatch.filter(files, pattern) if file not in NOT_BLACK_BOX]
    return list(dict.fromkeys(matches))


def without_unchanged(tree, files, exceptions):
    """Leaves out the files that today's tests repeat. A file with an exception stays, because the exception must still apply."""
    excepted = {exception.file for exception in exceptions}
    changed = [file for file in files if file in excepted or not unchanged.is_unchanged(tree, SOURCE, file)]
    print(f"{len(files) - len(changed)} test files of {tree.name} equal today's, and do not run again")
    return changed


def news_since(tree):
    version = (tree / "NEWS").read_text().split()[1]
    return re.split(rf"^raftfs {re.escape(version)}\b", (SOURCE / "NEWS").read_text(), flags=re.M)[0]


def run_file(build, tree, file, exceptions, tier="quick"):
    """Returns the results of the file's cases. Its log is stored beside it."""
    path = tree / "tests" / file
    log, reported = path.with_suffix(".log"), path.with_suffix(".results")
    reported.touch()
    # The exceptions hold for the release's default seeds and sizes.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("RAFTFS_")} | {"RAFTFS_TIER": tier}
    environment |= {"top_builddir": str(build), "RAFTFS_CLUSTER_VERSION": str(servers.LEVEL), "RAFTFS_RESULTS": str(reported)}
    environment["RAFTFS_EXCEPTIONS"] = "\n".join(exception.case for exception in exceptions)
    command = [SOURCE / "tests/timed", tree / "tests/run-pytest", "-p", "todays_adapter", path]
    with log.open("w") as output:
        status = subprocess.call(command, cwd=build, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    results = [rules.Result(**json.loads(line)) for line in reported.read_text().splitlines()]
    expected = (1,) if any(result.outcome == "failed" for result in results) else (0, SKIPPED)
    if status not in expected:
        results.append(rules.Result(file, "failed", f"pytest ended with status {status}:\n{log.read_text(errors='replace')}"))
    if not results and tier == "quick" and file.startswith("guide/"):  # release 0.6.0 runs several pages only in its full tier
        return run_file(build, tree, file, exceptions, "full")
    return results


def run_files(build, tree, files, exceptions):
    """Prints each fault and the counts. Returns the exit status."""
    outcomes, cases, skips = [], {}, collections.Counter()
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("TEST_JOBS") or JOBS_PER_CPU * len(os.sched_getaffinity(0)))) as pool:
        for file, results in zip(files, pool.map(lambda file: run_file(build, tree, file, exceptions), files), strict=True):
            cases |= {result.case: result.outcome for result in results}
            skips.update(result.error for result in results if result.outcome == "skipped")
            if faults := list(rules.case_faults(results, [exception for exception in exceptions if exception.file == file])):
                print(*(f"== {fault}" for fault in faults), f"see {(tree / 'tests' / file).with_suffix('.log')}", sep="\n", flush=True)
                outcomes.append("failed")
            else:
                outcomes.append("skipped" if all(result.outcome == "skipped" for result in results) else "passed")
    for reason, number in sorted(skips.items()):
        print(f"skipped {number}: {reason}")
    count = list(cases.values()).count
    print(f"cases of {tree.name}: {count('passed')} hold, {count('failed')} differ, {count('skipped')} lack a tool or a peer")
    print(", ".join(f"{outcomes.count(outcome)} {outcome}" for outcome in ("passed", "failed", "skipped")))
    if "failed" in outcomes:
        return 1
    return 0 if "passed" in outcomes else SKIPPED


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, help="a build directory")
    parser.add_argument("release", choices=sorted(path.parent.name for path in rules.HERE.glob("*/raftd.help")))
    parser.add_argument("patterns", nargs="*", default=MAIN, help="files below tests/, such as 'sync/*'; by default the main ones")
    scope = parser.add_mutually_exclusive_group()
    scope.add_argument("--all", action="store_true", help="run every black-box test")
    scope.add_argument("--changed", action="store_true", help="leave out the files that equal today's, with all their helpers")
    options = parser.parse_args()
    build, release = options.build.resolve(), options.release
    if missing := [program for program in ("raftd/raftd", "fsd/raftfs", "ctl/raftctl") if not (build / program).exists()]:
        parser.error(f"{build} has no {missing[0]}; run scripts/build first")
    if not (SOURCE / ".git").exists() or subprocess.call(["git", "-C", SOURCE, "cat-file", "-e", release], stderr=subprocess.DEVNULL):
        print(f"the history of this tree does not reach back to {release}\n0 passed, 0 failed, 1 skipped")
        return SKIPPED

    os.umask(0o022)  # tests run programs as other users
    tree = build / "released" / release
    unpack(release, tree)
    everything = select(tree, MAIN + OTHERS)
    files = everything if options.all else select(tree, options.patterns)
    if not files:
        parser.error(f"{release} has no black-box test that matches {' '.join(options.patterns)}")
    exceptions, _, replacements = rules.read_exceptions()
    faults = [f"{exception.case}: no such file runs; delete its exception" for exception in exceptions if exception.file not in everything]
    faults += rules.reason_faults(exceptions + replacements, news_since(tree))
    faults += replace_expectations(tree, replacements)
    if faults:
        sys.exit("\n".join(f"tests/released/exceptions.toml: {fault}" for fault in faults))
    if options.changed:
        files = without_unchanged(tree, files, exceptions)
    # A case that fails often waits for its deadline.
    files.sort(key=lambda file: all(exception.file != file for exception in exceptions))
    print(f"running {len(files)} test files of {release}", flush=True)
    return run_files(build, tree, files, exceptions)


if __name__ == "__main__":
    sys.exit(main())
