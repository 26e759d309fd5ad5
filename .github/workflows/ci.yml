name: ci

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch: # starts the long run

permissions:
  contents: read

jobs:
  # .ci/run installs Debian's packages as root, and its pods need namespaces. So each job runs in a
  # privileged container of Debian. Tests keep files in /dev/shm if it is large.
  change:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: &debian
      image: golang:1.26-bookworm
      options: --privileged --init --shm-size=8g
    steps:
      - &checkout
        uses: actions/checkout@v5
        with:
          fetch-depth: 0 # for the base of the change, and the commits that the modules require
          persist-credentials: false
      - &trust
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - &node
        uses: actions/setup-node@v5
        with:
          node-version: 20
      - &micromamba # for the step s3
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - uses: actions/cache@v4
        with: &caches
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/staticcheck
          key: go-${{ hashFiles('**/go.sum', '.ci/tools') }}
          restore-keys: go-
      - run: .ci/run
        env:
          CI_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}

  steps:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - *checkout
      - id: list
        run: echo "names=$(.ci/run long list | jq -cRn '[inputs]')" >>"$GITHUB_OUTPUT"

  long:
    needs: steps
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.steps.outputs.names) }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: *debian
    steps:
      - *checkout
      - *trust
      - *node
      - *micromamba
      - uses: actions/cache/restore@v4
        with: *caches
      - run: .ci/run long "$STEP"
        env:
          STEP: ${{ matrix.step }}
