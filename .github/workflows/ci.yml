# SPDX-License-Identifier: MIT
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # The tests need io_uring, network namespaces, loop devices and FUSE, and an init that reaps killed daemons.
      options: --privileged --init --shm-size 4g --volume /dev:/dev
    steps:
      - name: Install git
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build the releases from history
          persist-credentials: false
      - name: Cache the release builds and the linter's passes
        uses: actions/cache@v4
        with:
          path: |
            ~/.cache/ashlar/release-*
            ~/.cache/ashlar/clang-tidy
          key: ashlar-${{ hashFiles('tests/compat/build-release') }}-${{ github.sha }}
          restore-keys: ashlar-${{ hashFiles('tests/compat/build-release') }}-
      - name: Build and test
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          .ci/run
      - name: Keep the logs
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: test-logs
          path: build/test-logs
