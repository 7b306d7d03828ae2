# Every change gets the steps "ci" of .ci/run. Every night and every tag gets all steps, as `make -C test all` runs them.
name: test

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

jobs:
  ci:
    if: github.event_name == 'pull_request' || (github.event_name == 'push' && github.ref_type == 'branch')
    runs-on: ubuntu-24.04
    timeout-minutes: 100 # with cold caches
    # The tests need Debian 12 or 13, and root for namespaces, loop devices and containers.
    container: &debian
      image: golang:1.27-bookworm
      options: --privileged --init --volume /dev:/dev --tmpfs /run --tmpfs /tmp:exec
    steps:
      - &checkout
        uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # the step "upgrade" builds the released versions from the history
      - &trust
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - &namespaces # Ubuntu's kernel denies them to the ordinary user who runs make test
        run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - &node # Debian's is too old for make site
        uses: actions/setup-node@v6
        with:
          node-version: 26
      - &cache
        uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/haven/releases
          key: go-${{ github.job }}-${{ hashFiles('**/go.sum', '**/Makefile', 'scripts/test-upgrade') }}
          restore-keys: go-
      - run: .ci/run

  list:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - *checkout
      - id: list
        run: echo "steps=$(.ci/run --list | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  test-all:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container: *debian
    # A job may take at most six hours, and all steps together take longer.
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    steps:
      - *checkout
      - *trust
      - *namespaces
      - *node
      - *cache
      - run: .ci/run ${{ matrix.step }}
