name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # Every suite that needs only Node. `.ci/run --all` adds those that need root or other programs.
  test:
    name: ${{ matrix.run }} (${{ matrix.os }})
    runs-on: ${{ matrix.os }}
    # The tests have not yet run on a real macOS or Windows.
    continue-on-error: ${{ !startsWith(matrix.os, 'ubuntu') }}
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04]
        run:
          - npm run check
          - npm test
          - npm run test:long
          - npm run sim -- --seeds 100
          - npm run test:sweeps
          - npm run fuzz
          - npm run test:edge
          - npm run test:compat
          - npm run test:package
          - npm run histories -- --count 4
          - npm run histories -- --count 2 --bundled
          - npm run histories -- --count 2 --edge
          - npm run histories -- --count 2 --edge --deployed
          - npm run histories -- --count 2 --mixed
          - npm run histories -- --count 1 --groups
          - npm run test:slow -- $SLOW_FILES --shard 1/3
          - npm run test:slow -- $SLOW_FILES --shard 2/3
          - npm run test:slow -- $SLOW_FILES --shard 3/3
        include:
          - { os: macos-15, run: npm test }
          - { os: windows-2025, run: npm test }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # Tests take earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@949feb2413d6458794dcd2491c4babbbce0c15c1 # v7.1.0
        with:
          node-version-file: .node-version
          cache: npm
      - run: npm ci
      # The omitted files need Python, nginx or the tools of file systems. Other tests skip themselves if a program is missing.
      - name: List the slow tests that need only Node
        if: contains(matrix.run, 'SLOW_FILES')
        run: |
          omitted='/(lab-(class|entries|figure-2|judges|report|solo|students)|nginx|boot-volume)\.slow'
          echo "SLOW_FILES=$(git ls-files 'test/*.slow.test.ts' | grep -Ev "$omitted" | xargs)" >> "$GITHUB_ENV"
      - run: ${{ matrix.run }}
