# SPDX-License-Identifier: Apache-2.0
"""Everyday shell commands that several machines run at once in one directory, and the errors that they may give on a local disk."""

import collections
import contextlib
import os
import re
import shutil
import subprocess
import sys
from typing import NamedTuple

from conftest import WAIT_SECONDS
from rust_tools import is_rust_tool
from tolerances import Tolerance

ENOENT, ENOTEMPTY, EEXIST = "No such file or directory", "Directory not empty", "File exists"
WRITE_ERROR = "echo: write error"
Script = tuple[int, str]  # a machine, and the body of a loop over $i; $D is the shared directory, $L a local one, $m the script's number


class Workload(NamedTuple):
    setup: str
    writers: list[Script]
    readers: tuple[Script, ...] = ()  # they loop until the writers have ended
    rounds: int = 100  # in the soak
    check: str = ":"  # it must succeed; $TOTAL is the number of rounds of all writers, and $S/roundsN has those of one
    races: tuple[str, ...] = ()  # parts of the error messages that a local disk gives too
    refused: tuple[str, ...] = ()  # parts of the messages of calls that may get ESTALE, since another machine replaces their file just then


def everywhere(body, machines=3):
    return [(machine, body) for machine in range(machines)]


def counting(lock, unlock):
    body = f"until {lock} 2>/dev/null; do :; done; {INCREMENT}; {unlock}"
    return Workload("echo 0 >$D/n", everywhere(body), rounds=50, check=COUNTED)


ONE_FILE = "echo 0 >$D/f"
READ = "cat $D/f"
REPLACE = "echo $m.$i >$D/t$m && mv $D/t$m $D/f"
REPLACERS = everywhere(REPLACE, 2)
INCREMENT = "n=$(cat $D/n) && echo $((n+1)) >$D/n"
COUNTED = "[ $(cat $D/n) = $TOTAL ]"
MKDIR = "busybox mkdir" if is_rust_tool("mkdir") else "mkdir"  # the Rust mkdir 0.8.0 can exit with 0 after EEXIST
VIM = shutil.which("vim.tiny") or shutil.which("vim") or "vi"
RENAMEAT2 = "import ctypes, sys; _, a, b = map(str.encode, sys.argv); sys.exit(ctypes.CDLL(None).renameat2(-100, a, -100, b, 2))"
EXCHANGE = f"{sys.executable} -ISc '{RENAMEAT2}'"
GIT = "git -c user.name=a -c user.email=a@b -c gc.auto=0 -c init.defaultBranch=main"
# Every push that succeeds must stay in the branch.
PUSH = (
    f"{GIT} init -q $L/w; cd $L/w; until {GIT} fetch -q $D/r main && {GIT} reset -q --hard FETCH_HEAD && "
    f"{GIT} commit -q --allow-empty -m $m.$i && {GIT} push -q $D/r HEAD:main 2>/dev/null; do :; done"
)

