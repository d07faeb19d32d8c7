# SPDX-License-Identifier: Apache-2.0
"""Runs the commands of a page in doc/guide/, doc/reference/ or doc/etcd/.

    def test_the_page(page, mounted):
        output = page("concepts.md").run(mounted)

Every block that is fenced as ```sh runs in page order, in a bash that keeps its variables from block to block. A command that fails ends
the test, which names the page and the line, or the block's first line if its commands are joined with &&. Such a list must end its block,
because bash ignores its failure elsewhere. Blocks with another fence do not run: ```text is output or the content of a file, and
```console is for the few commands that a test cannot run, such as apt. Two comments have a meaning:

    # On a, b and c          as the first line: the block runs on these machines (machines.py), on all of them at the same time
    COMMAND  # fails...      the command on this line must fail

A block that is fenced as ```output is all that the sh block before it prints. The comparison ignores the amount of white space, so a page
may wrap long lines, and it ignores what VARYING lists.
"""

import contextlib
import dataclasses
import os
import pathlib
import re
import select
import shlex
import signal
import subprocess

import pytest
from waiting import PATIENCE_SECONDS

SOURCE = pathlib.Path(__file__).resolve().parents[2]
GUIDE = SOURCE / "doc" / "guide"
MANUAL = [path for part in ("guide", "reference", "etcd") for path in sorted(SOURCE.glob(f"doc/{part}/*.md"))]
BLOCK_SECONDS = 2 * PATIENCE_SECONDS
FENCED = re.compile(r"^ *```.*?^ *```", re.DOTALL | re.MULTILINE)
HEADING = re.compile(r"^#+ +(.*\S)", re.MULTILINE)
MACHINES = re.compile(r"# On (\w+(?:(?:, | and )\w+)*)(?:$|[:,])")
MUST_FAIL = re.compile(r"^\s*([^#\s].*?)\s+# fails\b.*")
# The tests' long timeouts do not apply to a command that must fail.
INVERTED = r'if (unset ETCDCTL_COMMAND_TIMEOUT ETCDCTL_DIAL_TIMEOUT; \1); then echo "this command must fail"; false; fi'
# What differs from run to run. Each pattern is replaced in the page and in the real output, in this order.
VARYING = {
    r"^(the hosts check the change|wave \d+ of \d+:|waiting\b).*": "",  # progress lines, which a terminal erases
    r"\d{4}-\d\d-\d\d[ T][\d:+-]+": "TIME",
    r"(?<=revision )\d+|\d+(?= +TIME)": "REVISION",  # in a sentence, or in the column before a time
    r"(?<=revert --to )\d+": "REVISION",
    r"(?<= by )\S+@\S+": "ACCOUNT",
    r"\buid \d+": "UID",
    r"/\S+(?=/raftfs-tutorial/)": "CLONE",
    r"(?<=before its first wave: )(\d+ hosts have failed: )?host \S+": "FASTEST_HOST",  # all hosts check a change at the same time
}
# Descriptor 63 reports "ok", or the number of the line that failed.
PROLOGUE = """
exec 63>&1 >>{log} 2>&1
set -eE
trap '[ "$BASH_SUBSHELL" != 0 ] || echo "${{BASH_SOURCE:+$LINENO}}" >&63' ERR
"""


@dataclasses.dataclass
class Block:
    origin: str  # the file, for error messages
    line: int  # of the first command
    code: str
    headings: tuple = ()  # all that come before the block
    output: str | None = None  # as the page shows it

    @property
    def machines(self):
        found = MACHINES.match(self.code.partition("\n")[0])
        return re.split(", | and ", found[1]) if found else []


def find(name):
    """Returns the path of a page. Names are unique across the parts of the manual."""
    (path,) = [path for path in MANUAL if path.name == name]
    return path


def without_blocks(path):
    """Returns the text of a page without its fenced blocks. The line numbers stay the same."""
    return FENCED.sub(lambda found: "\n" * found[0].count("\n"), path.read_text(encoding="utf-8"))


def anchors(path):
    """Returns the anchors of a page's headings, as GitHub forms them: a repeated heading gets a number."""
    names = [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in HEADING.findall(without_blocks(path))]
    return {f"{name}-{earlier}" if (earlier := names[:index].count(name)) else name for index, name in enumerate(names)}


