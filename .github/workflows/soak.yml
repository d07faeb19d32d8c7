# SPDX-License-Identifier: Apache-2.0
name: Soak
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  soak:
    strategy:
      fail-fast: false
      matrix:
        command: [scripts/soak 60, scripts/stages packages peers sanitize_all planted_bugs]
    runs-on: ubuntu-latest
    timeout-minutes: 180 # with the builds, and the trial that starts last
    container: # as in ci.yml
      image: golang:1.27-bookworm
      options: --privileged --init
    env:
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: head -c 0 /dev/fuse # without it, the tests of the mount would only be skipped
      # Hosted runners set CI, which makes a peer that cannot be built a failure. This image has no micromamba for those of Kubernetes.
      - run: CI='' ${{ matrix.command }}
      - if: failure() # an alarm may not repeat
        run: tar -czf /tmp/alarms.tar.gz --ignore-failed-read build-full/soak /tmp/raftfs.*
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: alarms-${{ strategy.job-index }}
          path: /tmp/alarms.tar.gz
