# SPDX-License-Identifier: Apache-2.0
"""The fuzzers' seeds match today's protocol, so that they reach the code behind validation."""

import pathlib
import re

import protocol
import protocol_seeds
import pytest
import servers


def test_the_corpus_is_up_to_date():
    for fuzzer, seeds in protocol_seeds.seeds().items():
        for name, data in seeds.items():
            path = pathlib.Path(__file__).with_name("corpus") / fuzzer / name
            assert path.exists() and path.read_bytes() == data, f"{fuzzer}/{name} is stale: run tests/fuzz/make-corpus"


@pytest.mark.parametrize("name", protocol_seeds.SEQUENCES)
def test_a_member_accepts_each_call_of_a_sequence(tmp_path, name):
    with servers.Node(servers.find_raftd(), tmp_path) as node:
        for method, values in protocol_seeds.OPENING + protocol_seeds.SEQUENCES[name]:
            node.call(f"/{protocol.find_method(method)}", protocol.encode(protocol.request_of(method), **values))


def test_fuzz_mount_replaces_every_function_of_the_notifier():
    """Its notifier is a null pointer, so a real function crashes, but only for the rare input that reaches the call."""
    tests = pathlib.Path(__file__).parents[1]
    declared = set(re.findall(r"\b(notifier_\w+)\(", (tests.parent / "fsd/inode/notify.h").read_text()))
    flags = (tests / "local.mk").read_text().partition("tests_fuzz_fuzz_mount_LDFLAGS")[2].partition("tests_fuzz_")[0]
    assert "notifier_start" in declared and declared == set(re.findall(r"--wrap=(notifier_\w+)", flags))
