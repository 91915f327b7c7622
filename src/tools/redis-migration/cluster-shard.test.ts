import assert from 'node:assert/strict';
import { test } from 'node:test';

import * as fc from 'fast-check';

import { slotOf } from '../../core/ring/partitioner.ts';
import { formatAddress } from '../../program/address.ts';
import { parseOtherMasters, ShardSlots } from './cluster-shard.ts';
import { ServerBusyError, SlotMigrationError } from './redis-client.ts';

test('a master or a replica names exactly the other masters that serve slots', async () => {
  const master = fc.record({
    host: fc.oneof(fc.ipV4(), fc.ipV6()),
    port: fc.nat(65_535),
    suffix: fc.constantFrom('', '@16379', '@16379,old.example'),
    slots: fc.constantFrom('', ' 7', ' 0-5 9-12'),
  });
  const ownShard = fc.constantFrom(
    ['a :1@2 myself,master - 0 0 1 connected 20', 'b 10.0.0.2:1@2 slave a 0 0 1 connected'],
    ['a 10.0.0.1:1@2 master - 0 0 1 connected 20', 'b :1@2 myself,slave a 0 0 1 connected'],
  );
  await fc.assert(
    fc.property(fc.array(master), ownShard, fc.constantFrom('\n', '\r\n'), (masters, ownLines, lineEnd) => {
      const lines = masters.map(
        ({ host, port, suffix, slots }, id) =>
          `${id} ${host}:${port}${suffix} master - 0 0 1 connected${slots}`,
      );
      assert.deepEqual(
        parseOtherMasters([...lines, ...ownLines, ''].join(lineEnd)),
        masters
          .filter(({ slots }) => slots !== '')
          .map(formatAddress)
          .toSorted(),
      );
    }),
    { seed: 1 },
  );
});

test('a master and its replica have the keys of the same slots', async () => {
  const range = fc.tuple(fc.integer({ min: -2, max: 2 }), fc.nat(2));
  await fc.assert(
    fc.property(fc.uint8Array(), fc.array(range, { maxLength: 3 }), (key, ranges) => {
      const slot = slotOf(key);
      fc.pre(slot >= 2);
      const slots = ranges
        .map(([start, length]) =>
          length === 0 ? ` ${slot + start}` : ` ${slot + start}-${slot + start + length}`,
        )
        .join('');
      const parseAs = (role: string): ShardSlots =>
        ShardSlots.parse(
          `c :3@4 master - 0 0 1 connected 0-16383\nb :2@4 slave a 0 0 1 connected\na :1@4 master - 0 0 1 connected${slots}\n`.replace(
            role,
            role.replace(' ', ' myself,'),
          ),
        );
      const [master, replica] = [parseAs(':1@4 master'), parseAs(':2@4 slave')];
      const isServed = ranges.some(([start, length]) => start <= 0 && start + length >= 0);
      assert.deepEqual([master.has(key), replica.has(key), master.id], [isServed, isServed, replica.id]);
    }),
    { seed: 1 },
  );
});

test('the slots are unknown while one migrates, and while the master of a replica is no master', () => {
  for (const marker of ['[7->-b]', '[7-<-b]']) {
    const parse = (): unknown => ShardSlots.parse(`a :1@2 myself,master - 0 0 1 connected 0-5 ${marker}`);
    assert.throws(parse, SlotMigrationError);
    assert.throws(parse, /slot 7 is migrating/);
  }
  const nodes = 'a :1@2 myself,slave b 0 0 1 connected\nb :3@4 slave c 0 0 1 connected';
  assert.throws(() => ShardSlots.parse(nodes), ServerBusyError);
});
