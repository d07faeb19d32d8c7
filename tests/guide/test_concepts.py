# SPDX-License-Identifier: Apache-2.0
"""The commands of concepts.md print what the page says."""


def test_the_page(page, mounted):
    concepts = page("concepts.md")
    assert concepts.run(mounted, until="Revisions").split() == ["10"]
    assert concepts.run(mounted, until="Reads") == "10\n"
    assert concepts.run(mounted).split()[:3] == ["20", "20", "ok"]
