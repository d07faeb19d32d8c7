# SPDX-License-Identifier: Apache-2.0
"""Counts how often an oracle accepts a result only because of one of its exceptions.

    STALE = Tolerance("identity: a write through a lost handle fails")      # at module level
    assert found == expected or STALE.accepts(handle.is_lost and found == "ESTALE")

harness.py prints the counts after the tests, and scripts/soak adds them up. Delete an exception that a long soak never uses. A count of
zero fails no test, because many exceptions depend on a race.
"""

_uses = {}


class Tolerance:
    """One exception of an oracle. Its name is "TRIAL: what is accepted". Objects with the same name share a count."""

    def __init__(self, name):
        self._name = name
        _uses.setdefault(name, 0)

    def count(self, uses=1):
        _uses[self._name] += uses

    def accepts(self, condition):
        """Returns whether the condition holds, and counts a use if it does. Call it only after the strict check has failed."""
        self.count(bool(condition))
        return bool(condition)


def report():
    """Returns a line for each exception, including the unused ones."""
    return [f"TOLERATED {uses} {name}" for name, uses in sorted(_uses.items())]
