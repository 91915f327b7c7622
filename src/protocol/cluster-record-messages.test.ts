import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../core/config.ts';
import { createInitialRecord } from '../core/ring/cluster-record.ts';
import { murmur3 } from '../core/ring/partitioner.ts';
import { decodeMessage, encodeRequest } from './message-codec.ts';

const founder = { id: 'n1' as NodeId, weight: 1, zone: '', address: 'n1:1', clients: 'n1:2' };
const header = { epoch: 1, incarnation: 1, sequence: 1, sentTick: 0, clock: { wallMs: 1, counter: 0 } };

test('a record of a later compatibility level arrives whole, and level 1 releases refuse its message', () => {
  const first = createInitialRecord([founder], { partitions: 1, replicas: 1 });
  for (const record of [first, { ...first, version: 2, level: 2 }]) {
    const request = { kind: 'record', timeoutMs: 9, step: 'tell', record } as const;
    const frame = encodeRequest(header, request);
    const message = decodeMessage(frame, murmur3);
    assert.deepEqual(message.type === 'request' && message.request, request);
    const [text = ''] = /\{"step".*/.exec(new TextDecoder().decode(frame)) ?? [];
    const told = JSON.parse(text) as { readonly record: { readonly members?: unknown } };
    // compat(0.1.0): that release refuses a record without a list of members.
    assert.equal(Array.isArray(told.record.members), record.level === 1);
  }
});
