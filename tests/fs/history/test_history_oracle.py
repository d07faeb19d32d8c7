# SPDX-License-Identifier: Apache-2.0
"""The trial's oracle accepts what one revision had, and nothing else."""

import stat

import h2c
import pytest
from history_oracle import ABSENT, DIRECTORY, FILE, LINK, Answer, History, Key, attribute_key, digest


def history_of(*revisions):
    """Each argument is the list of (key, value or None) of one revision. The first is revision 2."""
    history, created = History("/t/", (0, 0)), {}
    for revision, changes in enumerate(revisions, 2):
        events = []
        for key, value in changes:
            if value is None:
                del created[key]
            events.append((key, None if value is None else Key(value, created.setdefault(key, revision), revision)))
        history.apply(revision, events)
    return history


def attributes(key, mode, create_revision=0, uid=0):
    return attribute_key(key), h2c.field(1, create_revision) + h2c.field(2, mode) + h2c.field(3, h2c.field(1, uid))


def verdict(history, path, floor=2, **facts):
    return (history.objection(Answer("call", path, floor, facts)) or "true").partition(":")[0]


def test_all_facts_must_be_of_one_revision():
    history = history_of([("/t/f", b"open")], [("/t/f", b"secret"), attributes("/t/f", stat.S_IFREG | 0o600, 2, uid=7)])
    assert verdict(history, "f", size=4, mode="644", owner=(0, 0)) == verdict(history, "f", size=6, mode="600", owner=(7, 0)) == "true"
    assert verdict(history, "f", size=6, mode="644") == verdict(history, "f", size=4, owner=(7, 0)) == "never true"
    assert verdict(history, "f", content=digest(b"secret"), is_public=True) == "never true"


@pytest.mark.parametrize("data", [b"b" * 99, b"b" * 100 + b"\0", b"b" * 50 + b"a" + b"b" * 49], ids=["cut", "padded", "mixed"])
def test_cut_padded_or_mixed_content_is_wrong(data):
    assert verdict(history_of([("/t/f", b"a" * 100)], [("/t/f", b"b" * 100)]), "f", content=digest(data)) == "never true"


def test_an_answer_from_before_its_floor_is_stale():
    history = history_of([("/t/f", b"1")], [("/other", b"")], [("/t/f", b"22")])
    assert [verdict(history, "f", floor, size=1) for floor in (2, 3, 4)] == ["true", "true", "stale"]
    assert [verdict(history, "f", floor, kind=ABSENT) for floor in (1, 2)] == ["true", "stale"]


def test_an_error_is_never_true():
    assert verdict(history_of([("/t/f", b"1")]), "f", error="EIO") == "never true"


def test_no_state_inside_a_revision_counts():
    history = history_of([("/t/d/f", b"1")], [("/t/d/f", None), ("/t/d/f", b"2")])
    assert verdict(history, "d/f", kind=ABSENT) == "stale"
    assert verdict(history, "d", names=()) == "never true"


def test_a_directory_exists_while_it_has_a_key():
    history = history_of([("/t/d/f", b""), ("/t/e/", b""), ("/t/e/f", b"")], [("/t/d/f", None), ("/t/e/f", None)])
    assert [history.newest(path)["kind"] for path in ("d", "e")] == [ABSENT, DIRECTORY]
    assert history.newest("")["names"] == ("e",)


def test_a_directory_hides_the_file_of_its_name():
    history = history_of([("/t/x", b"1")], [("/t/x/f", b"")])
    assert history.newest("x")["names"] == ("%value", "f") and history.newest("x/%value")["size"] == 1


def test_attributes_stay_with_their_file():
    first = [("/t/f", b"1"), attributes("/t/f", stat.S_IFREG | 0o600), ("/t/l", b"f"), attributes("/t/l", stat.S_IFLNK | 0o777)]
    history = history_of(first, [("/t/f", None)], [("/t/f", b"2"), ("/t/l", b"2")])
    assert verdict(history, "f", mode="600") == verdict(history, "l", kind=LINK) == "true"
    assert (history.newest("f")["mode"], history.newest("l")["kind"]) == ("644", FILE)


def test_a_write_replaces_nothing():
    history = history_of([("/t/d/", b""), ("/t/f", b"1")], [("/t/f", b"2"), ("/t/d/", None), ("/t/d/", b"")])
    assert [history.has_lost_directory(*case) for case in (("f", 2), ("d/g", 2), ("d/g", 3))] == [False, True, False]
