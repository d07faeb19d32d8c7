# SPDX-License-Identifier: Apache-2.0
"""A service that, like BIND, loads a file only if it is newer than the one that it has. It compares nanoseconds.

Seconds checks what a service needs that compares whole seconds.
"""

import contextlib
import os
import stat

NS_PER_S = 10**9


def snapshot(directory):
    """Returns {path: (modification time, text or link target)}, without the state directories. sync may be renaming entries meanwhile."""
    found = {}
    for parent, directories, files in os.walk(directory):
        directories[:] = [name for name in directories if not name.startswith(".")]
        for path in (directory / parent / name for name in directories + files):
            with contextlib.suppress(OSError):
                before = path.lstat()
                text = os.readlink(path) if stat.S_ISLNK(before.st_mode) else path.read_text()
                if os.path.samestat(before, path.lstat()):
                    found[str(path.relative_to(directory))] = before.st_mtime_ns, text
    return found


class Loader:
    """It starts on the files that the directory has. It remembers a file that was deleted, so an older one cannot take its place."""

    def __init__(self, directory, journal=None):
        """journal: a file outside the directory, in which `command` records each reload."""
        self.directory, self.journal = directory, journal
        self.command = (
            f"{{ find {directory} -name '.*' -prune -o -type f -printf 'time %T@ %p\\n' -exec grep -H '' {{}} +; echo end; }} >> {journal}"
        )
        self._held, self._names = {}, []
        if journal:
            journal.write_text("")
        self.reload()

    def _load(self, found):
        self._names = list(found)
        for name, (time_ns, text) in found.items():
            if name not in self._held or time_ns > self._held[name][0]:
                self._held[name] = time_ns, text

    def _replay(self):
        """The command records only files of one line."""
        if not self.journal:
            return
        for record in self.journal.read_text().replace(f"{self.directory}/", "").split("end\n")[:-1]:
            times = [line.split()[1:] for line in record.splitlines() if line.startswith("time ")]
            texts = dict(line.split(":") for line in record.splitlines() if not line.startswith("time "))
            self._load({name: (int(time.replace(".", "")) // 10, texts[name]) for time, name in times})  # find prints 10 decimals
        self.journal.write_text("")

    def files(self):
        """Returns {path: text} of what it runs."""
        self._replay()
        return {name: self._held[name][1] for name in self._names}

    def reload(self):
        """Reloads, and fails unless it then runs what the directory has."""
        self._replay()
        self._load(found := snapshot(self.directory))
        skipped = {name: (entry, self._held[name]) for name, entry in found.items() if entry[1] != self._held[name][1]}
        assert not skipped, f"Time: files of {self.directory} are not newer than the loaded ones; {{path: (found, loaded)}} is {skipped}"


class Seconds:
    """A service that compares whole seconds, as Python does for a .pyc. It may miss an ordinary change, but no return, nor what follows one.

    A file returns if the service has seen its first line before, unless the caller knows that an ordinary change has repeated that line.
    """

    def __init__(self, directory):
        self.directory = directory
        self._held, self._seen, self._returned = {}, set(), set()
        self.reload()

    def reload(self, may_return=True):
        for name, (time_ns, text) in snapshot(self.directory).items():
            line, is_file, _ = text.partition("\n")  # the target of a link has no newline
            held_second, held_line = self._held.get(name, (0, None))
            if not is_file or line == held_line:
                continue
            is_return = may_return and (name, line) in self._seen
            if is_return or name in self._returned:
                assert time_ns // NS_PER_S > held_second, f"Time: {self.directory / name} has {line!r} in the second of {held_line!r}"
            self._held[name] = time_ns // NS_PER_S, line
            self._seen.add((name, line))
            self._returned = self._returned | {name} if is_return else self._returned - {name}
