import assert from 'node:assert/strict';
import { test } from 'node:test';

import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { featureLevels } from '../../core/cluster/cluster-level.ts';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { jointReplicaSet } from '../../core/ring/quorum.ts';
import type { Request } from '../../protocol/messages.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { chooseKeeper, KeyLeases } from './key-leases.ts';
import { toNamedKey } from './pending-update.ts';
import { LeaseKeeper } from '../replica/lease-keeper.ts';

function keeperWith(suspects: readonly string[], down: readonly string[] = []): string | undefined {
  const clock = new ManualClock();
  const context = {
    clock,
    leases: new LeaseKeeper(clock, defaultTiming),
    isUp: (id: NodeId) => !down.includes(id),
    suspicion: { isSuspect: (id: NodeId) => suspects.includes(id) },
  };
  return chooseKeeper(context, ['n1', 'n2', 'n3'] as NodeId[]);
}

test('the keeper is the first live replica that is not suspect', () => {
  assert.deepEqual(
    [keeperWith([]), keeperWith(['n2']), keeperWith(['n1']), keeperWith([], ['n1'])],
    ['n1', 'n1', 'n2', 'n2'],
  );
});

test('a node without a responsive majority keeps to the first live replica, as the other nodes do', () => {
  assert.deepEqual([keeperWith(['n1', 'n2']), keeperWith(['n2'], ['n1'])], ['n1', 'n2']);
});

/** Acquires leases on three keys, whose keepers are n4, n3 and n2. The lease at n3 is taken at first. Resolves to the messages. */
async function traceRequests(level: number): Promise<readonly string[]> {
  const [clock, messages] = [new ManualClock(), new Array<string>()];
  const keys = ['a', 'b', 'c'].map((name) => toNamedKey(new TextEncoder().encode(name), murmur3));
  const send = (to: NodeId, request: Request): Promise<unknown> => {
    const isTry = request.kind === 'take-lease' && !request.mayWait;
    messages.push(`${isTry ? 'try' : request.kind} ${to}`);
    return Promise.resolve({ kind: 'lease', result: isTry && to === 'n3' ? 'taken' : 'granted' });
  };
  const nodeContext = {
    clock,
    config: { id: 'n1', timing: defaultTiming },
    placement: { level },
    leases: new LeaseKeeper(clock, defaultTiming),
    isUp: () => true,
    silentMs: () => 0,
    suspicion: { isSuspect: () => false, latencyMs: () => 1 },
    rpc: { callOne: send, call: ([to]: [NodeId], request: Request) => send(to, request) },
  } as unknown as NodeContext;
  const leases = new KeyLeases(
    () => nodeContext,
    (token) => jointReplicaSet([`n${4 - keys.findIndex((key) => key.token === token)}` as NodeId]),
  );
  for (const key of keys) leases.markContended(key);
  await leases.acquire(keys, () => undefined);
  return messages;
}

test('a batch asks all keepers at once, and holds no lease of a later keeper while it waits for one', async () => {
  assert.deepEqual(await traceRequests(featureLevels.jointLeases), [
    ...['try n2', 'try n3', 'try n4'],
    ...['end-lease n4', 'take-lease n3', 'take-lease n4'],
  ]);
});

test('below the level of joint leases, no node gets a request for one', async () => {
  assert.deepEqual(await traceRequests(featureLevels.jointLeases - 1), [
    'take-turn n4',
    'take-turn n3',
    'take-turn n2',
  ]);
});
