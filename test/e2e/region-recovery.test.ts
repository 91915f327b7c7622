/** The remedies of docs/operations/regions.md for lost and restored regions, on real nodes. Each test starts and ends with linked regions. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';

import { Redis } from 'ioredis';

import { formatAddress } from '../../src/program/address.ts';
import { callRouteOrUndefined } from '../../src/program/api-client/typed-request.ts';
import { regionLimits } from '../../src/node/base/region-limits.ts';
import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { runCommand } from './run-command.ts';
import { linkRegions, runCli, startRegion } from './small-region.ts';

let eu: TemporaryCluster;
let us: TemporaryCluster;
before(async () => {
  eu = await startRegion('e1', { groups: ['{}'] });
  us = await startRegion('u1', { groups: ['{}'] });
  await Promise.all([eu.start(), us.start()]);
  await linkRegions(eu, us);
});
after(() => Promise.all([eu.remove(), us.remove()]));

const idOf = (region: TemporaryCluster): string => (region === eu ? 'e1' : 'u1');
const addressOf = (region: TemporaryCluster): string => formatAddress(region.node(idOf(region)).address);
const addUs = (...flags: readonly string[]): Promise<string> =>
  runCli(eu, 'regions', 'add', 'us', addressOf(us), '--here', 'eu', ...flags);

function untilDespiteErrors(condition: () => Promise<boolean>): Promise<void> {
  return until(() => condition().catch(() => false), String(condition));
}

function put(region: TemporaryCluster, body: string): Promise<void> {
  return untilDespiteErrors(
    async () => (await fetch(`http://${addressOf(region)}/kv/balance`, { method: 'PUT', body })).ok,
  );
}

/** Waits until both regions are in sync, and return the value. */
async function untilBothHave(value: string): Promise<void> {
  for (const region of [eu, us]) {
    await untilDespiteErrors(async () => {
      const page = await callRouteOrUndefined(region.node(idOf(region)).address, 'GET /cluster/regions');
      return (
        page?.others.some(
          (other) =>
            other.up.length > 0 && other.problem === '' && other.has_all && (other.lag_ms ?? -1) >= 0,
        ) === true
      );
    });
    await untilDespiteErrors(
      async () => (await (await fetch(`http://${addressOf(region)}/kv/balance`)).text()) === value,
    );
  }
}

async function wipe(region: TemporaryCluster): Promise<void> {
  await region.kill(idOf(region));
  await rm(region.dataDirectory(idOf(region)), { recursive: true });
  await region.start();
}

/** Restores a region, and resolves to the command's diagnostics. */
async function restore(region: TemporaryCluster): Promise<string> {
  await region.kill(idOf(region));
  const target = [
    '--config',
    region.local.configPath,
    '--data-dir',
    dirname(region.dataDirectory(idOf(region))),
  ];
  const { code, stderr } = await runCommand([
    'restore',
    join(region.folder, 'backup'),
    '--replace',
    ...target,
  ]);
  assert.equal(code, 0, stderr);
  await region.start();
  return stderr;
}

/** Runs the first two commands of a refusal as printed, and resolves to their output. */
async function followAdvice(refusal: string): Promise<string> {
  let output = '';
  for (const [, words = ''] of [...refusal.matchAll(/^ +.*? (regions .*)$/gm)].slice(0, 2)) {
    const { code, stdout, stderr } = await runCommand(words.split(' '));
    assert.equal(code, 0, stderr);
    output += stdout;
  }
  return output;
}

