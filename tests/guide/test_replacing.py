# SPDX-License-Identifier: Apache-2.0
"""The safe ways of mount.md show only whole files, and each row of its table agrees with the store's revisions."""

import re

import clocks
import pages
import pytest
from walkthrough import refusal, succeeds, wait_for

OLD_BYTES, NEW_BYTES = 4, 12_004  # tar writes 10 KiB at a time
PREPARE = """cd; mkdir -p {key} /mnt/raftfs/{key}; cd /mnt/raftfs/{key}
FILE=f KEY=/{key}/f NEW=~/{key}/f ARCHIVE=~/{key}/tar lines=$(printf '%03000d\\n' 1 2 3 4)
SCRIPT="1{{r $NEW"$'\\n'"d}}"
echo "$lines" >$NEW
tar -C ~/{key} -cf $ARCHIVE f
[ -e f ] || {{ echo old >f; chown 1:1 f; chmod 640 f; }}
vim() {{ vim.tiny -N -u NONE -i NONE -es -c "1r $NEW" -c 1d -c wq "$1"; }}"""
SAFE_WAYS = [block.code for block in pages.read_blocks(pages.find("mount.md")) if block.headings[-1].startswith("Replace ")]
OTHER_WAYS = pages.find("mount.md").read_text().partition("## Other ways to save")[2].partition("\n## ")[0]


def table():
    """Yields each command of the table, with the other cells of its row."""
    for row in re.findall(r"^\| (`.*) \|$", OTHER_WAYS, re.M):
        commands, *cells = row.split(" | ")
        for command in re.findall("`(.*?)`", commands):
            yield re.sub(r"\b[A-Z]{3,}\b", r'"$\g<0>"', command), *cells


def revision(machine):
    return int(machine.run("readlink /mnt/raftfs/.revisions/current"))


def states_since(machine, first, path):
    """Returns the size, the mode and the owner of a file in each revision."""
    wait_for(machine, "! grep -v delayed /mnt/raftfs/.status/pending")
    stat = f"stat -c '%s %a %u:%g' /mnt/raftfs/.revisions/$n/{path} 2>/dev/null || echo missing - -"
    return [line.split() for line in machine.run(f"for n in $(seq {first} {revision(machine)}); do {stat}; done").splitlines()]


def describe(states):
    """Returns the table's words for these states."""
    names = {"missing": "missing", "0": "empty", str(OLD_BYTES): "whole", str(NEW_BYTES): "whole"}
    words = {names.get(size, "partial") for size, _, _ in states} | {"with mode 600" for _, mode, _ in states if mode == "600"}
    return words - {"whole"} or {"whole"}


def take_back(machine, verb):
    """Runs the commands that revert or undo prints for $KEY, and returns the preview. The refusal itself must change nothing."""
    before = revision(machine)
    message = refusal(machine, f"raftctl {verb} $KEY", status={"revert": 2, "undo": 1}[verb])
    assert revision(machine) == before and re.search(r" by .* at 20\d\d-.* bytes, saved at 20\d\d-", message), message
    diff, revert = re.search("(raftctl diff .*) ; .*(raftctl revert .*)", message).groups()
    preview = machine.run(diff)
    machine.run(revert)
    return preview


def exceed_quota(machine):
    machine.run("for n in 1 2 3; do head -c 1M /dev/urandom | raftctl put /fill$n; done")
    machine.run("echo ETCD_QUOTA_BACKEND_BYTES=1000000 >>/etc/default/raftd\nsystemctl restart raftd")
    wait_for(machine, "touch /mnt/raftfs/fill1 2>&1 | grep 'No space'")


