/** `--json` on the commands that list or report: standard output is JSON alone, also when the command reports a failure. */

import assert from 'node:assert/strict';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';

import type { StatusReport } from '../../src/cli/commands/status.ts';
import { formatAddress } from '../../src/program/address.ts';
import { hasStatus } from '../../src/program/api-client/key-client.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { runCommand } from './run-command.ts';
import { patientTiming } from './wait-timeout.ts';

describe('--json', () => {
  let cluster: TemporaryCluster;
  before(async () => {
    cluster = await TemporaryCluster.create({
      nodes: 3,
      settings: { partitions: 16, timing: patientTiming },
    });
    await cluster.start();
  });
  after(() => cluster.remove());

  async function report<Result>(line: string, expectedCode = 0): Promise<Result> {
    const args = line.split(' ');
    const local = /^(?:ps|logs|status)/.test(line) ? ['--data-dir', cluster.local.dataRoot] : [];
    const { code, stdout, stderr } = await runCommand(
      [...args, '--json', '-c', cluster.local.configPath, ...local],
      { cwd: cluster.folder },
    );
    assert.equal(code, expectedCode, `${line}: ${stderr}`);
    return JSON.parse(stdout) as Result;
  }

  const eachNode = (fields: object): object => ({ nodes: cluster.ids.map((id) => ({ id, ...fields })) });

  test('keys that differ from a followed server are listed whole and unquoted', async (context) => {
    const server = await TemporaryCluster.create({
      nodes: 1,
      settings: { n: 1, r: 1, w: 1, partitions: 4, timing: patientTiming },
    });
    context.after(() => server.remove());
    await server.start();
    const key = '"long"'.repeat(40);
    assert.ok(hasStatus(await server.client('n1').put(key, 'value'), 204));
    const check = `follow redis://${formatAddress(server.node('n1').address)} --check`;
    assert.partialDeepStrictEqual(await report(check, 1), {
      different: 1,
      differences: [{ database: 0, key }],
    });
    // A check that passes removes the internal key by which the failed one has marked the cluster.
    assert.ok(hasStatus(await server.client('n1').delete(key), 204));
    assert.partialDeepStrictEqual(await report(check), { different: 0 });
  });

  test('keys are listed across pages, as text or base64', async () => {
    assert.deepEqual(await report('keys'), { keys: [], partial: false });
    const client = cluster.client('n1');
    const keys = Array.from({ length: 1_100 }, (_, index) => `"${index}\n`);
    for (let start = 0; start < keys.length; start += 100)
      for (const reply of await Promise.all(keys.slice(start, start + 100).map((key) => client.put(key, ''))))
        assert.ok(hasStatus(reply, 204));
    assert.ok(hasStatus(await client.put(Buffer.of(0xff), ''), 204));
    const listed = await report<{ keys: { key?: string; key_base64?: string }[] }>('keys');
    assert.deepEqual(
      new Set(listed.keys.map(({ key, key_base64 }) => key ?? key_base64)),
      new Set([...keys, '/w==']),
    );
  });

  test('a healthy cluster is reported', async () => {
    const expectations: Readonly<Record<string, object>> = {
      ps: eachNode({ state: 'ready' }),
      'logs n2 -n 1': { id: 'n2' },
      members: { changing: false, members: cluster.ids.map((id) => ({ id, owns: 16 })) },
      regions: { here: null, ...eachNode({ others: [] }) },
      'settings --caches c:=1GB': { caches: [{ prefix: 'c:', bytes: 1e9 }] },
      'settings --siblings cart/': { siblings: ['cart/'], caches: [{ prefix: 'c:' }] },
      'repair n1': { nodes: [{ id: 'n1', error: null, peers: [{ state: 'done' }, { state: 'done' }] }] },
      scrub: eachNode({ error: null, corrupt: 0 }),
      smoke: { failed: 0, steps: [{ error: null }] },
      'backup copies --keep 1': { complete: true, missing: [], removed: [] },
      plan: { moving: 0 },
    };
    for (const [line, expected] of Object.entries(expectations))
      assert.partialDeepStrictEqual(await report(line), expected, line);
  });

  test('users are listed without their secrets', async () => {
    const file = join(cluster.folder, 'with-users.json');
    await copyFile(cluster.local.configPath, file);
    const list = async (): Promise<string> =>
      (await runCommand(['user', 'list', '--json', '-c', file])).stdout;
    assert.deepEqual(JSON.parse(await list()), { users: [] });
    await runCommand(['user', 'add', 'app', '--write', 'cart/', '--token', '-c', file]);
    const text = await list();
    assert.partialDeepStrictEqual(JSON.parse(text), {
      users: [{ name: 'app', has_token: true, write: ['cart/'], admin: false }],
    });
    assert.doesNotMatch(text, /sha256/);
  });

  test('a dead node is reported with the usual exit code, and the advised removal works', async () => {
    const plan = await report<{ version: number }>('set n1 --weight 1');
    assert.partialDeepStrictEqual(await report(`apply ${plan.version}`), { changing: false });
    await cluster.kill('n3');
    assert.partialDeepStrictEqual(await report('health', 1), {
      nodes: [{ id: 'n3', healthy: false, responding: false }],
    });
    const { nodes } = await report<{ nodes: { error: string | null; log_bytes?: number }[] }>('compact', 1);
    assert.deepEqual(
      nodes.map(({ error, log_bytes }) => [error === null, typeof log_bytes]),
      [
        [true, 'number'],
        [true, 'number'],
        [false, 'undefined'],
      ],
    );
    let advice = '';
    const isAdvised = async (): Promise<boolean> => {
      advice = (await report<StatusReport>('status')).advice.join('\n');
      return /^Start n3 with .* remove n3 --config/m.test(advice);
    };
    await until(isAdvised, () => advice);
    assert.partialDeepStrictEqual(await report('remove n3'), { members: [{ id: 'n3', will_own: 0 }] });
  });
});
