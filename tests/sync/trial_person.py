# SPDX-License-Identifier: Apache-2.0
"""The team trial (trial_team.py) with a person who edits the published directory through a mount, and follows raftctl's advice.

Seen:   The directory counts as edited exactly while its files differ from the live publication.
Warned: A publication names the edits that it overwrites.
Advice: After each bad step, the commands that the messages advise bring the hosts to the last good files.
"""

import itertools
import pathlib
import re
import shlex
import subprocess

import mounts
import raftctl
import trial_draw as draw
from trial_draw import CONFIGS, GOOD
from trial_fleet import PASSWORD
from trial_team import TeamTrial

# They run in the seed's root. Those of WRITES give FILE the line TEXT.
WRITES = (
    'echo "$TEXT" > $FILE',
    'sed -i "s/.*/$TEXT/" $FILE',
    'echo "$TEXT" > draft && mv draft $FILE',
    'vi -u NONE -i NONE -N -e -c "s/.*/$TEXT/" -c wq $FILE',
)
REMOVALS = "mv $FILE $FILE.off", "rm -r app/web", "rm -r app", 'mv app "$TEXT"'


class PersonTrial(TeamTrial):
    def edit(self, script, text, file=CONFIGS[0]):
        script = f"FILE={file} TEXT={shlex.quote(text.strip())}; {script}"
        self.fleet.journal.append(f"person: {script}")
        subprocess.run(["sh", "-c", script], cwd=self.root, stdin=subprocess.DEVNULL, check=True)

    def is_edited(self):
        return any(row["edited"] for row in self.records())

    def said_by(self, *words):
        done = self.ctl(*words)
        self.fleet.journal.append(f"person: {words}: {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stderr

    def follow(self, message):
        """Runs the first command that the message advises."""
        advice = re.search(r"run raftctl ((?:undo|revert) [^;,\n]*)$", message, re.MULTILINE)
        assert advice, f"Advice: there is none in {message!r}"
        self.said_by(*shlex.split(advice[1]))

    def spoil(self):
        self.runs += 1
        self.edit(next(self.scripts), f"{self.rng.choice([draw.INVALID, draw.SICK])} edit{self.runs}", self.rng.choice(CONFIGS))
        assert self.is_edited(), "Seen: the directory does not count as edited"

    # ---- each story starts and ends on a good publication, whose files it returns ----

    def look_at_the_hosts(self, good):
        self.spoil()
        self.follow(raftctl.remarks(self.node, "rollout", self.path, *self.user))
        return good

    def undo_in_haste(self, good):
        self.spoil()
        self.follow(self.said_by("undo", self.path))
        return good

    def undo_a_bad_job_too(self, good):
        self.spoil()
        self.said_by(*self.make_version(good, draw.SICK)[1])
        said = self.said_by("undo", self.path)
        if self.files_at(0) != good:
            self.follow(said)
        return good

    def reverse_by_hand(self, good):
        for text in f"{draw.INVALID} typo", good[CONFIGS[0]]:
            self.edit(self.rng.choice(WRITES), text)
        return good

    def lose_a_hotfix(self, good):
        self.edit(self.rng.choice(WRITES), f"{GOOD} hotfix", CONFIGS[1])
        name, words = self.make_version(good)
        assert f"overwrites the edits to {self.fleet.key(CONFIGS[1])} (" in self.said_by(*words), "Warned: the hotfix is not named"
        return self.versions[name]

    def commit_a_hotfix(self, good):
        name, words = self.make_version(good)
        self.edit(self.rng.choice(WRITES), self.versions[name][CONFIGS[0]])
        assert not self.said_by(*words), "Warned: nothing was overwritten"
        return self.versions[name]

    def run(self):
        scripts = [*WRITES, *REMOVALS]
        stories = [self.look_at_the_hosts, self.undo_in_haste, self.undo_a_bad_job_too] * 3
        stories += [self.reverse_by_hand, self.lose_a_hotfix, self.commit_a_hotfix]
        self.scripts = itertools.cycle(self.rng.sample(scripts, len(scripts)))
        with self.running() as good:
            password = self.home / "password"
            password.touch(0o600)
            password.write_text(PASSWORD)
            options = [f"timeout={self.patience}", *["user=root", f"credentials={password}"] * self.fleet.has_users]
            mount = self.stack.enter_context(mounts.Mount(mounts.find_raftfs(), self.node.client_url, options))
            self.stack.callback(mount.kill9)  # an unanswered check keeps a copy of the mount in its namespace
            self.root = pathlib.Path(mount.path, ".linearizable", self.home.name)
            for story in self.rng.sample(stories, len(stories)):
                self.fleet.journal.append(story.__name__)
                good = story(good)
                assert self.files_at(0) == good, f"Advice: the store has {self.files_at(0)} instead of {good}"
                assert not self.is_edited(), "Seen: the clean publication counts as edited"
                self.eventually(self.judge_hosts)
