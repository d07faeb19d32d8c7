# SPDX-License-Identifier: Apache-2.0
"""Every page with commands has a test, and the runner reports what it must."""

import re
import subprocess

import pages
import pytest


def test_every_page_with_commands_has_a_test():
    listed = [str(test) for folder in ("guide", "packages") for test in pages.SOURCE.glob(f"tests/{folder}/test_*.py")]
    for path in pages.MANUAL:
        name = f"test_{path.stem.replace('-', '_')}.py"
        if pages.read_blocks(path):
            test = next((word for word in listed if word.endswith(f"/{name}")), None)
            assert test, f"{path.name} has sh blocks: write tests/guide/{name}"
            assert f'page("{path.name}")' in (pages.SOURCE / test).read_text(), f"{test} does not open {path.name}"


def test_every_page_has_a_unique_name_and_is_in_the_index_and_the_tarball():
    index, distributed = (pages.GUIDE / "README.md").read_text(), (pages.SOURCE / "doc/local.mk").read_text().split()
    for path in pages.MANUAL:
        assert pages.find(path.name) == path
        assert path.name == "README.md" or re.search(rf"[(/]{path.name}\)", index), f"doc/guide/README.md lacks {path.name}"
        assert str(path.relative_to(pages.SOURCE)) in distributed


def write_page(directory, text):
    (directory / "page.md").write_text(text)
    return pages.Page(directory / "page.md")


def test_blocks_share_a_shell_and_other_fences_do_not_run(shell, tmp_path):
    page = write_page(tmp_path, "```sh\nx=1\n```\n```console\nfalse\n```\n## Next\n1. Step\n   ```sh\n   echo $x\n   false  # fails\n   ```\n")
    assert page.run(shell, until="Next") == ""
    assert page.run(shell) == "1\n"


@pytest.mark.parametrize("command", ["false", "x=$(false)", "true  # fails: it does not", "f() { false; }; f"])
def test_a_failure_names_the_page_and_the_line(shell, tmp_path, command):
    page = write_page(tmp_path, f"# Title\n\n```sh\ntrue\n{command}\ntrue\n```\n")
    with pytest.raises(pytest.fail.Exception, match=r"^page\.md:5: failed"):
        page.run(shell)


def test_a_failure_in_a_list_names_its_block(shell, tmp_path):
    page = write_page(tmp_path, "# Title\n\n```sh\ntrue &&\nfalse &&\ntrue\n```\n")
    with pytest.raises(pytest.fail.Exception, match=r"^page\.md:4: failed"):
        page.run(shell)


@pytest.mark.parametrize("shown", ["revision 7: 2 changes", "revision 7: 1 change\nmore", ""])
def test_the_output_must_be_what_the_page_shows(shell, tmp_path, shown):
    block = "```sh\necho revision 12: 1 change\n```\n```output\n{}\n```\n"
    write_page(tmp_path, block.format("revision 7:\n  1 change")).run(shell)
    with pytest.raises(pytest.fail.Exception, match=r"^page\.md:2: the page shows"):
        write_page(tmp_path, block.format(shown)).run(shell)


def test_a_machine_has_its_own_files(mounted, machines):
    assert mounted.run("echo 1 >/mnt/raftfs/x\ntouch /etc/raftd\netcdctl get --print-value-only /x").split() == ["1"]
    assert machines["b"].run("test ! -e /etc/raftd\nls /mnt /var/lib").split() == ["/mnt:", "/var/lib:"]


def test_every_link_of_the_installed_pages_leads_to_a_file(tmp_path):
    subprocess.run([pages.SOURCE / "scripts/install-docs", tmp_path], check=True)
    links = [(page, link) for page in tmp_path.rglob("*.md") for link in re.findall(r"\]\((?!https?:)([^)#]+)", page.read_text())]
    assert any(link.startswith("../formats/") for _, link in links)
    assert [(page.name, link) for page, link in links if not (page.parent / link).is_file()] == []
