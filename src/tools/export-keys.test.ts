import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { test } from 'node:test';

import { startHarness } from '../../test/support/frontends/test-harness.ts';
import { crc32 } from '../core/bytes/crc32.ts';
import { nextHistory } from '../core/record/history.ts';
import { encodeRecord } from '../core/record/record.ts';
import { murmur3 } from '../core/ring/partitioner.ts';
import { compareTokens } from '../core/ring/token.ts';
import { CommandFailure } from '../program/command-failure.ts';
import { exportKeys, type ExportOptions } from './export-keys.ts';
import { formatLine } from './json-line.ts';
import { LongTask } from './long-task.ts';
import { budgetBytes } from './reply-budget.ts';
import { RetryingClient } from './retrying-client.ts';

test('an unreadable key is reported and the export continues, but a node that is not ready aborts it', async (t) => {
  const { port, node, request } = await startHarness(t);
  for (const key of ['a', 'rotten', 'z']) await request('PUT', `/kv/${key}`, { body: 'x' });
  node.read = async ({ key }) => {
    const replicas = { answered: 1, required: 2 };
    const record = node.records.get(Buffer.from(key).toString());
    if (Buffer.from(key).toString() === 'rotten' || record === undefined) {
      return { kind: 'unavailable', code: 'RECORD_CORRUPT', message: 'damaged', ...replicas };
    }
    return await Promise.resolve({ kind: 'found', version: record.version, record, ...replicas });
  };
  using client = new RetryingClient({ host: '127.0.0.1', port }, 10);
  const lines: string[] = [];
  const refused: string[] = [];
  const exportAll = (): ReturnType<typeof exportKeys> =>
    exportKeys({
      client,
      task: new LongTask(),
      prefix: '',
      from: undefined,
      onRefused: (key, reason) => void refused.push(`${Buffer.from(key).toString()}: ${reason}`),
      write: async (part) => void lines.push(await Promise.resolve(formatLine(part))),
    });
  const { keyCount, next, wasMigrating } = await exportAll();
  assert.deepEqual([keyCount, next, lines.length, wasMigrating], [2, undefined, 2, false]);
  assert.match(refused.join(), /^rotten: .*damaged/);

  node.readiness = () => ({ ready: false, read: false, write: false, message: 'no peers' });
  assert.match((await exportAll()).failure?.message ?? '', /damaged/);
});

test('an export during a migration into key groups warns that keys may be missing', async (t) => {
  const { port, node, request } = await startHarness(t);
  await request('PUT', '/kv/a', { body: 'x' });
  const settings = { siblings: [], groups: ['{}'], wholeGroups: [] };
  Object.defineProperty(node.members, 'settings', { get: () => settings });
  using client = new RetryingClient({ host: '127.0.0.1', port }, 10);
  const write = (): Promise<void> => Promise.resolve();
  const onRefused = (): void => undefined;
  const { keyCount, wasMigrating } = await exportKeys({
    client,
    task: new LongTask(),
    prefix: '',
    from: undefined,
    onRefused,
    write,
  });
  assert.deepEqual([keyCount, wasMigrating], [1, true]);
});

test('a value that a round rewrote unchanged is exported with its write time, not with its ballot', async (t) => {
  const { port, node } = await startHarness(t);
  const dot = { wallMs: 3_000, counter: 0, actor: 'n1.test' };
  const history = { ...nextHistory(undefined), written: { wallMs: 1_000, counter: 2 } };
  const fields = { key: Buffer.from('a'), dot, value: Buffer.from('x'), history };
  await node.records.set(encodeRecord(fields, crc32, murmur3));
  using client = new RetryingClient({ host: '127.0.0.1', port }, 10);
  const versions: (string | undefined)[] = [];
  await exportKeys({
    client,
    task: new LongTask(),
    prefix: '',
    from: undefined,
    onRefused: () => undefined,
    write: ({ version }) => Promise.resolve(void versions.push(version)),
  });
  assert.deepEqual(versions, ['1000-2-n1.test']);
});

/** With small values first, the reads of the large ones are sent with estimates that are far too low. */
for (const [smallCount, ending] of [
  [0, 'fails'],
  [200, 'drains'],
] as const) {
  test(`after ${smallCount} small values, an export holds at most twice its budget for a stalled output, and ends once that ${ending}${smallCount > 0 ? ' [slow]' : ''}`, async (t) => {
    const largeValue = Buffer.alloc(4 * 1024 * 1024);
    const { port, node } = await startHarness(t, { valueBytesMax: largeValue.length });
    const keys = Array.from({ length: smallCount + 16 }, (_, index) => Buffer.from(`k${index}`));
    // Too large for a batch, so that the estimate follows them.
    const smallValue = Buffer.alloc(17 * 1024);
    const inListedOrder = keys.toSorted((left, right) =>
      compareTokens(murmur3.tokenOf(left), murmur3.tokenOf(right)),
    );
    for (const [index, key] of inListedOrder.entries())
      await node.put({ key, value: index < smallCount ? smallValue : largeValue });
    const exportTo = async (write: ExportOptions['write']): ReturnType<typeof exportKeys> => {
      using client = new RetryingClient({ host: '127.0.0.1', port });
      const onRefused = (): void => undefined;
      return await exportKeys({
        client,
        task: new LongTask(),
        prefix: '',
        from: undefined,
        onRefused,
        write,
      });
    };
    const output = new EventEmitter();
    const drained = once(output, 'drain').then(() => undefined);
    let heldBytes = 0;
    const stalled = exportTo(async ({ value }) => {
      if (value.length < largeValue.length) return;
      heldBytes += value.length;
      await drained;
    });
    // These exports take long enough for the stalled one to read all that it will.
    for (let round = 0; round < 2; round++) await exportTo(() => Promise.resolve());
    const heldBytesMax = heldBytes;
    if (ending === 'drains') output.emit('drain');
    else output.emit('error', new CommandFailure('the disk is full'));
    const { keyCount, failure } = await stalled;
    assert.deepEqual(
      [keyCount, failure?.message],
      ending === 'drains' ? [keys.length, undefined] : [0, 'the disk is full'],
    );
    assert.ok(heldBytesMax <= 2 * budgetBytes, `${heldBytesMax} bytes were held`);
  });
}
