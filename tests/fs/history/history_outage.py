# SPDX-License-Identifier: Apache-2.0
"""Reads a whole mount while its link stays broken, and knows which of those reads raftfs(8) and design/races.md allow to fail."""

import concurrent.futures
import contextlib
import os
import threading
import time

import history_readers as calls
from conftest import task_states
from history_oracle import DIRECTORY, FILE, LINK, OWN_VALUE, Answer
from tolerances import Tolerance
from waiting import PATIENCE_SECONDS

BLOCKED_SECONDS = 0.3  # a call that takes this long during an outage waits for its timeout
FROZEN_SECONDS = 60
LISTINGS_MAX = 200
EVENT_VALUE_BYTES_MAX = 4096  # an event brings a longer value only to an offline cache
ERRORS = "ETIMEDOUT", "EHOSTUNREACH"
UNMATCHED = Tolerance("history: in an outage, a read fails if the mount cannot match the content and the mode")
AHEAD = Tolerance("history: in an outage, an open fails if the mount has shown a newer revision than its offline cache has")


def is_asleep(mount):
    """A mount that waits for the CPU may be in the middle of a call that its offline cache can answer."""
    with contextlib.suppress(OSError):  # a thread has ended
        return all(state != b"R" for *_, state in task_states(mount.process.pid))
    return False


def finish(observer, call, *arguments):
    """Returns the call's result. While the link is broken, the mount's clock skips to the timeout."""
    future = concurrent.futures.Future()

    def run():
        try:
            future.set_result(call(*arguments))
        except BaseException as error:  # noqa: BLE001
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    for _ in range(int(FROZEN_SECONDS / BLOCKED_SECONDS)):
        if concurrent.futures.wait([future], BLOCKED_SECONDS).done:
            return future.result()
        if observer.link.is_refusing and is_asleep(observer.mount):
            observer.clock.advance(PATIENCE_SECONDS)
    observer.mount.kill9()
    raise AssertionError(f"{observer.name} is frozen: {call.__name__}{arguments} does not return")


def list_until_broken(observer):
    for _ in range(LISTINGS_MAX):
        with contextlib.suppress(OSError):
            for name in os.listdir(observer.mount.path):
                os.lstat(observer.mount.at(name))
        if observer.link.is_refusing:
            return
        time.sleep(0.002)


def attributes_of(facts):
    return [facts.get(name) for name in ("kind", "mode", "owner", "identity")]


class Outage:
    """Begins while the observer's mount is idle. The trial then makes changes, breaks the link, and updates the public attributes."""

    def __init__(self, observer, history):
        self.observer, self._history, self._start = observer, history, history.revision
        self.floor = history.revision  # the oldest revision that the mount may show
        self.has_other_writers = True
        self.listed = []  # the paths whose size a program has asked for after their change

    def _is_cached(self, path):
        """Without an offline cache, the mount has the files that were read, and the short contents that arrived whole."""
        versions = [facts for _, facts in self._history.versions(path, self._start)]
        if path.endswith(OWN_VALUE):  # it does not show that its directory still exists
            return False
        if any(facts["kind"] != FILE or attributes_of(facts) != attributes_of(versions[0]) for facts in versions):
            return False
        has_arrived = self.floor == self._history.revision
        return len(versions) == 1 or (has_arrived and all(facts["size"] <= EVENT_VALUE_BYTES_MAX for facts in versions))

    def read_everything(self, reads_first):
        """Returns the answers that have no excuse for failing. A stat can repair what an open would get wrong, so either may come first."""
        observer, answers = self.observer, []

        def ask(call, path):
            facts = finish(observer, calls.facts_of, call, observer.mount.at(path))
            answers.append(Answer(call.__name__, path, self.floor, facts))
            return facts

        for path in self._history.paths():
            if not observer.cache and not self._is_cached(path):
                continue
            if reads_first and "error" in ask(calls.read, path):
                continue
            follow = {FILE: calls.read, LINK: calls.readlink, DIRECTORY: calls.listdir}.get(ask(calls.lstat, path).get("kind"))
            if follow:
                ask(follow, path)
        return [answer for answer in answers if not self._excuses(answer)]

    def _excuses(self, answer):
        if answer.facts.get("error") not in ERRORS or not self.has_other_writers or not self.observer.cache:
            return False
        versions = [facts for _, facts in self._history.versions(answer.path, self.floor)]
        if len(versions) == 1:
            return False
        if answer.call == "read" and AHEAD.accepts(answer.path in self.listed):
            return True
        changes_both = attributes_of(versions[0]) != attributes_of(versions[-1]) and versions[0].get("content") != versions[-1].get("content")
        return UNMATCHED.accepts(len(versions) > 2 or changes_both)
