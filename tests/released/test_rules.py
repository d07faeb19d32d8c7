# SPDX-License-Identifier: Apache-2.0
"""The comparisons with an earlier release fail when they should."""

import collections
import dataclasses

import pytest
import rules
import run_tests
import unchanged
from rules import CaseException, CostException, Replacement, Result

EXCEPTION = CaseException("test_a.py::test_b", "old text", news="prints a new text")


@pytest.mark.parametrize(
    ("results", "fault"),
    [
        ([("test_b[1]", "failed", "no old text"), ("test_b[2]", "skipped", ""), ("test_c", "passed", "")], None),
        ([("test_b", "passed", ""), ("test_b", "failed", "old text in the teardown")], None),
        ([("test_b", "failed", "a crash")], "test_b failed"),
        ([("test_b", "failed", "old text"), ("test_bc", "failed", "old text")], "test_bc failed"),
        ([("test_b[1]", "failed", "old text"), ("test_b[2]", "passed", "")], "test_b[2] passes"),
        ([("test_c", "passed", "")], "no such case"),
    ],
)
def test_an_exception_excuses_exactly_its_failure(results, fault):
    faults = rules.case_faults([Result(f"test_a.py::{case}", *rest) for case, *rest in results], [EXCEPTION])
    assert [fault in found for found in faults] == [True] * bool(fault)


def test_an_exception_needs_a_reason_that_users_can_read():
    assert not list(rules.reason_faults([EXCEPTION], "* It prints a\n  new text."))
    assert list(rules.reason_faults([EXCEPTION], "* It is faster."))
    assert list(rules.reason_faults([dataclasses.replace(EXCEPTION, news="")], ""))


@pytest.fixture
def tree(tmp_path):
    run_tests.copy_todays(["tests/peers", "tests/run-pytest", "tests/isolate"], tmp_path)
    return tmp_path


def test_the_reasons_of_skips_are_printed_for_the_gate(tree, capsys):
    (tree / "tests/test_a.py").write_text("import pytest\ndef test_a(): pass\ndef test_b(): pytest.skip('no device')")
    assert run_tests.run_files(tree, tree, ["test_a.py"], []) == 0
    assert "skipped 1: no device" in capsys.readouterr().out.splitlines()


@pytest.mark.parametrize(
    ("code", "status"),
    [("def test(): pass", 0), ("def test(): assert 0", 1), ("import missing", 1), ("import os\ndef test(): os._exit(1)", 1)],
)
def test_a_file_that_does_not_run_to_its_end_fails(tree, code, status):
    (tree / "tests/test_a.py").write_text(code)
    assert run_tests.run_files(tree, tree, ["test_a.py"], []) == status


@pytest.mark.parametrize(("rest", "status"), [("pass", 0), ("assert 0", 1)])
def test_the_rest_of_a_case_runs_after_a_replaced_expectation(tree, rest, status):
    (tree / "tests/test_a.py").write_text(f"def test(): assert 'new' == 'old'; {rest}")
    assert not run_tests.replace_expectations(tree, [Replacement("tests/test_a.py", "old", "new")])
    assert run_tests.run_files(tree, tree, ["test_a.py"], []) == status


@pytest.mark.parametrize(("file", "old"), [("page", "absent"), ("page", "twice"), ("missing", "once")])
def test_a_replacement_must_fit_one_place(tmp_path, file, old):
    (tmp_path / "page").write_text("once twice twice")
    (fault,) = run_tests.replace_expectations(tmp_path, [Replacement(file, old, "new")])
    assert file in fault


RELEASED_FILES = {
    "isolate": "",
    "peers/harness.py": "import tiers",
    "peers/tiers.py": "",
    "peers/pages.py": "SOURCE = pathlib.Path(__file__).resolve().parents[2]",
    "peers/preload.c": '#include "preload.h"',
    "peers/preload.h": "",
    "fs/conftest.py": "def fixture():\n    from tree import helper",
    "fs/tree/helper.py": 'build("preload.c")',
    "fs/tree/test_a.py": "from beside import name",
    "fs/tree/beside.py": "",
    "fs/tree/test_page.py": "import pages",
    "guide/test_a.py": "",
}
NEW_FILES = ["fs/tree/conftest.py", "fs/tiers.py"]
UNRELATED_FILES = ["peers/pages.py", "fs/tree/test_page.py", "guide/test_a.py"]


def make_tree(root, files):
    for name, text in files.items():
        (root / "tests" / name).parent.mkdir(parents=True, exist_ok=True)
        (root / "tests" / name).write_text(text)
    return root


def test_a_file_is_left_out_only_if_all_its_inputs_equal_todays(tmp_path):
    release = make_tree(tmp_path / "release", RELEASED_FILES)
    for number, name in enumerate([*RELEASED_FILES, *NEW_FILES]):
        today = make_tree(tmp_path / str(number), RELEASED_FILES | {name: RELEASED_FILES.get(name, "") + "\n"})
        assert unchanged.is_unchanged(release, today, "fs/tree/test_a.py") == (name in UNRELATED_FILES), name
    assert not unchanged.is_unchanged(release, make_tree(tmp_path / "removed", {"isolate": ""}), "fs/tree/test_a.py")


def test_a_file_that_runs_a_page_or_has_an_exception_is_never_left_out(tmp_path, monkeypatch):
    tree = make_tree(tmp_path, RELEASED_FILES | {EXCEPTION.file: ""})
    monkeypatch.setattr(run_tests, "SOURCE", tree)
    kept = ["guide/test_a.py", "fs/tree/test_page.py", EXCEPTION.file]
    assert run_tests.without_unchanged(tree, ["fs/tree/test_a.py", *kept], [EXCEPTION]) == kept


def excesses(before, today, job_growth):
    return list(rules.excesses("cp", *([collections.Counter(requests=n) for n in pair] for pair in (before, today)), job_growth))


@pytest.mark.parametrize(
    ("before", "today", "job_growth", "broken"),
    [
        ((4, 40), (5, 59), 10, []),
        ((4, 40), (6, 40), 10, ["rise"]),
        ((4, 4), (4, 40), 10, ["rise"]),
        ((0, 0), (1, 1), 1, ["rise", "rise"]),
        ((4, 400), (4, 400), 10, ["growth"]),
        ((4, 40), (4, 40), 1, ["growth"]),
    ],
)
def test_a_count_may_neither_rise_by_half_nor_outgrow_its_job(before, today, job_growth, broken):
    assert [excess.rule for excess in excesses(before, today, job_growth)] == broken


@pytest.mark.parametrize(("aged", "broken"), [(149, []), (150, ["age"])])
def test_a_count_may_not_follow_unrelated_keys(aged, broken):
    counts = (collections.Counter(records=count) for count in (100, aged))
    assert [excess.rule for excess in rules.age_excesses("undo", *counts)] == broken


def test_an_exception_for_a_cost_has_a_limit_and_must_be_needed():
    exception = CostException("cp", "requests", "rise", 2, "a reason")
    assert [bool(list(rules.cost_faults(excesses((4, 4), (n, n), 1), [exception]))) for n in (4, 8, 9)] == [True, False, True]
