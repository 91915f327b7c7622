# What takes too long for every change: all mutants, seeds that no earlier run has played, and a Kubernetes API server.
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

jobs:
  mutants:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare
      - run: npm run --silent mutants

  regressions:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare
      - name: Each recorded plan still finds its bug
        run: npx node test/mutations/search-regressions.ts

  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with:
          # The former releases come from the history.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - name: Draw the first seed
        id: draw
        env:
          GIVEN_SEED: ${{ inputs.seed }}
        run: |
          seed="${GIVEN_SEED:-$(shuf --input-range=100000-4000000000 --head-count=1)}"
          echo "FIRST_SEED=$seed" >> "$GITHUB_ENV"
          echo "Replay at $GITHUB_SHA with: npm run sim -- --seed $seed" | tee --append "$GITHUB_STEP_SUMMARY"
      - name: 2,000 new seeds
        run: npm run --silent sim -- --seed "$FIRST_SEED"
      - name: Upgrades from the former releases
        if: ${{ !cancelled() && steps.draw.outcome == 'success' }}
        run: SEEDS=25 npx node --test test/simulation/previous-release.test.ts
      - name: 500 seeds of the random operator
        if: ${{ !cancelled() && steps.draw.outcome == 'success' }}
        run: SEEDS=500 MINI_DYNAMO_TESTS=all npx node --test src/replica/peers/identity/random-operator.test.ts
      - name: 300 seeds of the random operator of two regions
        if: ${{ !cancelled() && steps.draw.outcome == 'success' }}
        run: SEEDS=300 MINI_DYNAMO_TESTS=all npx node --test src/replica/regions/random-operator.test.ts
      - name: 50 seeds of replicas that return together on old disks
        if: ${{ !cancelled() && steps.draw.outcome == 'success' }}
        run: SEEDS=50 MINI_DYNAMO_TESTS=all npx node --test test/simulation/joint-rollbacks.test.ts

  # The runner has Docker, kind and kubectl.
  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - name: A cluster of five machines, with the images of this commit and of the last release
        run: |
          sudo sysctl fs.inotify.max_user_instances=1024
          kind create cluster --name chart --config test/deploy/kubernetes/kind.yaml --wait 5m
          docker build --tag mini-dynamo:current .
          release=$(npx node --print "require('./test/support/releases/release-list.ts').releases.at(-1).commit")
          git archive "$release" | docker build --tag mini-dynamo:previous -
          kind load docker-image --name chart mini-dynamo:current mini-dynamo:previous
      - name: The commands of the Kubernetes page
        run: npx node test/deploy/kubernetes/main.ts --context kind-chart --image mini-dynamo:current --previous-image mini-dynamo:previous

  deployment:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          # The former releases come from the history.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - name: The runbooks, which only root can run with a service user
        run: |
          sudo git config --global --add safe.directory "$PWD"
          sudo env "PATH=$PWD/node_modules/.bin:$PATH" CI=true node --test test/e2e/runbooks.test.ts

  memory:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - run: make install
      - run: npx node test/e2e/soak.ts --minutes 45
      - if: ${{ !cancelled() }}
        run: npx node benchmark/limits.ts
      - if: ${{ !cancelled() }}
        run: npx node benchmark/held-memory.ts

  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - --limit 256 --only '^SET of 2 MB'
          - --limit 512
          - --limit 2048 --seconds 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - run: make install && npm run --silent build
      - name: Bursts kill no node in a memory cgroup
        run: sudo env "PATH=$PATH" node benchmark/container-memory.ts --parent /sys/fs/cgroup ${{ matrix.arguments }}

  regions:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare
      - name: The failures of two regions, on real nodes
        run: npx node test/e2e/region-failures.ts

  sick-nodes:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - ''
          - --nodes 5 --rate 2 frozen limping-cpu thin-link one-way-deaf slow-links saturated-master
          - --tls --rate 2
          - --workers 2 frozen limping-cpu thin-link saturated-master
          - --regions frozen limping-cpu thin-link
          - --last-release n2 killed frozen one-way-deaf slow-links saturated-master
          - --last-release n1 killed frozen slow-fsync slow-links
    steps:
      - uses: actions/checkout@v5
        with:
          # The former releases come from the history.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: sudo env "PATH=$PATH" node scripts/test/install-test-tools.mjs --nightly
      - name: One sick node hurts no one else
        run: npx node benchmark/sick-nodes/main.ts --out "$RUNNER_TEMP/sick-nodes" ${{ matrix.arguments }}
      - if: ${{ !cancelled() }}
        run: cat "$RUNNER_TEMP/sick-nodes/summary.md" >> "$GITHUB_STEP_SUMMARY"
      - if: ${{ failure() }}
        uses: actions/upload-artifact@v6
        with:
          name: sick-nodes-${{ strategy.job-index }}
          path: ${{ runner.temp }}/sick-nodes

  # The runner has Go, Java 17 and Maven.
  clients:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        flags: ['', '--latest', '--one-url', '--only Celery --faults quorum,isolation']
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare
      - name: Failover with the pinned or the latest clients
        run: npx node test/clients/failover-table.ts ${{ matrix.flags }}

  applications:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The pinned rspamd is that of Debian 12. Network namespaces need a privileged container, and Node needs libatomic.
    container:
      image: debian:12
      options: --privileged
    steps:
      - run: apt-get update && apt-get install --yes bzip2 ca-certificates git libatomic1 make sudo
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare
      - run: node scripts/test/install-test-tools.mjs --applications
      - name: Whole applications, compared with Redis
        run: npx node test/applications/application-table.ts
      - name: Applications moved by the migration guide
        if: ${{ !cancelled() }}
        run: npm run package && npx node test/e2e/runbooks.ts applications mini-dynamo-*.tgz
