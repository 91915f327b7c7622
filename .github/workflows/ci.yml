name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        node: [24, 26]
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests take the former releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
        with:
          node: ${{ matrix.node }}
      # The pinned runtime steps aside, so that the Node of this row is the one that is tested.
      - run: rm node_modules/.bin/node
      - run: .ci/run
