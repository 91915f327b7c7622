import assert from 'node:assert/strict';
import { test } from 'node:test';

import { defaultTiming, type NodeConfig, type NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { silentObserver } from '../../ports/observer.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { jointReplicaSet } from '../../core/ring/quorum.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { CallResult } from '../peers/rpc/remote-calls.ts';
import { regionLimits } from '../base/region-limits.ts';
import type { ActiveRegion } from '../peers/remote-regions.ts';
import { RegionSender } from './region-sender.ts';

const u1 = 'u1' as NodeId;

interface Asked {
  readonly records: number;
  readonly end: (result: CallResult) => void;
}

/** Sends to a region of one node, which answers when the test says so. */
function sendingToOne(): {
  readonly clock: ManualClock;
  readonly asked: Asked[];
  readonly sending: RegionSender;
} {
  const clock = new ManualClock(0);
  const asked: Asked[] = [];
  const rpc = {
    call: ([peer = u1], request, _timeoutMs, onResult) => {
      assert.ok(request.kind === 'put');
      asked.push({ records: request.run.records.length, end: (result) => onResult(peer, result) });
    },
  } as Pick<ActiveRegion['rpc'], 'call'> as ActiveRegion['rpc'];
  const region = {
    name: 'us',
    nodes: [u1],
    replicasOf: () => [u1],
    replicaSetOf: () => jointReplicaSet([u1]),
    rpc,
  };
  const config = { timing: defaultTiming, valueBytesMax: 200_000 } as NodeConfig;
  const placement = { partitions: 1 } as NodeContext['placement'];
  const sending = new RegionSender({
    nodeContext: {
      config,
      placement,
      clock,
      checksum: crc32,
      partitioner: murmur3,
      observer: silentObserver,
    },
    regions: { activeRegions: [region], isUp: () => true },
  });
  return { clock, asked, sending };
}

test('a silent region delays no write, and its queue is bounded', () => {
  const { clock, asked, sending } = sendingToOne();
  const record = createRecord({ key: 'a', wallMs: 5, value: new Uint8Array(100_000) });
  for (let sent = 0; sent < 1_000; sent++) {
    sending.send(record);
    clock.advance(1);
  }
  const before = asked.length;
  assert.equal(before, regionLimits.inFlightMessagesMax);
  for (const { end } of asked.slice()) end({ kind: 'timeout' });
  const sent = asked.reduce((sum, { records }) => sum + records, 0);
  assert.ok(sent * record.length <= regionLimits.inFlightBytesMax, `${sent} records`);
  assert.ok(asked.length > before, 'what has waited goes together');
  for (const { end } of asked.slice(before)) end({ kind: 'timeout' });
  sending.send(record);
  clock.advance(1);
  assert.equal(asked.at(-1)?.records, 1, 'there is room again');
});

test('even the largest value is sent immediately if nothing else is in flight', () => {
  const { clock, asked, sending } = sendingToOne();
  const value = new Uint8Array(regionLimits.inFlightBytesMax);
  for (const key of ['a', 'b']) sending.send(createRecord({ key, wallMs: 5, value }));
  clock.advance(1);
  assert.deepEqual(
    asked.map(({ records }) => records),
    [1],
  );
});
