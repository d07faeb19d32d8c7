# SPDX-License-Identifier: Apache-2.0
"""Runs the administration commands of raftctl, which may have two words, read standard input, and print bytes."""

import json
import os
import subprocess

import raftctl
import servers


class Admin:
    """store: a node, a cluster, or a string of endpoints. options are given to every command."""

    def __init__(self, store, *options, environment=None):
        self.store = store
        self._options = options
        self._environment = environment or {}

    def as_user(self, name, password=None):
        return Admin(self.store, f"--user={name}", environment={"ETCDCTL_PASSWORD": password or name})

    def attempt(self, *words, stdin=b"", stdout=subprocess.PIPE):
        program, _, *connection = raftctl.command(self.store, "") if self.store else (raftctl.find(), "")
        return subprocess.run(
            [program, *connection, *self._options, *words],
            env={**os.environ, **self._environment},
            input=stdin,
            stdout=stdout,
            stderr=subprocess.PIPE,
            timeout=2 * servers.PATIENCE_SECONDS,
            check=False,
        )

    def __call__(self, *words, stdin=b""):
        """Runs a command that must succeed, and returns its standard output."""
        done = self.attempt(*words, stdin=stdin)
        assert done.returncode == 0, done
        return done.stdout

    def refusal(self, *words, stdin=b"", status=1):
        """Runs a command that must fail, and returns its error message."""
        done = self.attempt(*words, stdin=stdin)
        assert done.returncode == status and not done.stdout, done
        return done.stderr.decode()

    def rows(self, *words):
        return json.loads(self(*words, "--json"))

    def columns(self, fields, *words):
        """Returns the rows as tuples of the fields, whose names are separated by spaces."""
        return [tuple(row[field] for field in fields.split()) for row in self.rows(*words)]
