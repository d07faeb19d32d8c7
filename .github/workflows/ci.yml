# SPDX-License-Identifier: Apache-2.0
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
env: # the checkout belongs to another user than root
  GIT_CONFIG_COUNT: 1
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"
jobs:
  gate:
    strategy:
      fail-fast: false
      matrix:
        stages: # those of .ci/run. The stages of one job share a build.
          - packages+go_peers quick peer_tests
          - packages+go_peers lint+peers kernel last_release mount_simulator
          - packages sanitize_input fuzz
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      # Debian 12 for the linters, and Go to build etcd. The tests mount FUSE and create namespaces.
      image: golang:1.27-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build the last release
          persist-credentials: false
      - run: scripts/stages ${{ matrix.stages }}
  newest-tools:
    name: GCC 16 and Python 3.15
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: gcc:16
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: astral-sh/setup-uv@v10.1.0
        with:
          python-version: "3.15"
          activate-environment: true
      - run: uv pip install pytest
      - run: scripts/stages packages quick
