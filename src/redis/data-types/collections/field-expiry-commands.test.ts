import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { runUnsliced } from '../../../core/async/time-slicing.ts';
import { CommandKeys, parseReply, splitArgs } from '../../../../test/support/redis/command-keys.ts';
import { startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { decodeCollection } from '../../../values/collection-codec.ts';
import { commands } from '../../server/table/command-table.ts';
import { encodeDump, decodeDump } from '../dump/dump-codec.ts';

const names = Array.from({ length: 60 }, (_, number) => `f${number}`);
const action = fc.record({
  kind: fc.constantFrom(
    'hset',
    'hsetex',
    'hsetex',
    'hpexpire',
    'hpersist',
    'hincrby',
    'hdel',
    'pexpire',
    'persist',
    'wait',
  ),
  fields: fc.oneof(fc.subarray(names, { minLength: 1 }), fc.constant(names)),
  ms: fc.integer({ min: 1, max: 40 }),
});

/** A model of a hash: a map that removes expired fields at once. */
class Model {
  fields = new Map<string, { readonly value: number; readonly atMs: number }>();
  keyAtMs = 0;

  /** Returns the request for an action. */
  act({ kind, fields, ms }: { kind: string; fields: readonly string[]; ms: number }, nowMs: number): string {
    const [first = ''] = fields;
    const listed = `FIELDS ${fields.length} ${fields.join(' ')}`;
    const pairs = fields.map((name) => `${name} ${ms}`).join(' ');
    for (const name of kind === 'hincrby' ? [first] : fields) {
      const held = this.fields.get(name);
      if (kind === 'hset' || kind === 'hsetex')
        this.fields.set(name, { value: ms, atMs: kind === 'hset' ? 0 : nowMs + ms });
      if (kind === 'hincrby') this.fields.set(name, { value: (held?.value ?? 0) + 1, atMs: held?.atMs ?? 0 });
      if (kind === 'hdel') this.fields.delete(name);
      if (held !== undefined && kind.startsWith('hp'))
        this.fields.set(name, { ...held, atMs: kind === 'hpersist' ? 0 : nowMs + ms });
    }
    if (kind === 'pexpire' || kind === 'persist') this.keyAtMs = kind === 'persist' ? 0 : nowMs + 2 * ms;
    const rest = {
      hset: pairs,
      hsetex: `PX ${ms} FIELDS ${fields.length} ${pairs}`,
      hpexpire: `${ms} ${listed}`,
      hpersist: listed,
      hincrby: `${first} 1`,
      hdel: fields.join(' '),
      pexpire: `${2 * ms}`,
    }[kind];
    return `${kind === 'wait' ? 'hlen' : kind} k ${rest ?? ''}`;
  }

  clean(nowMs: number): void {
    const isOver = (atMs: number): boolean => atMs !== 0 && atMs <= nowMs;
    this.fields = new Map(
      isOver(this.keyAtMs) ? [] : [...this.fields].filter(([, { atMs }]) => !isOver(atMs)),
    );
    if (this.fields.size === 0) this.keyAtMs = 0;
  }

  /** When the key expires. */
  get endMs(): number {
    const last = Math.max(...Array.from(this.fields.values(), ({ atMs }) => atMs || Infinity));
    return Math.min(last, this.keyAtMs || Infinity);
  }
}

for (const [form, treeThresholdBytes] of [
  ['short', Infinity],
  ['long', 100],
] as const) {
  test(`every command sees a ${form} hash as if its expired fields were deleted [slow]`, async () => {
    const property = fc.property(fc.array(action, { minLength: 8, maxLength: 16 }), (actions) => {
      const [keys, model] = [new CommandKeys(commands, treeThresholdBytes), new Model()];
      const run = (request: string): unknown => parseReply(keys.run(splitArgs(request)));
      const sorted = (request: string): readonly string[] => (run(request) as string[]).toSorted();
      for (const next of actions) {
        assert.doesNotMatch(String(run(model.act(next, keys.nowMs))), /^-[A-Z]/);
        keys.nowMs += next.kind === 'wait' ? next.ms : 3;
        model.clean(keys.nowMs);
        const live = [...model.fields.keys()].toSorted();
        assert.equal(run('hlen k'), live.length);
        assert.deepEqual(sorted('hkeys k'), live);
        assert.deepEqual(sorted('hrandfield k 99'), live);
        assert.deepEqual((run('hscan k 0 count 99 novalues') as [string, string[]])[1].toSorted(), live);
        const held = names.map((name) => model.fields.get(name));
        assert.deepEqual(
          run(`hmget k ${names.join(' ')}`),
          held.map((field) => (field === undefined ? null : String(field.value))),
        );
        assert.deepEqual(
          run(`hpexpiretime k FIELDS 60 ${names.join(' ')}`),
          held.map((field) => (field === undefined ? -2 : field.atMs || -1)),
        );
        assert.equal(run('pexpiretime k'), live.length === 0 ? -2 : model.keyAtMs || -1);
        if (live.length > 0) assert.equal(keys.get('k')?.expiresAtMs || Infinity, model.endMs);
        else assert.equal(keys.get('k'), undefined);
      }
    });
    await fc.assert(property, { seed: 1, numRuns: 30 });
  });
}

test('each write to a large hash removes a bounded number of expired fields, until none is left', () => {
  const keys = new CommandKeys(commands, 100);
  keys.assertReplies([
    [`hsetex k PX 10 FIELDS 60 ${names.map((name) => `${name} x`).join(' ')}`, 1],
    ['hset k stays 0', 1],
  ]);
  keys.nowMs += 10;
  const stored = [1, 2, 3, 4].map((count) => {
    keys.assertReplies([['hincrby k stays 1', count]]);
    return keys.get('k')?.trees?.map(({ length }) => length);
  });
  assert.deepEqual(stored, [[45, 44, 44], [29, 28, 28], [13, 12, 12], [1]]);
});

test('a hash without field expiries returns to the format of earlier releases', () => {
  const keys = new CommandKeys(commands);
  keys.assertReplies([['hset k a 1', 1]]);
  const before = keys.get('k');
  keys.assertReplies([['hexpire k 10 FIELDS 1 a', [1]]]);
  assert.equal(keys.get('k')?.value[0], 2);
  keys.assertReplies([['hpersist k FIELDS 1 a', [1]]]);
  assert.deepEqual(keys.get('k'), before);
});

test('decoding arbitrary bytes in the format with expiries gives a hash or undefined, and never throws', async () => {
  const contentType = 'application/vnd.mini-dynamo.hash';
  const property = fc.property(
    fc.array(fc.constantFrom(0, 1, 1, 2, 0x61, 0x80, 0xff), { maxLength: 14 }),
    (bytes) => {
      const hash = decodeCollection({ value: Uint8Array.of(2, 1, ...bytes), contentType });
      assert.ok(hash === undefined || hash.size === 1);
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 3_000 });
});

/** Dumps of a hash in which `a` and `b` have an expiry, and `c` has none. */
const dumps = {
  'Redis 8.8': '1801d8c32cbb03000003010161c001000163c00380000186a10162c0020e004180fed6ad3a13a5',
  'Valkey 9.1':
    '16030161c00101d8c32cbb0300000162c002a15ec52cbb0300000163c003ffffffffffffffff500089a4c5316c0f2b0b',
};

test('dumps of Redis and Valkey keep the expiries of their fields, and so does a dump of this store', () => {
  for (const [server, hex] of Object.entries(dumps)) {
    const restored = runUnsliced(decodeDump(Buffer.from(hex, 'hex'), Infinity));
    for (const hash of [restored, runUnsliced(decodeDump(runUnsliced(encodeDump(restored)), Infinity))]) {
      assert.ok(hash.kind === 'hash');
      assert.deepEqual(
        hash.elementsWithExpiry(0, 9).toSorted(([one], [other]) => one.localeCompare(other)),
        [
          ['a', '1', 4102444800001],
          ['b', '2', 4102444900001],
          ['c', '3', 0],
        ],
        server,
      );
    }
  }
});

test('WAITAOF is refused where writes are acknowledged before their fsync', async (context) => {
  const harness = await startRedisHarness(context);
  Object.defineProperty(harness.node, 'syncsBeforeAck', { value: false });
  assert.match(
    await harness.call('WAITAOF', '1', '0', '0'),
    /^-ERR WAITAOF cannot be used unless "durability"/,
  );
});