WORKLOADS = {
    "flock": Workload("echo 0 >$D/n", everywhere(f"(flock 9 && {INCREMENT}) 9>>$D/lock"), rounds=50, check=COUNTED),
    "mkdir-lock": counting(f"{MKDIR} $D/lock", "rmdir $D/lock"),
    "excl-lock": counting("(set -C; : >$D/lock)", "rm $D/lock"),
    "link-lock": counting("ln -s $m $D/lock", "rm $D/lock"),
    "push": Workload(
        f"{GIT} init -q --bare $D/r; {GIT} init -q $L/w; cd $L/w; {GIT} commit -q --allow-empty -m 0; {GIT} push -q $D/r HEAD:main",
        everywhere(PUSH),
        rounds=8,
        check="git -C $D/r fsck && [ $(git -C $D/r rev-list --count main) = $((TOTAL + 1)) ]",
    ),
    "echo": Workload(ONE_FILE, everywhere("echo $m.$i >$D/f"), ((2, READ),), 300),
    "create": Workload(":", everywhere("echo $m.$i >$D/f$i"), rounds=200),
    "append": Workload(":", everywhere("echo $m.$i >>$D/f"), check="[ $(wc -l <$D/f) = $TOTAL ]"),
    "replace+read": Workload(ONE_FILE, REPLACERS, ((2, '[ -n "$(cat $D/f)" ] || echo empty >&2'), (0, READ), (2, "stat $D/f"))),
    "replace+cp": Workload(ONE_FILE, REPLACERS, ((2, "cp $D/f $L/c"),), races=("replaced while being copied",)),
    "sed": Workload("echo v=0 >$D/f", everywhere('sed -i "s/v=.*/v=$m.$i/" $D/f'), ((2, READ),), check="grep -q v= $D/f"),
    "vim": Workload("echo v=0 >$D/f", everywhere(f'{VIM} -u NONE -i NONE -N -n -es -c "s/v=.*/v=$m.$i/" -c w! -c q! $D/f </dev/null', 2)),
    "mkdir": Workload(":", everywhere("mkdir -p $D/d$i/a/b && echo x >$D/d$i/a/b/f$m"), check="[ $(find $D -name 'f?' | wc -l) = $TOTAL ]"),
    "rm": Workload("for k in $(seq 8); do cp -r $L/src $D/d$k; done", everywhere("rm -rf $D/d$i"), rounds=8, races=(ENOENT, ENOTEMPTY)),
    "rsync": Workload(
        "cp -r $L/src $D/d",
        everywhere("echo $m.$i >$L/src/f3; rsync -aI --delete --exclude='.*' $L/src/ $D/d/", 2),
        ((2, "grep -r x $D/d --exclude='.*'"),),
        15,
    ),
    "cp": Workload("cp -a $L/src $D/d", everywhere("cp -a $L/src/. $D/d/"), ((2, "tar cf $L/t.tar -C $D d"),), 12, races=("tar: ",)),
    "symlink": Workload(
        "mkdir $D/v0; echo 0 >$D/v0/f; ln -s v0 $D/now",
        [(0, "mkdir $D/v$i && echo $i >$D/v$i/f && ln -s v$i $D/t && mv -T $D/t $D/now")],
        ((1, "cat $D/now/f"),),
    ),
    "rotate": Workload(
        ": >$D/log",
        [(0, "[ $((i % 5)) != 0 ] || mv $D/log $D/log.$i"), (1, "echo $m.$i >>$D/log"), (2, "echo $m.$i >>$D/log")],
        check="[ $(cat $D/log* | wc -l) = $((TOTAL - $(cat $S/rounds0))) ]",
        races=(ENOENT,),
    ),
    "replace+echo": Workload(ONE_FILE, [*REPLACERS, (2, "echo $i >$D/f"), (0, "echo $i >$D/f"), (2, "echo $i >>$D/f")]),
    "replace+touch": Workload(ONE_FILE, REPLACERS, ((2, "touch $D/f"),)),
    "replace+chmod": Workload(ONE_FILE, REPLACERS, ((2, "chmod 644 $D/f; chmod 640 $D/f"), (2, "cp -p $L/src/f3 $D/f")), refused=("cp: ",)),
    "mktemp+echo": Workload(
        ONE_FILE,
        [(0, "t=$(mktemp $D/.tXXXXXX) && echo $i >$t && mv $t $D/f"), (1, REPLACE)],
        ((2, "echo $i >$D/f"),),
        refused=(WRITE_ERROR,),  # the opened file has mode 0600, and its replacement 0644
    ),
    "rm+work": Workload(
        ":",
        [(0, "rm -rf $D/d"), (1, "mkdir -p $D/d/a && echo x >$D/d/a/f"), (2, "mkdir -p $D/d/b && touch $D/d/b/f")],
        ((2, "find $D"), (0, "ls -lR $D")),
        races=(ENOENT, ENOTEMPTY, EEXIST, "Is a directory"),
        refused=(WRITE_ERROR, "mkdir: ", "touch: ", "find: ", "ls: "),  # in a directory that has been removed and made again
    ),
    "install": Workload(ONE_FILE, everywhere("install -m 644 $L/src/f3 $D/f"), races=(ENOENT, EEXIST), refused=("install: ",)),
    "exchange": Workload(
        "mkdir $D/d; echo 0 >$D/d/f",
        [(0, f"mkdir $D/n && echo $i >$D/n/f && {EXCHANGE} $D/n $D/d && mv $D/n $D/old$i")],
        ((1, "cat $D/d/f"), (2, "ls -l $D/d"), (2, "echo x >>$D/d/log")),
        races=(f"log': {ENOENT}", f"d/log: {ENOENT}"),  # ls reports a failed stat or getxattr
        # The log has moved away with its directory, or a starved call has met two exchanges, of which the kernel retries one.
        refused=(WRITE_ERROR, "d/log: ", "ls: ", "cat: "),
    ),
    # The last writer waits for more than a second between its open and its write.
    "flock+output": Workload(":", everywhere("flock $D/lock sh -c 'sleep 0.6; echo done' >$D/out"), rounds=2),
    "flock+pid": Workload(":", everywhere("(flock 9 && echo $$ >&9 && sleep 0.6) 9>$D/lock"), rounds=2),
}


