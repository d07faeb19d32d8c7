# SPDX-License-Identifier: Apache-2.0
"""doc/reference/http.md"""


def test_the_page(page, mounted):
    output = page("http.md").run(mounted)
    for text in "10db/\nlimit\n", "error: 412\n40{", "fast\n", "[+]linearizable_read ok":
        assert text in output
    assert mounted.run("cat /mnt/raftfs/.linearizable/app/limit") == "40"
