# Runs each job of `make nightly` (test/nightly/jobs.ts) on a machine of its own.
name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
    inputs:
      seed:
        description: The first seed, to replay a run; a random one by default.

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  # The archives contain the Node of .nvmrc (SECURITY.md), which Dependabot does not update.
  newest-node:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          check-latest: true
      - run: node --print process.versions.node | diff .nvmrc -

  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version-file: .nvmrc
          cache: npm
      - run: make install
      - id: list
        run: |
          jobs=$(npm run --silent nightly -- --list)
          echo "jobs=$jobs" >> "$GITHUB_OUTPUT"

  # The runner has Docker, kind and kubectl. Its Go, Java, Maven and GCC are too old.
  run:
    name: ${{ matrix.name }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.list.outputs.jobs) }}
    # The pinned rspamd is that of Debian 12. Network namespaces need a privileged container. An empty image means no container.
    container:
      image: ${{ matrix.tools == '--applications' && 'debian:12' || '' }}
      options: --privileged
    steps:
      - if: ${{ matrix.tools == '--applications' }}
        run: apt-get update && apt-get install --yes bzip2 ca-certificates git libatomic1 make sudo
      - uses: actions/checkout@v7
        with:
          # The former releases come from the history.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - if: ${{ startsWith(matrix.name, 'clients/') || matrix.tools == '--applications' }}
        uses: actions/setup-go@v7
        with:
          go-version: '1.27'
          cache-dependency-path: test/*/go/go.sum
      - if: ${{ startsWith(matrix.name, 'clients/') || matrix.tools == '--applications' }}
        uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: 25
      # conda-forge has an older Maven, which only fetches this one.
      - name: Maven 3.10
        if: ${{ startsWith(matrix.name, 'clients/') || matrix.tools == '--applications' }}
        working-directory: ${{ runner.temp }}
        env:
          MAVEN_VERSION: 3.10.3
        run: |
          micromamba create --yes --quiet --prefix "$PWD/older" --override-channels --channel conda-forge --no-deps maven
          older/bin/mvn --batch-mode --quiet dependency:copy -DoutputDirectory=. -Dartifact="org.apache.maven:apache-maven:$MAVEN_VERSION:tar.gz:bin"
          tar -xzf "apache-maven-$MAVEN_VERSION-bin.tar.gz"
          echo "$PWD/apache-maven-$MAVEN_VERSION/bin" >> "$GITHUB_PATH"
      - name: GCC 16
        if: ${{ startsWith(matrix.name, 'sick-nodes/') }}
        working-directory: ${{ runner.temp }}
        run: |
          micromamba create --yes --quiet --prefix "$PWD/gcc" --override-channels --channel conda-forge gcc=16
          mkdir gcc-bin
          ln -s "$PWD/gcc/bin/cc" gcc-bin/
          echo "$PWD/gcc-bin" >> "$GITHUB_PATH"
      - run: |
          sudo env "PATH=$PATH" node scripts/test/install-test-tools.mjs ${{ matrix.tools }}
          sudo git config --system --add safe.directory "$PWD"
      - name: A cluster of five machines, with the images of this commit and of the last release
        if: ${{ matrix.name == 'kubernetes' }}
        run: |
          sudo sysctl fs.inotify.max_user_instances=1024
          kind create cluster --name chart --config test/deploy/kubernetes/kind.yaml --wait 5m
          docker build --tag mini-dynamo:current .
          release=$(node --print "require('./test/support/releases/release-list.ts').releases.at(-1).commit")
          git archive "$release" | docker build --tag mini-dynamo:previous -
          kind load docker-image --name chart mini-dynamo:current mini-dynamo:previous
      - name: The job
        env:
          SEED: ${{ inputs.seed }}
          CLUSTER: --context kind-chart --image mini-dynamo:current --previous-image mini-dynamo:previous
        run: |
          ${{ matrix.needsRoot && 'sudo' || '' }} env "PATH=$PATH" \
            npm run --silent nightly -- ${{ matrix.name }} ${SEED:+--seed "$SEED"} --kubernetes="$CLUSTER" |
            tee --append "$GITHUB_STEP_SUMMARY"
      - name: Its log
        if: ${{ always() }}
        run: cat ".tmp/nightly/${{ matrix.name }}.log"
      - if: ${{ failure() && startsWith(matrix.name, 'sick-nodes/') }}
        uses: actions/upload-artifact@v7
        with:
          name: sick-nodes-${{ strategy.job-index }}
          path: .tmp/nightly/sick-nodes
          include-hidden-files: true
