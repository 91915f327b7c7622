/** Runs the command on a plan that must fail: the nodes hear nothing of each other at first, and do not try again for an hour. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { after, before, describe, test } from 'node:test';

import { healthyLink } from '../../sim/network/link-conditions.ts';
import { inMacrotask } from '../../sim/kernel/drain.ts';
import { runSeed, derivePlan } from '../../sim/plans/run-seed.ts';
import { noFaults } from '../../sim/plans/fault-kinds.ts';
import { toExitCode, exitCodes } from '../../program/command-failure.ts';
import { formatScenario, parseScenario } from '../simulate/scenario-file.ts';
import { createProgram } from './program.ts';

const executable = path.join(import.meta.dirname, '../../../bin/mini-dynamo.mjs');
let folder = '';

function simulate(...options: string[]): {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
} {
  return spawnSync(process.execPath, [executable, 'simulate', ...options], {
    encoding: 'utf8',
    cwd: folder,
    // Only a hanging run takes this long, however busy the machine is.
    timeout: 900_000,
  });
}

before(() => {
  folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-simulate-'));
  // The plan is tiny except for the parts that --shrink should remove, since each attempt costs up to eight
  // runs.
  const drawn = derivePlan(7);
  const plan = {
    ...drawn,
    nodes: 3,
    quorum: { n: 3, r: 2, w: 2 },
    frailNodes: 0,
    faults: noFaults,
    timing: { ...drawn.timing, heartbeatMs: 3_600_000, peerDownAfterMs: 1, antiEntropyMs: 3_600_000 },
    partitions: 1,
    conditions: { ...healthyLink, lossPerMillion: 1_000_000 },
    workload: {
      ...drawn.workload,
      clients: 2,
      operationsPerClient: 6,
      keys: 1,
      deletePerMillion: 0,
      contextPerMillion: 0,
      expiryPerMillion: 0,
      pipelinePerMillion: 0,
      zipfExponent: 0,
      burstMax: 1,
      valueBytesMax: drawn.workload.valueBytesMin,
    },
  };
  writeFileSync(path.join(folder, 'deaf.json'), formatScenario({ seed: 7, plan }));
});
after(() => rmSync(folder, { recursive: true, force: true }));

describe('mini-dynamo simulate', () => {
  test('a violated guarantee exits with 1 and prints the seed, the story and the command to reproduce it [slow]', () => {
    const failed = simulate('--scenario', 'deaf.json', '--seeds', '2', '--jobs', '2', '--key', 'key-0');
    assert.equal(failed.status, 1, failed.stderr);
    assert.equal(failed.stdout, '');
    const [, seed = '', guarantee = ''] =
      /✘ seed (\d+) under deaf\.json breaks ([a-z-]+)/.exec(failed.stderr) ?? [];
    assert.ok(guarantee !== '', failed.stderr);
    const story = /Event log of (key-\d) \(last 150 lines\):\n +\d+\.\d{3} ms /.exec(failed.stderr);
    const key = story?.[1] ?? '';
    const again = `simulate --seed ${seed} --scenario deaf.json --key ${key}`;
    assert.match(failed.stderr, new RegExp(`\\nRun it again: .* ${again}\\n`));
    assert.match(failed.stderr, new RegExp(`\\nseed ${seed} violated a guarantee\\.\\n$`));

    const alone = simulate(...again.split(' ').slice(1), '--jobs', '1');
    assert.equal(alone.status, 1);
    const verdictOf = (text: string): string | undefined => /✘ seed .*/.exec(text)?.[0];
    assert.equal(verdictOf(alone.stderr), verdictOf(failed.stderr), 'with one thread or two');
  });

  test('--json reports the violation, with the same exit code [slow]', () => {
    const { status, stdout } = simulate('--scenario', 'deaf.json', '--seeds', '2', '--jobs', '1', '--json');
    assert.equal(status, 1);
    const { failure } = JSON.parse(stdout) as { failure: { seed: number; violations: unknown[] } };
    assert.ok([7, 8].includes(failure.seed) && failure.violations.length > 0, stdout);
  });

  test('--shrink writes a smaller scenario that still fails [slow]', async () => {
    const shrunk = simulate(
      '--scenario',
      'deaf.json',
      '--seeds',
      '2',
      '--jobs',
      '1',
      '--shrink',
      'small.json',
    );
    assert.equal(shrunk.status, 1);
    assert.match(shrunk.stderr, /reductions still fail.*\nRun it: .*simulate --scenario small\.json\n/);
    const { seed, plan, why } = parseScenario(
      readFileSync(path.join(folder, 'small.json'), 'utf8'),
      'small.json',
    );
    assert.match(why ?? '', /^breaks [a-z-]+$/);
    assert.deepEqual([plan.workload.operationsPerClient, plan.workload.clients], [1, 1]);
    assert.deepEqual([...new Set(Object.values(plan.faults))], [false]);
    const { violations } = await inMacrotask(() => runSeed(seed, { plan }));
    assert.ok(violations.length > 0, 'it fails by itself');
  });

  test('a printed scenario equals the plan of its seed, and can be traced [slow]', () => {
    const printed = simulate('--seed', '1183', '--print');
    assert.deepEqual(parseScenario(printed.stdout, 'stdout'), { seed: 1183, plan: derivePlan(1183) });
    const files = ['--trace', 'run.jsonl', '--history', 'run.json'];
    const traced = simulate('--seed', '1183', ...files);
    assert.equal(traced.status, 0, traced.stderr);
    assert.match(
      traced.stdout,
      /^✔ no guarantee violated in 1 seed; .* digest of all traces [0-9a-f]{16}\n$/,
    );
    const lines = readFileSync(path.join(folder, 'run.jsonl'), 'utf8').trimEnd().split('\n');
    assert.ok(traced.stderr.includes(`${lines.length} events to run.jsonl`));
    assert.ok(lines.every((line) => line.startsWith('{"micros":')));
    assert.match(readFileSync(path.join(folder, 'run.json'), 'utf8'), /^\{"format":"mini-dynamo-history"/);
  });

  test('wrong arguments exit with 2 and run nothing', async () => {
    for (const [options, message] of [
      [['--seeds', '2', '--trace', 'x'], /--trace and --history require a single seed/],
      [['--scenario', 'missing.json'], /missing\.json cannot be read: .*\nTo generate a scenario/],
      [['--seed', '4294967295', '--seeds', '2'], /seeds go up to 4294967295/],
    ] as const) {
      const program = await createProgram('simulate');
      await assert.rejects(program.parseAsync(['simulate', ...options], { from: 'user' }), (error: Error) => {
        assert.match(error.message, message);
        return toExitCode(error) === exitCodes.usage;
      });
    }
  });
});
