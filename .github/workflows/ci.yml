name: ci

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch: # starts the search
    inputs:
      defects:
        description: Also plant the defects, as before a release
        type: boolean

permissions:
  contents: read

env:
  SIZE: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch')
    && 'long' || '' }}

jobs:
  # Finds the steps of the check, or the pieces of the search.
  steps:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - &checkout
        uses: actions/checkout@v7
        with:
          fetch-depth: 0 # for the earlier releases, and the commits that the modules require
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod
          cache: false
      - id: list
        shell: bash # with pipefail
        env:
          DEFECTS: ${{ inputs.defects }}
        run: |
          names=$(.ci/run ${SIZE:+"$SIZE"} list |
            jq -cRn '[inputs | select(env.DEFECTS == "true" or (startswith("defects-") | not))]')
          echo "names=$names" >>"$GITHUB_OUTPUT"

  # .ci/run installs Debian's packages as root, and its pods need namespaces. So each job runs in a
  # privileged container of Debian. Tests keep files in /dev/shm if it is large.
  step:
    needs: steps
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.steps.outputs.names) }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --shm-size=8g
    steps:
      - *checkout
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: matrix.step == 'examples'
        uses: actions/setup-node@v7
        with:
          node-version: 26
      - if: matrix.step == 'deployment'
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
          generate-run-shell: false
      - uses: actions/cache@v6
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/staticcheck
          key: go-${{ matrix.step }}-${{ hashFiles('**/go.sum', '.ci/tools') }}
          restore-keys: go-${{ matrix.step }}-
      - run: .ci/run ${SIZE:+"$SIZE"} "$STEP"
        env:
          STEP: ${{ matrix.step }}
