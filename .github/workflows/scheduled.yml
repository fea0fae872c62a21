# SPDX-License-Identifier: MIT
name: Seeds and sanitizers

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        stage: [unit, unit-slow, asan, tsan, system-asan]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    container:
      image: debian:12
      # The tests need io_uring, network namespaces, loop devices and FUSE, and an init that reaps killed daemons.
      options: --privileged --init --shm-size 4g --volume /dev:/dev
    steps:
      - name: Install git
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Build and test
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          ./run-tests --stage ${{ matrix.stage }}
      - name: Run fresh seeds
        if: ${{ matrix.stage == 'unit' }}
        shell: bash
        run: |
          seed=$((100000000 + GITHUB_RUN_NUMBER * 1000)) status=0
          for options in "" --long "--layout mixed" --drills --bad-links --capacity-only "--capacity-only --sealing" \
              "--caches --sealing --nearest --sideline --encryption"; do
            build/bin/ashlar-sim --seed $seed --runs 100 --jobs "$(nproc)" --keep-going $options || status=1
            seed=$((seed + 100))
          done
          exit $status
      - name: Keep the logs
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with:
          name: test-logs-${{ matrix.stage }}
          path: build/test-logs
