# Lints and tests every change, on x86-64 and on arm64. A tag also builds the wheel, the Debian
# package and the container image for both, and the pure Python wheel. They are artifacts of the
# workflow run; nothing is published.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container:
      image: swift:6.3-bookworm
      options: --init # tests kill processes, whose children must be reaped
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: scripts/packages.sh make
      - run: make site
      - run: bash .ci/run

  packages:
    if: github.ref_type == 'tag'
    needs: test
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container: swift:6.3-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: scripts/packages.sh make
      - run: make wheel package
      - name: Check that both packages run without Swift, and have the tag's version
        run: |
          rm -r /usr/lib/swift
          apt-get install -y ./dist/*.deb
          test "$(comd --version)" = "comd ${GITHUB_REF_NAME#v}"
          python3 -m venv /tmp/venv
          /tmp/venv/bin/pip install dist/*.whl
          test "$(/tmp/venv/bin/comd --version)" = "comd ${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v4
        with: { name: "packages-${{ runner.arch }}", path: dist, if-no-files-found: error }

  pure-wheel:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: make pure-wheel
      - uses: actions/upload-artifact@v4
        with: { name: pure-wheel, path: dist/pure, if-no-files-found: error }

  image:
    if: github.ref_type == 'tag'
    needs: test
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - name: Build the image
        run: |
          image="comd:${GITHUB_REF_NAME#v}"
          docker build -t "$image" -f deploy/container/Containerfile .
          docker run --rm "$image" --version
          docker save --output comd-image.tar "$image"
      - uses: actions/upload-artifact@v4
        with: { name: "image-${{ runner.arch }}", path: comd-image.tar, if-no-files-found: error }
