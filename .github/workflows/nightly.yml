# What takes too long for every change: all mutants, and seeds that no earlier run has played.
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
    runs-on: ubuntu-latest
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare
      - run: npm run --silent mutants

  seeds:
    runs-on: ubuntu-latest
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
        run: SEEDS=25 npx node --test test/simulation/former-release.test.ts
