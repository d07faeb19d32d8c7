# SPDX-License-Identifier: Apache-2.0
"""Decides which differences from the last release are faults, given exceptions.toml."""

import dataclasses
import pathlib
import tomllib

HERE = pathlib.Path(__file__).resolve().parent
RISE = 1.5
SCALE = 10  # of the large job
# A difference up to this size is never a fault. Numbers and times in messages vary in length, and the member reads the
# hosts' reports periodically.
MARGINS = {"requests": 0, "revisions": 0, "sent": 200, "history": 100, "visits": 24, "records": 9}


@dataclasses.dataclass(frozen=True)
class Result:
    case: str
    outcome: str  # passed, failed or skipped
    error: str = ""  # or the reason of a skip


@dataclasses.dataclass
class CaseException:
    case: str
    error: str
    internal: str = ""
    news: str = ""

    def __post_init__(self):
        if not self.error:
            raise ValueError(f"{self}: the exception needs a text of the error")

    def __str__(self):
        return self.case

    @property
    def file(self):
        return self.case.partition("::")[0]

    def names(self, result):
        return self.case in (result.case, result.case.partition("[")[0])

    def excuses(self, result):
        return self.names(result) and result.outcome == "failed" and self.error in result.error


@dataclasses.dataclass
class Replacement:
    """Changes one expectation in a file of a release, so that the rest of its case still runs."""

    file: str
    old: str
    new: str
    internal: str = ""
    news: str = ""

    def __str__(self):
        return self.file

    def apply(self, text):
        if (count := text.count(self.old)) != 1:
            raise ValueError(f"{self}: the old text must occur once, but occurs {count} times: {self.old!r}")
        return text.replace(self.old, self.new)


@dataclasses.dataclass
class CostException:
    operation: str
    counter: str
    rule: str
    factor: float
    reason: str

    def excuses(self, excess):
        return (self.operation, self.counter, self.rule) == (excess.operation, excess.counter, excess.rule) and excess.factor <= self.factor


@dataclasses.dataclass
class Excess:
    operation: str
    counter: str
    rule: str  # "rise": against the release; "growth": against the usual size; "age": against fewer unrelated keys
    factor: float
    detail: str


def read_exceptions():
    """Returns the exceptions for cases, those for costs, and the replacements."""
    listed = tomllib.loads((HERE / "exceptions.toml").read_text())
    cases = [CaseException(case=case, error=error, **row) for row in listed.get("test", []) for case, error in row.pop("cases").items()]
    return cases, [CostException(**row) for row in listed.get("cost", [])], [Replacement(**row) for row in listed.get("replace", [])]


def reason_faults(exceptions, news):
    """`news` is the part of NEWS that came after the release."""
    for exception in exceptions:
        if bool(exception.internal) == bool(exception.news):
            yield f"{exception}: the exception needs either internal or news"
        elif exception.news not in " ".join(news.split()):
            yield f'{exception}: no later entry of NEWS says "{exception.news}"'


def case_faults(results, exceptions):
    """Judges the results of one file, given the exceptions for that file."""
    failed = [result for result in results if result.outcome == "failed"]
    for result in failed:
        if not any(exception.excuses(result) for exception in exceptions):
            yield f"{result.case} failed:\n{result.error}"
    failed_cases = {result.case for result in failed}  # a case that passes can still fail in its teardown
    for exception in exceptions:
        named = [result for result in results if exception.names(result) or result.case == exception.file]
        if not named:
            yield f"{exception.case}: there is no such case; delete its exception"
        for result in named:
            if result.outcome == "passed" and result.case not in failed_cases:
                yield f"{result.case} passes; delete its exception"


def is_excess(counter, count, base):
    return count >= RISE * base and count > base + MARGINS[counter]


def excesses(operation, before, today, job_growth):
    """`before` and `today` each hold the counts at the usual size and at the large one."""
    for counter in MARGINS:
        usual, large = (counts[counter] for counts in today)
        for rule, count, base, detail in (
            ("rise", usual, before[0][counter], f"{before[0][counter]} in the release, {usual} today"),
            ("rise", large, before[1][counter], f"{before[1][counter]} in the release, {large} today, at the large size"),
            ("growth", large, usual * job_growth, f"{usual} at the usual size, {large} at {SCALE} times that"),
        ):
            if is_excess(counter, count, base):
                yield Excess(operation, counter, rule, count / max(base, 1), detail)


def age_excesses(operation, usual, aged):
    """`aged` has the counts beside SCALE times as many unrelated keys and revisions."""
    for counter in MARGINS:
        if is_excess(counter, aged[counter], usual[counter]):
            detail = f"{usual[counter]} usually, {aged[counter]} beside {SCALE} times as many unrelated keys and revisions"
            yield Excess(operation, counter, "age", aged[counter] / max(usual[counter], 1), detail)


def cost_faults(found, exceptions):
    for excess in found:
        if not any(exception.excuses(excess) for exception in exceptions):
            yield f"{excess.operation}: {excess.rule} of {excess.counter} by a factor of {excess.factor:.1f}: {excess.detail}"
    for exception in exceptions:
        if not any(map(exception.excuses, found)):
            yield f"{exception.operation}: the exception for the {exception.rule} of {exception.counter} excuses nothing; delete it"
