name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  # The build cache is restored between runs, and holds test results too.
  GOFLAGS: -count=1

jobs:
  test:
    name: make test-on Postgres ${{ matrix.postgres }} and NATS ${{ matrix.nats }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        include: # the oldest and the newest supported versions
          - { postgres: 13, nats: 2.12.6, go: 1.26.x }
          - { postgres: 18, nats: latest, go: stable } # a new NATS may need a new Go
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: ${{ matrix.go }}
      - name: Install Postgres
        env:
          VERSION: ${{ matrix.postgres }}
        run: |
          sudo /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
          sudo apt-get install -y --no-install-recommends "postgresql-$VERSION"
      - run: make test-on POSTGRES=/usr/lib/postgresql/${{ matrix.postgres }}/bin NATS=${{ matrix.nats }}

  check:
    name: make check
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests of upgrades build the release that stores their data
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      # Ubuntu denies user namespaces by default. Chromium's sandbox needs them.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: make check
      - name: No tracked file has changed
        run: git diff --exit-code
      - name: Keep the logs of the histories that failed
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: histories-check
          if-no-files-found: ignore
          path: .cache/sim
          include-hidden-files: true

  nightly:
    name: make ${{ matrix.target }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        target:
          - check-slow
          - check-release
          - sim-gate
          - sim DURATION=60m
          - soak DURATION=20m CLUSTER=1
          - soak DURATION=20m CLUSTER=3
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests of upgrades build the releases that store their data
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      # Ubuntu denies user namespaces by default. Chromium's sandbox and the tests of the release need them.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: make ${{ matrix.target }} SEED="$GITHUB_RUN_NUMBER"
      - name: Keep the histories that violated a rule, with their logs
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: histories-${{ strategy.job-index }}
          if-no-files-found: ignore
          path: .cache/sim
          include-hidden-files: true
