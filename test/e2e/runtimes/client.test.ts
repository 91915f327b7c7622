/** The built package in each runtime that the guide names. It reaches its nodes by an address other than loopback, as in production. */

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';

import manifest from '../../../package.json' with { type: 'json' };
import { compile } from '../../../scripts/build/compile-package.mjs';
import { pinnedBun, pinnedDeno } from '../../../scripts/test/environment.mjs';
import { missing } from '../../support/skips.ts';
import { networkFaults } from './network-faults.ts';
import { runProgram, withoutPrivateNetwork } from './private-network.ts';
import type { RuntimeReport } from './run-applications.ts';

const skip =
  withoutPrivateNetwork() ||
  (!existsSync(pinnedBun.program) && missing('Bun')) ||
  (!existsSync(pinnedDeno.program) && missing('Deno'));

test('the client library in each runtime', { skip }, async (t) => {
  const runtimes = [
    { name: 'Node', command: [process.execPath], isNode: true, handshake: 'unknown' },
    { name: 'Bun', command: [pinnedBun.program], isNode: false, handshake: 'unknown' },
    { name: 'Deno', command: [pinnedDeno.program, 'run', '-A'], isNode: false, handshake: 'applied' },
  ];
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-runtimes-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  await buildApplication(folder);
  const reports = await runProgram<readonly (RuntimeReport | string)[]>(
    join(import.meta.dirname, 'run-applications.ts'),
    folder,
    runtimes.map(({ command }) => command),
  );

  for (const [index, { name, isNode, handshake }] of runtimes.entries()) {
    await t.test(name, async (runtime) => {
      const report = reports[index] ?? 'there is no report';
      if (typeof report === 'string') assert.fail(report);

      await runtime.test('calls work by a name that the node does not know, and through redirects', () => {
        assert.deepEqual(report.calls, ['héllo', '', false, 1_000_000, 2, 3, 4, 'watched', 'published']);
        assert.deepEqual(report.redirected, ['value', 'value']);
      });
      await runtime.test('reads take the direct path', () => {
        assert.deepEqual(new Set(report.areReadsFast), new Set([true]));
      });
      await runtime.test('a plain fetch may write by GET, unlike a browser', () => {
        assert.equal(report.plainFetchStatus, 200);
      });
      await runtime.test('a write fails over only if it was never sent, and is never sent twice', () => {
        const outcomeByStage = { before: 'applied', handshake, after: 'unknown' };
        const expected = Object.entries(networkFaults).map(([fault, { stage }]) => [
          fault,
          Array.from({ length: 5 }, () => outcomeByStage[stage]),
        ]);
        assert.deepEqual(report.outcomes, Object.fromEntries(expected));
      });
      await runtime.test(
        'an untrusted issuer ends a call after two rounds, and the error names the remedy',
        () => {
          assert.match(report.untrusted.error, /^UNREACHABLE not-applied .*NODE_EXTRA_CA_CERTS/);
          assert.equal(report.untrusted.attempts, 4);
        },
      );
      if (isNode) return;
      await runtime.test('startCluster works, and startNode warns in Bun and is refused in Deno', () => {
        assert.equal(report.testCluster, 'survives');
        assert.match(
          report.ownNode ?? '',
          name === 'Bun' ? /^stored .*not tested for real data/ : /^NOT_SUPPORTED - startNode needs Node/,
        );
      });
    });
  }
});

/** Builds the package, and beside it an application that imports the package's files instead of their sources. */
async function buildApplication(folder: string): Promise<void> {
  const { name, version, type } = manifest;
  await writeFile(join(folder, 'package.json'), JSON.stringify({ name, version, type }));
  await build({
    entryPoints: [join(import.meta.dirname, 'application.ts')],
    outfile: join(folder, 'application.mjs'),
    bundle: true,
    format: 'esm',
    plugins: [
      {
        name: 'built package',
        setup: (bundler) =>
          bundler.onResolve({ filter: /^[./]+\/src\// }, ({ path }) => ({
            path: path.replace(/^[./]+\/src\/(.*)\.ts$/, './dist/$1.js'),
            external: true,
          })),
      },
    ],
  });
  await compile(join(folder, 'dist'), ['--noCheck']);
}
