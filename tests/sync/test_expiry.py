# SPDX-License-Identifier: Apache-2.0
"""Signatures whose certificate or valid-before option expires."""

import os
import pathlib
import signal
import time

import preload
import programs
import pytest
import raftctl
import tiers
from conftest import CHECK, put, wait_states
from h2c import field
from signatures import Key, attempt, needs_ssh_keygen, wait_row
from syncing import fill, texts

pytestmark = [needs_ssh_keygen, pytest.mark.usefixtures("openssh")]

DAY = 86400
STAMP = b"\0attr:/\0app/\1"  # of /app


@pytest.fixture
def ca(tmp_path):
    ca = Key(tmp_path, "ca")
    ca.allowed.write_text(f"*@example.com cert-authority {ca.public}\n")
    return ca


@pytest.fixture
def expire(clock, tmp_path, monkeypatch):
    """expire() moves the wall clock of the processes on `clock`, and of their ssh-keygen, three days ahead."""
    for name, value in preload.environment(pathlib.Path(__file__).with_name("wall_time.c"), tmp_path).items():
        monkeypatch.setenv(name, value)
    return lambda: clock.set_wall_ahead(3 * DAY)


@pytest.mark.parametrize("how", tiers.variants(["certificate", "valid-before"], ["certificate"]))
def test_a_host_returns_to_an_expired_version_that_it_ran_last_and_to_no_other(node, publish, start, ca, tmp_path, clock, expire, openssh, how):
    job, new = Key(tmp_path, "job@example.com"), Key(tmp_path, "new")
    sign, line = job.certify(ca, "job@example.com", "-1h:+1d"), ca.allowed.read_text()
    if how == "valid-before":
        if openssh == "8.4":
            pytest.skip("valid-before needs OpenSSH 8.7")
        sign, line = job.sign, f'job@example.com valid-before="{time.strftime("%Y%m%d%H%M", time.localtime(time.time() + DAY))}" {job.public}\n'
    ca.allowed.write_text(line + new.line)
    old = publish({"limit": "0"}, sign)
    host = start(node, "a", ca.verify, CHECK, clock=clock)
    wait_row(node, "a", "applied", "job@example.com")
    good = publish({"limit": "1"}, sign, "--wait")
    refused = publish({"limit": "broken"}, sign)
    wait_row(node, "a", "rejected", "job@example.com", "broken")
    expire()

    raftctl.run(node, "revert", "--to", good, "/app", "--wait")
    done = attempt(node, "publish", fill(tmp_path / "source", {"limit": "broken"}), "/app", new.sign, "--wait")
    assert "back on the proven version" in done.stderr, done
    wait_row(node, "a", "applied", "job@example.com")
    publish({"limit": "2"}, new.sign, "--wait")
    for rev in old, refused:
        done = attempt(node, "revert", "--to", rev, "/app", env=clock.add_to(dict(os.environ)))
        assert done.returncode == 0 and ("expired" in done.stderr) == (how == "certificate"), done
        wait_row(node, "a", "rejected", "new", "expired")
    host.kill9()
    host.start()
    raftctl.run(node, "revert", "--to", good, "/app")
    wait_row(node, "a", "applied", "job@example.com")
    assert texts(host.dir) == {"limit": "1"}
    assert "expired" in raftctl.refusal(node, "verify", "/app", ca.verify, environment=clock.add_to(dict(os.environ)))

    fields = line.split()
    for withdrawn in f"# {line}", f"!job@example.com,{line}", f'{fields[0]} cert-authority,valid-before="20200101" {ca.public}\n':
        for text, state in (withdrawn, "rejected"), (line, "applied"):
            ca.allowed.write_text(text)
            host.process.send_signal(signal.SIGHUP)
            wait_row(node, "a", state, "job@example.com")


@pytest.mark.full
def test_the_proven_version_outlasts_several_trials(node, publish, start, ca, tmp_path, clock, expire):
    job = Key(tmp_path, "job")
    publish({"limit": "0"}, job.certify(ca, "job@example.com", "-1h:+1d"))
    host = start(node, "a", ca.verify, clock=clock)
    wait_row(node, "a", "applied", "job@example.com")
    expire()
    for text in "123":
        rev = publish({"limit": text}, job.certify(ca, f"{text}@example.com", "-1h:+1w"), "--confirm=1h")
        if text != "1":
            host.start()
        wait_row(node, "a", "applied", f"{text}@example.com")
        host.kill9()  # so that it misses the revert
        raftctl.run(node, "revert", rev)
    host.start()
    host.wait_for({"limit": "0"})


@pytest.mark.full
def test_a_host_returns_to_the_expired_version_that_it_ran_before_its_upgrade(node, publish, start, ca, tmp_path, clock, expire):
    job = Key(tmp_path, "job")
    ca.allowed.write_text(f"job,new cert-authority {ca.public}\n")
    good = publish({"limit": "1"}, job.certify(ca, "job", "-1h:+1d"))
    host = start(node, "a", ca.verify, program=programs.peer("raftctl-f649e04"), clock=clock)
    wait_row(node, "a", "applied", "job")
    host.close()
    expire()
    publish({"limit": "2"}, job.certify(ca, "new", "-1h:+1w"))
    host.command[0] = raftctl.find()
    host.start()
    wait_row(node, "a", "applied", "new")
    raftctl.run(node, "revert", "--to", good, "/app", "--wait")
    assert texts(host.dir) == {"limit": "1"}


def test_publish_refuses_a_certificate_that_is_out_of_date(node, ca, tmp_path):
    job, source = Key(tmp_path, "job"), fill(tmp_path / "source", {"limit": "1"})
    for period, cause in ("-2d:-1d", "expired at 20"), ("+1d:+2d", "is not valid until 20"):
        assert cause in raftctl.refusal(node, "publish", source, "/app", job.certify(ca, "job@example.com", period))
    assert "no such file" in raftctl.refusal(node, "verify", "/app", ca.verify)


@pytest.mark.parametrize(("installed", "now"), [(0, 0), (0, 7200), (7200, 0)])
def test_an_unsigned_rollback_removes_a_first_version_only_while_that_is_new(node, publish, start, tmp_path, clock, installed, now):
    key, is_late = Key(tmp_path, "key"), installed != now
    clock.set_wall_ahead(installed)
    revision = publish({"limit": "1"}, key.sign)
    host = start(node, "a", key.verify, clock=clock)
    wait_row(node, "a", "applied", "key")
    host.kill9()
    clock.set_wall_ahead(now)
    raftctl.run(node, "rm", "-r", "/app")
    put(node, STAMP, field(1, b"/app/") + field(4, revision))  # the note of a rollback
    host.start()
    wait_states(node, {"a": "rejected"})
    assert texts(host.dir) == ({"limit": "1"} if is_late else {})
    assert ("event=sync.removal_refused" in host.log()) == is_late
