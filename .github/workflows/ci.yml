# Tests every change on Linux, ARM, macOS and Windows, and publishes the release of a tag.
# Every night, and on request, it runs `.ci/run all`.
# All work is in make and .ci/run, so that it can be repeated on any machine.
name: ci
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
defaults:
  run:
    shell: bash
env:
  CGO_ENABLED: "0"
  TIER: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag') && 'all' || '' }}

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "steps=$(.ci/run ${TIER:+all} --list | cut -d ' ' -f 1 | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  linux:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: ${{ matrix.step == 'upgrade' && '0' || '1' }} # it builds the previous release
      - uses: actions/setup-go@v6
        with: { go-version: "1.27" }
      - uses: actions/setup-python@v6
        with: { python-version-file: .python-version }
      - uses: actions/setup-node@v6
        with: { node-version: "26" }
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0 # tests create user namespaces
      - run: sudo env "PATH=$PATH" .ci/run ${TIER:+all} ${{ matrix.step }}

  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04-arm, macos-15, windows-2022]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: { go-version: "1.27" }
      - run: make test

  dist:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0 } # the version comes from the tags
      - uses: actions/setup-go@v6
        with: { go-version: "1.27" }
      - uses: actions/setup-python@v6
        with: { python-version-file: .python-version }
      - run: make dist
      - uses: actions/upload-artifact@v4
        with: { name: release, path: dist/release, retention-days: 7, if-no-files-found: error }

  wheel:
    needs: dist
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, windows-2022]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with: { python-version: "3.15" } # the job linux tests the oldest that the package supports
      - uses: actions/download-artifact@v5
        with: { name: release, path: dist/release }
      - run: make test-wheel PYTHON=python
      - uses: actions/upload-artifact@v4
        with: { name: "hash-${{ matrix.os }}", path: dist/hashes, if-no-files-found: error }

  hashes:
    needs: wheel
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with: { pattern: hash-*, merge-multiple: true, path: dist/hashes }
      - run: make same-hashes COUNT=4

  publish:
    if: github.ref_type == 'tag'
    needs: [linux, test, hashes]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0 }
      - uses: actions/download-artifact@v5
        with: { name: release, path: dist/release }
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}
