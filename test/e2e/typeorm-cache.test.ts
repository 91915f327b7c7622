/** Runs examples/typeorm-cache.md. Its packages are large, so only this test installs them. */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';

import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { installPackages } from '../clients/install.ts';
import { withoutLinux, withoutProgram } from '../support/skips.ts';
import { readCodeBlocks } from './runbooks/manual.ts';
import { patientTiming } from './wait-timeout.ts';

const skip = withoutLinux || withoutProgram('npm');

test("the manual's cache provider lets TypeORM cache a query of over 4 KiB", { skip }, async (context) => {
  const source = join(import.meta.dirname, '../clients/typeorm');
  const folder = join(import.meta.dirname, '../../node_modules/.cache/clients/typeorm');
  await installPackages('node', 'pinned', { source, folder });
  const [example = ''] = readCodeBlocks('../examples/typeorm-cache.md', 'A query cache for TypeORM', 1, 'js');
  const template = await readFile(join(source, 'query-cache.mjs.in'), 'utf8');
  const program = join(folder, 'query-cache.mjs');
  await writeFile(
    program,
    template.replace('{{example}}', () => example),
  );
  const cluster = await TemporaryCluster.create({
    nodes: 1,
    settings: { n: 1, r: 1, w: 1, timing: patientTiming },
  });
  context.after(() => cluster.remove());
  await cluster.start();
  await assert.doesNotReject(
    promisify(execFile)(process.execPath, [program, String(cluster.node('n1').address.port)]),
  );
});