def test_the_safe_ways(page, mounted):
    mounted.run("mkdir -m 750 /mnt/raftfs/shop\n(cd /mnt/raftfs/shop; echo old >db.conf; chmod 640 db.conf; chown -R 1:1 .)")
    replacing, first = page("mount.md"), revision(mounted)
    replacing.run(mounted, until="React to changes")
    assert {" ".join(state) for state in states_since(mounted, first, "shop/db.conf")} == {"4 640 1:1", "23 640 1:1"}
    assert mounted.run(f"cat /mnt/raftfs/.revisions/{revision(mounted)}/shop/*") == "20\nhost = db3\nport = 5432\n"
    assert len({line.split()[0] for line in mounted.run("raftctl log /shop").splitlines()[:2]}) == 1

    show = "(cd /mnt/raftfs/.linearizable/shop; ls -A; cat db.conf; stat -c '%a %u:%g' . db.conf)"
    expected = "connections\ndb.conf\nhost = db3\nport = 5432\n750 1:1\n640 1:1\n"
    assert mounted.run(show) == expected
    exceed_quota(mounted)
    for code in SAFE_WAYS:
        assert not succeeds(mounted, f"( {code.replace('20', '30')}\n)")
    assert mounted.run(show) == expected
    mounted.run("systemctl stop mnt-raftfs.mount")
    for code in SAFE_WAYS[1:]:
        refusal(mounted, f"( {code}\n)")
    assert mounted.run("ls -A /mnt/raftfs") == ""


@pytest.mark.full
def test_an_outage_leaves_the_old_file(mounted):
    mounted.run("raftctl put /shop/db.conf old\nsystemctl stop raftd\nunset ETCDCTL_COMMAND_TIMEOUT ETCDCTL_DIAL_TIMEOUT")
    for code in SAFE_WAYS:
        assert not succeeds(mounted, f"( {code}\n)")
    assert mounted.run("systemctl start raftd\nraftctl get /shop/db.conf") == "old"


@pytest.mark.parametrize("verb", ["revert", "undo"])
def test_the_printed_commands_take_each_way_to_save_back(mounted, verb):
    ways = [command for command, *_ in table()] + ['rm "$FILE"', 'mv "$FILE" "$FILE~"; cp "$NEW" "$FILE"; rm "$FILE~"']
    ways += [f"( {code.replace('db.conf', 'f').replace('db2/db3', 'old/new')}\n)" for code in SAFE_WAYS]
    with clocks.default.wall_stopped():
        for command in ways:
            mounted.run(PREPARE.format(key="shop"))
            clocks.default.advance_wall(3)
            mounted.run(command)
            wait_for(mounted, "! grep -v delayed /mnt/raftfs/.status/pending")
            assert "\n+old\n" in take_back(mounted, verb), command
            assert mounted.run("cd ../.linearizable/shop\ncat f\nstat -c '%a %u:%g' f") == "old\n640 1:1\n", command
            wait_for(mounted, "! grep -v delayed /mnt/raftfs/.status/pending")


def test_each_row_of_the_table(mounted):
    rows = list(table())
    assert rows
    for number, (command, seen, _, attributes) in enumerate(rows):
        mounted.run(PREPARE.format(key=f"full{number}"))
        mounted.run(PREPARE.format(key=number))
        before = revision(mounted)
        mounted.run(command)
        states = states_since(mounted, before, f"{number}/f")
        assert describe(states) == set(seen.partition(", if ")[0].split(", ")), command
        assert states[-1][0] == str(NEW_BYTES), command
        assert (states[-1][1:] == states[0][1:]) == (attributes == "kept"), command

        logged = [int(line.split()[0]) for line in mounted.run("raftctl log $KEY").splitlines()]
        mounted.run(f"raftctl revert --to {min(n for n in logged if n > before) - 1} $KEY")
        assert mounted.run(f"cd ../.linearizable/{number}\nls -A\ncat f\nstat -c '%a %u:%g' f") == "f\nold\n640 1:1\n", command

    exceed_quota(mounted)
    for number, (command, _, left, _) in enumerate(rows):
        mounted.run(PREPARE.format(key=f"full{number}"))
        assert not succeeds(mounted, command), command
        wait_for(mounted, "! grep -v delayed /mnt/raftfs/.status/pending")
        assert mounted.run("raftctl get $KEY 2>/dev/null || echo gone") == {"unchanged": "old\n", "**deleted**": "gone\n"}[left], command
