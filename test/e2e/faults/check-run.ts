/**
 * Checks a run on real nodes with the simulator's checkers. Once all faults are cleared, it reads every key and verifies the whole history.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import * as z from 'zod';

import type { ReadOperation } from '../../../src/sim/clients/history.ts';
import { crc32 } from '../../../src/core/bytes/crc32.ts';
import { encodeRecord, type StoredRecord } from '../../../src/core/record/record.ts';
import { murmur3 } from '../../../src/core/ring/partitioner.ts';
import { callRouteOrUndefined } from '../../../src/program/api-client/typed-request.ts';
import { hasStatus, formatStatus } from '../../../src/program/api-client/key-client.ts';
import { requestNode } from '../../../src/program/api-client/node-client.ts';
import { waitUntil } from '../../../src/program/wait-until.ts';
import { checkAcknowledgedWritesSurvive } from '../../../src/sim/checkers/acknowledged-writes-survive.ts';
import type { Violation } from '../../../src/sim/checkers/violation.ts';
import { checkCausalOrder } from '../../../src/sim/checkers/causal-order.ts';
import { checkClocksMonotonic } from '../../../src/sim/checkers/monotonic-clocks.ts';
import { checkLiveness } from '../../../src/sim/checkers/liveness.ts';
import { checkHintsDrained, type NodeHints } from '../../../src/sim/checkers/hints-drain.ts';
import { checkKeysAreRegisters } from '../../../src/sim/checkers/keys-are-registers.ts';
import { checkNoInventedValues } from '../../../src/sim/checkers/no-invented-values.ts';
import { checkMonotonicReads } from '../../../src/sim/checkers/monotonic-reads.ts';
import { checkReplicasConverge, type KeyCopies } from '../../../src/sim/checkers/replicas-converge.ts';
import { toViolations } from '../../../src/sim/scenarios/fault-phase.ts';
import { fetchOwners } from '../placement-check.ts';
import { waitTimeoutMs } from '../wait-timeout.ts';
import { timing, type FaultCluster } from './fault-cluster.ts';
import type { RecordedNode } from './recorded-client.ts';
import type { RecordedLoad } from './recorded-load.ts';

const hintsSchema = z.object({ targets: z.record(z.string(), z.int()) });
const localSchema = z.discriminatedUnion('found', [
  z.object({ found: z.literal(false) }),
  z.object({
    found: z.literal(true),
    record: z.object({
      value: z.string(),
      ts: z.int(),
      counter: z.int(),
      actor: z.string(),
      deleted: z.boolean(),
      content_type: z.string().optional(),
    }),
  }),
]);

/** Clears all faults, reads all keys, and returns every violated guarantee. The load must have stopped. */
export async function checkRun(cluster: FaultCluster, load: RecordedLoad): Promise<readonly Violation[]> {
  const { history } = load;
  await cluster.clearFaults();
  // Wait one request timeout, so that every write to an unresponsive replica has stored its hint.
  await sleep(timing.requestTimeoutMs);
  const isDrained = async (): Promise<boolean> => (await hintsOf(cluster)).length === 0;
  await waitUntil(isDrained, { timeoutMs: waitTimeoutMs });
  const hints = await hintsOf(cluster);
  const faulty = [...history.operations];
  const finalReads = await Promise.all(
    load.keys.flatMap((key) => cluster.ids.map((id) => servedRead(load, cluster.node(id), key))),
  );
  const copies = await convergedCopies(cluster, load);
  return [
    ...checkAcknowledgedWritesSurvive({ history: faulty, finalReads }),
    ...checkNoInventedValues({ history: history.operations }),
    // Under a sloppy quorum a read may miss a write whose hints are in flight.
    ...(cluster.isSloppy
      ? []
      : checkMonotonicReads({ history: history.operations, readQuorumsIntersect: true })),
    ...(cluster.hasLinearizableKeys ? checkKeysAreRegisters({ history: history.operations }) : []),
    ...checkCausalOrder({ history: history.operations }),
    ...checkClocksMonotonic({ history: history.operations }),
    ...checkHintsDrained({ hints }),
    ...checkReplicasConverge({ copies }),
    ...checkLiveness({ startErrors: [], finalOperations: finalReads }),
  ];
}