/** Runs `regions add` in `us`, and calls `interfere` after the command's first check. Resolves to the output. */
async function addEuDuring(interfere: () => Promise<unknown>): Promise<string> {
  const proxy = createServer((request, response) => {
    void text(request).then(async (body) => {
      const isPost = request.method === 'POST';
      if (isPost) await interfere();
      const reply = await fetch(`http://${addressOf(eu)}${request.url}`, {
        headers: { accept: 'application/json' },
        ...(isPost && { method: 'POST', body }),
      });
      response.writeHead(reply.status).end(await reply.text());
    });
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  try {
    return await runCli(us, 'regions', 'add', 'eu', `127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  } finally {
    proxy.close();
  }
}

test('a restored home is rebuilt from its follower, as restore has warned', async () => {
  await put(eu, 'backed up');
  await untilBothHave('backed up');
  for (const region of [eu, us])
    assert.match(await runCli(region, 'backup', join(region.folder, 'backup')), /is a backup/);
  await put(eu, 'later');
  await untilBothHave('later');
  assert.match(await restore(eu), /undoes the restore[^]*regions remove us[^]*--here eu/);
  assert.match(await addUs(), /eu is being rebuilt with the writes and deletes of us/);
  await untilBothHave('later');
});

test('if the follower dies during regions add, the command names both ways out of the fence', async () => {
  await restore(eu);
  assert.match(
    await addEuDuring(() => us.kill('u1')),
    /^exit code 1: [^]*eu serves no reads.*repeat the command.*\n.*regions remove us --accept-loss/,
  );
  await us.start();
});

test('a write to a restored home during regions add is found before it reaches the follower', async () => {
  await restore(eu);
  assert.match(
    await addEuDuring(() => put(eu, 'raced')),
    /^exit code 1: .*eu has been written to[^]*eu serves no reads/,
  );
  assert.equal((await fetch(`http://${addressOf(eu)}/kv/balance`)).status, 503);
  assert.match(await addUs(), /^exit code 1: .*eu has been written to/);
  assert.equal(await (await fetch(`http://${addressOf(us)}/kv/balance`)).text(), 'later');
  assert.match(await addUs('--accept-loss'), /follows eu/);
  await untilBothHave('raced');
});

test('a restored home that was written to overwrites its follower only with --accept-loss', async () => {
  await restore(eu);
  await put(eu, 'new');
  assert.match(await addUs(), /^exit code 1: .*eu has been written to/);
  assert.match(await addUs('--accept-loss'), /follows eu/);
  await untilBothHave('new');
});

test("a backup that predates the other region's restore is refused, and the advice keeps the latest writes", async () => {
  await restore(us);
  assert.match(
    await addUs(),
    /^exit code 1: .*start the restored region on empty disks, and repeat the command/,
  );
  await wipe(us);
  assert.match(await addUs(), /follows eu/);
  await untilBothHave('new');
});

test('two restored regions are refused, and the advice takes both back in time', async () => {
  for (const region of [eu, us]) await restore(region);
  const refusal = await addUs('--accept-loss');
  assert.match(refusal, /^exit code 1: .*Both eu and us were restored.*\nTo keep the data of eu/);
  await wipe(us);
  assert.match(await followAdvice(refusal), /may keep running/);
  await untilBothHave('backed up');
});

test('a home on empty disks shows in the status of both regions, and is filled from its follower', async () => {
  await wipe(eu);
  for (const [region, line] of [
    [us, /region eu: .* down or cut off/],
    [eu, /unknown nodes keep connecting \(u1\)/],
  ] as const) {
    await untilDespiteErrors(async () => {
      const { stdout, stderr } = await runCommand(['status', '--config', region.local.configPath]);
      return line.test(stdout + stderr);
    });
  }
  assert.match(await addUs(), /follows eu/);
  await untilBothHave('backed up');
});

test('a home on empty disks that was written to is refused, and the advice fails over', async () => {
  await wipe(eu);
  await put(eu, 'new');
  const refusal = await addUs();
  assert.match(refusal, /^exit code 1: .*region failover.*\nTo keep the data of us/);
  await wipe(eu);
  assert.match(await followAdvice(refusal), /follows us/);
  await untilBothHave('backed up');
});

test('after all keys have moved, the new home is reported, and the lost follower can be added again', async () => {
  await untilDespiteErrors(
    async () => !(await runCli(us, 'settings', '--home', '=eu')).startsWith('exit code'),
  );
  await untilDespiteErrors(
    async () =>
      (await callRouteOrUndefined(eu.node('e1').address, 'GET /cluster'))?.homes[0]?.is_open === true,
  );
  await put(eu, 'moved');
  assert.match(await runCli(eu, 'regions'), /^eu +this region, accepts the writes$/m);
  await wipe(us);
  assert.match(await addUs(), /follows eu/);
  await untilBothHave('moved');
});

test('a smoke-tested region is added, unless one of its tombstones would delete a key', async () => {
  const smokeTest = async (key: string): Promise<void> => {
    await wipe(us);
    const { host, port } = us.node('u1').address;
    const redis = new Redis({ host, port });
    try {
      const keys = [key, 'other', '{group}member', Buffer.from([0x6b, 0xff])];
      await redis.multi(keys.map((name) => ['incr', name])).exec();
      assert.equal(await redis.del(keys), keys.length);
      const pagesOfKeys = Array.from(
        { length: 5 * regionLimits.deletedKeysPerScan },
        (_, index) => `load:${index}`,
      );
      await Promise.all(pagesOfKeys.map((name) => redis.set(name, 'value')));
      await redis.del(pagesOfKeys);
      await redis.set('{expired}member', 'value', 'PX', 100);
      await untilDespiteErrors(async () => (await redis.exists('{expired}member')) === 0);
    } finally {
      redis.disconnect();
    }
  };
  await smokeTest('balance');
  const refusal = await addUs();
  assert.match(refusal, /^exit code 1: .*tombstones.*\nTo keep the data of eu/);
  await smokeTest('hello');
  assert.match(await followAdvice(refusal), /follows eu/);
  await untilBothHave('moved');
});