class Run:
    """One run of a workload. `directories` has the shared directory of each machine, and `scratch` is a new local one."""

    def __init__(self, name, directories, scratch):
        self.workload, self.directories, self.scratch = WORKLOADS[name], directories, scratch
        self._races = {part: Tolerance(f'workload {name}: "{part}"') for part in self.workload.races}
        self._refused = {part: Tolerance(f'workload {name}: ESTALE with "{part}"') for part in self.workload.refused}
        self._writers, self._readers = [], []

    def _environment(self, directory, number):
        local = self.scratch / f"local{number}"
        for name in "a/f1", "a/f2", "b/f1", "b/f2", "f3":
            (local / "src" / name).parent.mkdir(parents=True, exist_ok=True)
            (local / "src" / name).write_text("x\n")
        return {**os.environ, "D": str(directory), "L": str(local), "S": str(self.scratch), "m": str(number), "LC_ALL": "C"}

    def set_up(self, directory):
        subprocess.run(["bash", "-ec", self.workload.setup], env=self._environment(directory, "setup"), check=True)

    def _start(self, number, script, condition):
        machine, body = script
        loop = f"i=1; while {condition}; do {body}; i=$((i+1)); done; echo $((i-1)) >$S/rounds$m"
        environment = self._environment(self.directories[machine], number)
        with open(self.scratch / f"errors{number}", "a") as errors:  # one for each, since programs write a message in pieces
            return subprocess.Popen(["bash", "-c", loop], env=environment, stdout=subprocess.DEVNULL, stderr=errors)

    @contextlib.contextmanager
    def running(self, rounds):
        """Each writer runs `rounds` times, or until the block ends if that is None."""
        writes = f"[ $i -le {rounds} ]" if rounds else "[ ! -e $S/end-writers ]"
        scripts = list(enumerate([*self.workload.writers, *self.workload.readers]))
        count = len(self.workload.writers)
        try:
            self._writers = [self._start(number, script, writes) for number, script in scripts[:count]]
            self._readers = [self._start(number, script, "[ ! -e $S/end-readers ]") for number, script in scripts[count:]]
            yield
            for name, processes in ("writers", self._writers), ("readers", self._readers):
                (self.scratch / f"end-{name}").touch()
                for process in processes:
                    process.wait(WAIT_SECONDS)
        finally:
            for process in self._writers + self._readers:
                process.kill()
                process.wait()

    def _is_expected(self, line):
        tolerances = self._refused if "Stale file handle" in line else self._races
        return any(tolerance.accepts(part in line) for part, tolerance in tolerances.items())

    def foreign_errors(self):
        """Counts the error messages that the workload does not give on a local disk, except those of its `refused` calls."""
        lines = [line for path in self.scratch.glob("errors*") for line in path.read_text(errors="replace").splitlines()]
        return collections.Counter(re.sub(r"\d+", "N", line) for line in lines if not self._is_expected(line))

    def check(self):
        total = sum(int((self.scratch / f"rounds{number}").read_text()) for number in range(len(self.workload.writers)))
        environment = self._environment(self.directories[0], "check") | {"TOTAL": str(total)}
        done = subprocess.run(["bash", "-xc", self.workload.check], env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
