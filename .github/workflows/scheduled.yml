# Runs the tests that are too slow for every change, or that need root or a browser. GitHub notifies
# the person who last changed the schedule when a run fails.
name: Scheduled checks

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  make:
    name: make ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        include:
          # ThreadSanitizer turns off address space randomization, which Docker's default forbids.
          - { target: check, options: --security-opt seccomp=unconfined }
          # These two create network namespaces, and the chaos runs also mount a small disk.
          - { target: chaos, options: --privileged }
          - { target: operations, options: --privileged }
          - { target: dashboard, options: --shm-size 1g }
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3-bookworm
      options: --init ${{ matrix.options }} # tests kill processes, whose children must be reaped
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: scripts/packages.sh make python3
      - run: make ${{ matrix.target }}
        env:
          # Set this repository variable to PyTorch's CPU-only index, which saves 4 GB of disk.
          PIP_EXTRA_INDEX_URL: ${{ vars.PIP_EXTRA_INDEX_URL }}
      - name: Keep the inputs on which a fuzzer has failed
        if: failure() && matrix.target == 'check'
        uses: actions/upload-artifact@v4
        with:
          name: fuzzer-crashes
          path: Fuzz/.build/crashes
          include-hidden-files: true
          if-no-files-found: ignore
