# SPDX-License-Identifier: Apache-2.0
"""Git repositories to publish from."""

import os
import shutil
import subprocess

import pytest
import servers
from publish.publishing import fill

PATIENCE = 2 * servers.PATIENCE_SECONDS
GIT_ENVIRONMENT = {"GIT_CONFIG_GLOBAL": "/dev/null", "GIT_CONFIG_NOSYSTEM": "1", "PATH": os.environ["PATH"]}


def git(directory, *words, stdin=None, statuses=(0,)):
    if not shutil.which("git"):
        pytest.skip("no git")
    command = ["git", "-C", directory, "-c", "user.name=test", "-c", "user.email=test@example.com", *words]
    done = subprocess.run(command, input=stdin, env=GIT_ENVIRONMENT, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert done.returncode in statuses, done
    return done.stdout.removesuffix("\n")


def commit(directory, files, message="change"):
    git(fill(directory, files), "init", "--quiet")
    git(directory, "add", "--all")
    git(directory, "commit", "--quiet", "--message", message)
    return git(directory, "rev-parse", "HEAD")