/** Waits until anti-entropy reports all replicas in sync. Returns a violation for each node that is still out of sync at the timeout. */
export async function awaitEqualReplicas(cluster: FaultCluster): Promise<readonly Violation[]> {
  let differing: readonly string[] = [];
  const areEqual = async (): Promise<boolean> => {
    const pages = await Promise.all(
      cluster.nodes.map(({ address }) => callRouteOrUndefined(address, 'GET /debug/ae')),
    );
    differing = cluster.ids.filter((_, index) => pages[index]?.owners.every(({ level }) => level) !== true);
    return differing.length === 0;
  };
  await waitUntil(areEqual, { timeoutMs: waitTimeoutMs });
  return toViolations(
    'replicas-converge',
    differing.map((id) => `${id} still differs from other replicas`),
  );
}

/** Retries a read until the node serves it. On a busy machine, the first attempts may fail. */
async function servedRead(load: RecordedLoad, node: RecordedNode, key: string): Promise<ReadOperation> {
  let read = await load.client.get(node, key);
  const isServed = async (): Promise<boolean> => {
    if (['found', 'missing'].includes(read.end?.outcome.kind ?? '')) return true;
    read = await load.client.get(node, key);
    return false;
  };
  await waitUntil(isServed, { timeoutMs: waitTimeoutMs });
  return read;
}

/** The nodes that still have undelivered hints. */
async function hintsOf(cluster: FaultCluster): Promise<readonly NodeHints[]> {
  const nodes = await Promise.all(
    cluster.ids.map(async (id) => {
      const { targets } = hintsSchema.parse(await askJson(cluster, id, 'GET', '/debug/hints'));
      const hints = Object.entries(targets).map(([target, count]) => ({
        target: cluster.node(target).id,
        count,
        bytes: 0,
      }));
      return { node: id, hints };
    }),
  );
  return nodes.filter(({ hints }) => hints.some(({ count }) => count > 0));
}

/** Reads every key from all its replicas, to trigger read repair. Returns each replica's record once they agree, or at the timeout. */
async function convergedCopies(cluster: FaultCluster, load: RecordedLoad): Promise<readonly KeyCopies[]> {
  const { n } = cluster.local.settings.config.quorum;
  await Promise.all(load.keys.map((key) => load.client.get(cluster.node('n1'), key, n)));
  let copies: readonly KeyCopies[] = [];
  await waitUntil(
    async () => {
      copies = await Promise.all(load.keys.map((key) => copiesOf(cluster, key)));
      return checkReplicasConverge({ copies }).length === 0;
    },
    { timeoutMs: waitTimeoutMs },
  );
  return copies;
}

async function copiesOf(cluster: FaultCluster, key: string): Promise<KeyCopies> {
  const owners = await fetchOwners(cluster.node('n1').address, key);
  const copies = owners.map(async (node) => ({ node, record: await localRecord(cluster, node, key) }));
  return { key, copies: await Promise.all(copies) };
}

/** A node's local record of a key, re-encoded from its reply. Replicas that are in sync give equal bytes. */
async function localRecord(
  cluster: FaultCluster,
  id: string,
  key: string,
): Promise<StoredRecord | undefined> {
  const local = localSchema.parse(await askJson(cluster, id, 'POST', '/internal/get', { key }));
  if (!local.found) return undefined;
  const { value, ts, counter, actor, deleted, content_type: contentType = '' } = local.record;
  return encodeRecord(
    {
      key: Buffer.from(key),
      dot: { wallMs: ts, counter, actor },
      value: Buffer.from(value, 'base64'),
      contentType,
      tombstone: deleted,
    },
    crc32,
    murmur3,
  );
}

async function askJson(
  cluster: FaultCluster,
  id: string,
  method: string,
  path: string,
  body?: unknown,
): Promise<unknown> {
  const reply = await requestNode(cluster.node(id).address, {
    method,
    path,
    headers: { accept: 'application/json', 'content-type': 'application/json' },
    ...(body === undefined ? {} : { body: Buffer.from(JSON.stringify(body)) }),
    timeoutMs: waitTimeoutMs,
  });
  if (!hasStatus(reply, 200)) throw new Error(`${method} ${path} at ${id}: ${formatStatus(reply)}`);
  return JSON.parse(reply.body.toString());
}
