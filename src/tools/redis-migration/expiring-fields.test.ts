/** Hashes whose fields expire, over HTTP and on their way through snapshots and exports. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { runUnsliced } from '../../core/async/time-slicing.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { parseReply } from '../../../test/support/redis/command-keys.ts';
import { startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { encodeDump } from '../../redis/data-types/dump/dump-codec.ts';
import { Hash } from '../../values/collections/hash.ts';
import { exportKeys } from '../export-keys.ts';
import type { ExportedPart } from '../expired-field-filter.ts';
import { toImportEntries, importKeys } from '../import-keys.ts';
import { formatLine } from '../json-line.ts';
import { LongTask } from '../long-task.ts';
import { RetryingClient } from '../retrying-client.ts';
import { readLines } from '../line-reader.ts';
import { CommandWriter } from './command-writer.ts';
import { DeferredExpiries } from './deferred-expiries.ts';
import { readRedisFile, isRedisFile } from './redis-file.ts';
import { CommandSender } from './command-sender.ts';
import type { TestNode } from '../../../test/support/node/test-node.ts';

interface Store {
  readonly node: TestNode;
  readonly ask: (request: string) => Promise<unknown>;
  readonly json: (key: string) => Promise<unknown>;
  /** Returns the faults. */
  readonly load: (file: Buffer) => Promise<readonly string[]>;
  readonly save: (format: (part: ExportedPart) => string | Buffer) => Promise<Buffer>;
}

async function start(t: TestContext): Promise<Store> {
  const redis = await startRedisHarness(t);
  const { node } = redis;
  const { port } = await startHarness(t, { node });
  const address = { host: '127.0.0.1', port };
  const task = new LongTask();
  const load: Store['load'] = async (file) => {
    using client = new RetryingClient(address);
    using sender = new CommandSender({ address: { ...address, port: redis.port } });
    const chunks = (async function* (): AsyncGenerator<Buffer> {
      yield await Promise.resolve(file);
    })();
    const entries = isRedisFile(file.subarray(0, 9))
      ? readRedisFile(chunks, { sender, expiries: new DeferredExpiries() })
      : toImportEntries(readLines(chunks, Infinity));
    const faults: string[] = [];
    const onError = (_: string, reason: string): void => void faults.push(reason);
    await importKeys({ client, task, from: 1, overwrite: true, entries, progress: () => 0, onError });
    return faults;
  };
  const save: Store['save'] = async (format) => {
    using client = new RetryingClient(address);
    const parts: Buffer[] = [];
    const write = (part: ExportedPart): Promise<void> =>
      Promise.resolve(void parts.push(Buffer.from(format(part))));
    await exportKeys({
      client,
      task,
      prefix: '',
      from: undefined,
      onRefused: (_, reason) => assert.fail(reason),
      write,
    });
    return Buffer.concat(parts);
  };
  return {
    node,
    ask: async (request) => parseReply(await redis.call(...request.split(' '))),
    json: async (key) => await (await fetch(`http://127.0.0.1:${port}/kv/${key}`)).json(),
    load,
    save,
  };
}

const [early, late, keyMs] = [4_102_444_800_000, 4_102_444_801_000, 4_102_444_802_000];

/** A snapshot with the hash `k`, which has a TTL. Its field `f1` expires late, and all others early. */
function snapshotWith(size: number): Buffer {
  const hash = new Hash().append(
    Array.from({ length: size }, (_, at) => [`f${at}`, 'v', at === 1 ? late : early]),
  );
  const dump = runUnsliced(encodeDump(hash));
  const expiry = Buffer.alloc(9, 0xfc);
  expiry.writeBigUInt64LE(BigInt(keyMs), 1);
  const entry = [expiry, dump.subarray(0, 1), Buffer.from('\x01k'), dump.subarray(1, -10)];
  return Buffer.concat([Buffer.from('REDIS0012'), ...entry, Buffer.of(0xff), Buffer.alloc(8)]);
}

for (const size of [3, 5_100]) {
  test(`a hash of ${size} fields keeps all expiries through a snapshot and both kinds of export [slow]`, async (t) => {
    const [first, byLines, byCommands] = [await start(t), await start(t), await start(t)];
    assert.deepEqual(await first.load(snapshotWith(size)), []);
    assert.deepEqual(await byLines.load(await first.save(formatLine)), []);
    const writer = new CommandWriter();
    assert.deepEqual(await byCommands.load(await first.save((part) => writer.encode(part))), []);
    for (const { node, ask, json } of [first, byLines, byCommands]) {
      assert.equal(await ask('HLEN k'), size);
      assert.deepEqual(await ask('HPEXPIRETIME k FIELDS 2 f0 f1'), [early, late]);
      assert.equal(await ask('PEXPIRETIME k'), keyMs);
      node.wallMs = early;
      assert.deepEqual(await json('k'), { f1: 'v' });
      node.wallMs = late;
      assert.deepEqual(await ask('KEYS *'), []);
    }
  });
}

for (const [size, kept] of [
  [3, 1],
  [900, 1],
  [900, 500],
] as const) {
  test(`an export of a hash of ${size} fields has only the ${kept} that have not expired, and can be imported [slow]`, async (t) => {
    const [first, byLines, byCommands] = [await start(t), await start(t), await start(t)];
    const fields = (name: string, count: number): string =>
      `FIELDS ${count} ${Array.from({ length: count }, (_, at) => `${name}${at} ${name.repeat(200)}`).join(' ')}`;
    // The fields expire by the real clock, which the exporter reads.
    first.node.wallMs = 1_000_000;
    assert.equal(await first.ask(`HSETEX k PXAT ${late} ${fields('kept', kept)}`), 1);
    assert.equal(await first.ask(`HSETEX k PXAT 2000000 ${fields('secret', size - kept)}`), 1);
    assert.equal(await first.ask(`HSETEX gone PXAT 2000000 ${fields('secret', size)}`), 1);
    assert.equal(await first.ask(`PEXPIREAT k ${keyMs}`), 1);
    const writer = new CommandWriter();
    const [lines, commands] = [await first.save(formatLine), await first.save((part) => writer.encode(part))];
    for (const [store, file] of [
      [byLines, lines],
      [byCommands, commands],
    ] as const) {
      assert.ok(!file.includes('secret') && !file.includes('gone'));
      assert.deepEqual(await store.load(file), []);
      assert.deepEqual([await store.ask('HLEN k'), await store.ask('PEXPIRETIME k')], [kept, keyMs]);
    }
  });
}
