# SPDX-License-Identifier: Apache-2.0
"""Shell completion: the candidates that come from the programs' help, and the Tab key in bash, zsh and fish."""

import os
import pathlib
import pty
import re
import select
import shutil
import subprocess

import pytest
from waiting import PATIENCE_SECONDS

COMPLETION = pathlib.Path(__file__).resolve().parents[2] / "etc/completion"
PROGRAMS = ("raftctl", "raftd", "raftfs")
# What the user types before Tab, and the line after it.
LINES = {
    "raftctl publi": "raftctl publish ",
    "raftctl --endpoints=http://a:1 snapshot sav": "raftctl --endpoints=http://a:1 snapshot save ",
    "raftctl publish --dry": "raftctl publish --dry-run ",
    "raftctl snapshot status bac": "raftctl snapshot status backup.db ",
    "raftd --data-d": "raftd --data-dir ",
    "raftfs -o prefix=/a,allo": "raftfs -o prefix=/a,allow_other ",
    "raftfs -o ro,kee": "raftfs -o ro,keep=",
}
# The command that starts each shell, and a line that loads the completion and makes Ctrl-T print and clear the command line.
SHELLS = {
    "bash": (["--norc"], r"""for f in rc/*; do . $f; done; bind -x '"\C-t": echo "<""<$READLINE_LINE>>"; READLINE_LINE='"""),
    "zsh": (["-f"], 'fpath=(~/rc $fpath); autoload compinit; compinit -uD; t() { echo "<""<$BUFFER>>"; BUFFER=; }; zle -N t; bindkey ^T t'),
}


@pytest.fixture
def environment(build, tmp_path):
    path = ":".join([*(str(build / directory) for directory in ("ctl", "raftd", "fsd")), os.environ["PATH"]])
    return {"PATH": path, "HOME": str(tmp_path), "TERM": "xterm"}


def candidates(environment, *words):
    output = subprocess.check_output([COMPLETION / "candidates", *words], env=environment, text=True)
    return [line.split("\t")[0] for line in output.splitlines()]


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["raftctl", "publi"], ["publish"]),
        (["raftctl", "help", "snapshot", "e"], ["export"]),
        (["raftctl", "--user", "alice", "snapshot", "save", "--ce"], ["--cert"]),
        (["raftctl", "snapshot", "restore", "file", "--data-"], ["--data-dir"]),
        (["raftctl", "publish", "snapshot", ""], []),
        (["raftctl", "log", "--discovery"], []),
        (["raftctl", "$(false) [*\\"], []),
        (["raftd", "--sand"], ["--sandbox"]),
        (["raftfs", "-o", "ro,pre"], ["ro,prefix="]),
        (["raftfs", "--v"], ["--version"]),
    ],
)
def test_candidates(environment, words, expected):
    assert candidates(environment, *words) == expected


@pytest.mark.full
def test_every_command_of_the_usage_is_offered_with_its_options(environment):
    usage = subprocess.check_output(["raftctl", "--help"], env=environment, text=True)
    commands = re.findall(r"^  (\S+(?: \S+)?)  ", usage, re.MULTILINE)
    assert len(commands) >= 38
    for command in commands:
        *group, last = command.split()
        arguments = subprocess.check_output(["raftctl", "help", *group, last], env=environment, text=True).splitlines()[0]
        assert arguments.startswith(f"usage: raftctl {command}")
        assert last in candidates(environment, "raftctl", *group, "")
        assert set(re.findall(r"--[a-z-]+", arguments)) <= set(candidates(environment, "raftctl", *group, last, "--"))


def install(shell, directory, name):
    if not shutil.which(shell):
        pytest.skip(f"no {shell} (scripts/install-deps --full-tests)")
    (directory / "backup.db").touch()
    (directory / "rc").mkdir()
    text = (COMPLETION / f"{shell}.in").read_text().replace("@completiondir@", str(COMPLETION))
    for program in PROGRAMS:
        (directory / "rc" / name.format(program)).write_text(text.replace("@program@", program))


def read_until(terminal, pattern):
    seen = b""
    while not (found := re.search(pattern, seen)):
        assert select.select([terminal], [], [], PATIENCE_SECONDS)[0], seen
        seen += os.read(terminal, 4096)
    return found


@pytest.mark.full
@pytest.mark.parametrize("shell", SHELLS)
def test_the_tab_key(environment, tmp_path, shell):
    install(shell, tmp_path, "_{}")
    options, setup = SHELLS[shell]
    terminal, device = pty.openpty()
    streams = {"stdin": device, "stdout": device, "stderr": device}
    with subprocess.Popen(["setsid", "--ctty", shell, *options], cwd=tmp_path, env=environment, **streams) as process:
        try:
            os.write(terminal, f"{setup}; PS1=rea''dy\n".encode())
            read_until(terminal, b"ready")
            for typed, expected in LINES.items():
                os.write(terminal, f"{typed}\tX\x14".encode())
                assert read_until(terminal, b"<<(.*)X>>")[1].decode() == expected
        finally:
            process.kill()
            os.close(terminal)
            os.close(device)


@pytest.mark.full
def test_fish(environment, tmp_path):
    install("fish", tmp_path, "{}.fish")
    for typed, expected in LINES.items():
        command = ["fish", "--no-config", "-c", "set fish_complete_path ~/rc; complete -C $argv[1]", typed]
        output = subprocess.check_output(command, cwd=tmp_path, env=environment, text=True)
        assert [line.split("\t")[0] for line in output.splitlines()] == [expected.split()[-1]]
