# SPDX-License-Identifier: Apache-2.0
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    strategy:
      matrix:
        include:
          - { debian: bookworm, command: scripts/build-release --directory build-release }
          - { debian: trixie, command: scripts/build-packages build-release }
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container: buildpack-deps:${{ matrix.debian }}-scm # has git, whose commit gives the files their time
    env: # the checkout belongs to another user than root
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.debian }}
          path: build-release/raft*
          if-no-files-found: error
  draft:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: build-release
          merge-multiple: true
      - run: scripts/draft-release "$GITHUB_REF_NAME" build-release
        env:
          GH_TOKEN: ${{ github.token }}