def read_blocks(path):
    """Returns the sh blocks of a Markdown file. A fence may be indented, as in a list."""
    blocks, headings, fence = [], [], None
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if fence is None:
            if fence := re.fullmatch(r"( *)```(\S*)\s*", line):
                first, lines = number + 1, []
            elif re.match(r"#+ ", line):
                headings.append(line.lstrip("# "))
        elif line.strip() != "```":
            lines.append(line.removeprefix(fence[1]))
        else:
            if fence[2] == "sh":
                blocks.append(Block(path.name, first, "\n".join(lines), tuple(headings)))
            elif fence[2] == "output":
                assert blocks and blocks[-1].output is None, f"{path.name}:{first}: this output follows no sh block"
                blocks[-1].output = "\n".join(lines)
            fence = None
    assert fence is None, f"{path.name}:{first - 1}: the block is not closed"
    return blocks


def comparable(output):
    for pattern, replacement in VARYING.items():
        output = re.sub(pattern, replacement, output, flags=re.MULTILINE)
    return output.split()


class Shell:
    """A bash that runs blocks in `cwd`. Its scripts and output are stored in `directory`. `prefix` is a command that starts the bash."""

    def __init__(self, directory, cwd, environment, prefix=(), before_exec=None):
        directory.mkdir(parents=True, exist_ok=True)
        self.directory = directory
        self._script = directory / "block.sh"
        self._log = directory / "output"
        self._log.touch()
        self._output_offset = self._log.stat().st_size
        self._process = subprocess.Popen(
            [*prefix, "bash"],
            cwd=cwd,
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,
            preexec_fn=before_exec,
        )
        self.pid = self._process.pid
        self._process.stdin.write(PROLOGUE.format(log=shlex.quote(str(self._log))).encode())

    def start(self, block):
        lines = [MUST_FAIL.sub(INVERTED, line) for line in block.code.splitlines()]
        self._script.write_text("\n" * (block.line - 1) + "\n".join(lines) + "\n")  # so that bash counts the page's lines
        self._process.stdin.write(f". {shlex.quote(str(self._script))} </dev/null; echo ok >&63\n".encode())

    def is_done(self, seconds):
        """Returns whether the block that start() began has ended, after waiting at most that long."""
        return bool(select.select([self._process.stdout], [], [], seconds)[0])

    def finish(self, block):
        """Waits for the block that start() began. Returns its standard output and error."""
        is_done = self.is_done(BLOCK_SECONDS)
        result = self._process.stdout.readline().decode().strip() if is_done else ""
        output = self._log.read_bytes()[self._output_offset :]
        self._output_offset += len(output)
        text = output.decode(errors="replace")
        if result != "ok":
            line = int(result or block.line)
            command = dict(enumerate(block.code.splitlines(), block.line)).get(line, "")
            what = "failed" if is_done else f"did not end within {BLOCK_SECONDS} s"
            pytest.fail(f"{block.origin}:{line}: {what} in {self.directory.name}: {command}\n{text}", pytrace=False)
        if block.output is not None and comparable(text) != comparable(block.output):
            pytest.fail(f"{block.origin}:{block.line}: the page shows\n{block.output}\nbut the commands print\n{text}", pytrace=False)
        return text

    def run(self, code):
        """Runs commands of the test itself, and returns their output."""
        block = Block("the test's commands", 1, code)
        self.start(block)
        return self.finish(block)

    def close(self):
        """Kills the shell and its background jobs."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        self._process.stdin.close()
        self._process.stdout.close()


class Page:
    def __init__(self, path):
        self.name = path.name
        self.remaining = read_blocks(path)

    def run(self, where, until=None):
        """
        Runs the remaining blocks, or those before the heading `until`, and returns their output.
        `where` is a Shell, or a mapping from machine names to shells if the blocks name their machines.
        """
        assert until is None or until in self.remaining[-1].headings, f'{self.name}: no commands follow a heading "{until}"'
        output = ""
        while self.remaining and until not in self.remaining[0].headings:
            block = self.remaining.pop(0)
            assert isinstance(where, Shell) or block.machines, f'{self.name}:{block.line}: start the block with "# On MACHINE"'
            shells = [where] if isinstance(where, Shell) else [where[name] for name in block.machines]
            for shell in shells:
                shell.start(block)
            output += "".join(shell.finish(block) for shell in shells)
        return output
