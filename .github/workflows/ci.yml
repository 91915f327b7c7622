name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          # Tests take the former releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: .ci/run

  # The README's quick start in its npm form, and the tests that need only Node.
  desktop:
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, windows-2025]
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version-file: .nvmrc
          cache: npm
      - name: Quick start
        run: |
          npm run setup
          npm run up
          curl --fail -X PUT -d hello http://127.0.0.1:9001/kv/greeting
          npm run kill n1
          test "$(curl --fail http://127.0.0.1:9002/kv/greeting)" = hello
          npm run start n1
          npm run down
      - run: npm run setup -- --tooling
      - run: npm test
