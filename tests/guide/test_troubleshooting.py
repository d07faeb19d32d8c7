# SPDX-License-Identifier: Apache-2.0
"""The diagnosis commands of troubleshooting.md work on a healthy member and its mount."""

# The test machines have no journal: their systemctl writes raftd's log to a file.
JOURNALCTL = 'journalctl() { cat "$GUIDE_MACHINES/a/raftd.log"; }'


def test_the_page(page, mounted):
    mounted.run(f"{JOURNALCTL}\netcdctl put /app/limit the-limit")
    output = page("troubleshooting.md").run(mounted)
    assert "OK: 1 of 1 voters up" in output and "\nok\n" in output and "the-limit" in output
    assert "role=leader" in output
