/**
 * Resolves reads that find a write intent (core/record/write-intent.ts).
 * The transaction record determines which image is returned (T6 in docs/internals/consensus.md). That
 * record is stored under an internal key called a ledger. A read never waits for the transaction.
 *
 * 1. If the transaction record says committed, return the after image.
 * 2. Otherwise read the key again. The transaction may have committed so long ago that its record was removed. A majority of replicas then
 *    hold a later version of the key. Read again even if the record says aborted, because a slow node may add an abort record after the
 *    commit record was removed.
 * 3. If the second read also finds an intent, return the before image of that intent. That image was the key's value at some time between
 *    the two reads.
 */

import type { StoredRecord } from '../../core/record/record.ts';
import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { keyBytes, type TokenKey } from '../../core/record/key-bytes.ts';
import { decodeIntent } from '../../core/record/write-intent.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import { decodeLedger, type LedgerEntry } from '../../core/transactions/ledger.ts';
import { yieldToEventLoop } from '../../ports/clock.ts';
import { majorityRead } from './quorum-sizes.ts';
import { ReadRepair } from './read-repair.ts';
import type { NodeContext } from './node-context.ts';
import { reconcileRead } from './reconcile-read.ts';
import { RequestRoutes } from './request-routes.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';

type SuccessfulRead = Extract<ReadOutcome, { readonly kind: 'found' | 'missing' }>;

/** Reads a key from a majority of its replicas, without counting hints. `deadlineMs` is in monotonic time. */
function readMajority(nodeContext: NodeContext, key: TokenKey, deadlineMs: number): Promise<ReadOutcome> {
  const { config, clock } = nodeContext;
  const routes = new RequestRoutes(nodeContext);
  routes.refresh();
  const route = routes.routeOf(key.token);
  return reconcileRead(nodeContext, new ReadRepair(nodeContext), {
    key,
    nodes: routes.nextOrder(route),
    replicaSet: route.replicaSet,
    r: majorityRead(config).replicaCount,
    strict: true,
    timeoutMs: Math.max(1, deadlineMs - clock.monotonicNow()),
    deadlineMs,
  });
}

/** Looks up a transaction record in its ledger. Undefined if the ledger can't be read. */
export async function readLedger(
  nodeContext: NodeContext,
  { ledger, dot }: { readonly ledger: Uint8Array; readonly dot: Dot },
  deadlineMs: number,
): Promise<{ readonly entry: LedgerEntry | undefined } | undefined> {
  const outcome = await readMajority(
    nodeContext,
    { ...keyBytes(ledger), token: nodeContext.partitioner.tokenOf(ledger) },
    deadlineMs,
  );
  if (outcome.kind === 'unavailable') return undefined;
  const entries = decodeLedger(outcome.kind === 'found' ? outcome.version.value : undefined);
  return { entry: entries.find((entry) => compareDots(entry.dot, dot) === 0) };
}

/** Each node's lookups that will start at the end of this event-loop tick. */
const queuedLookups = new WeakMap<NodeContext['rpc'], Map<string, ReturnType<typeof readLedger>>>();
/** Reads share a lookup only if their deadlines are this close. */
const deadlineStepMs = 50;

/**
 * Like `readLedger`, but the reads of one tick share a lookup, because a transaction record lists all keys of its transaction. A read never
 * joins a lookup that has started, which may have missed a commit that precedes the read.
 */
function readLedgerShared(
  ...[nodeContext, transaction, deadlineMs]: Parameters<typeof readLedger>
): ReturnType<typeof readLedger> {
  const lookups = queuedLookups.get(nodeContext.rpc) ?? new Map<string, ReturnType<typeof readLedger>>();
  const id = `${formatDot(transaction.dot)} ${Math.floor(deadlineMs / deadlineStepMs)}`;
  const lookup =
    lookups.get(id) ??
    yieldToEventLoop(nodeContext.clock).then(() => {
      lookups.delete(id);
      return readLedger(nodeContext, transaction, deadlineMs);
    });
  queuedLookups.set(nodeContext.rpc, lookups.set(id, lookup));
  return lookup;
}

/** Resolves a write intent that a read found, and returns the read's final outcome. */
export async function readIntent(
  nodeContext: NodeContext,
  { answered, required }: SuccessfulRead,
  intent: StoredRecord,
  deadlineMs: number,
): Promise<ReadOutcome> {
  const { clock, observer } = nodeContext;
  observer.count('steps.met');
  const toOutcome = (record: StoredRecord | undefined): ReadOutcome => {
    if (record === undefined || readsAsDeleted(record, clock.wallNow()))
      return { kind: 'missing', fingerprint: record?.version, record, answered, required };
    return { kind: 'found', version: record.version, record, answered, required };
  };
  const { ledger, after } = decodeIntent(intent);
  if (nodeContext.consensus.hasCommitted(intent.version.dot)) return toOutcome(after);
  const ledgerRead = await readLedgerShared(nodeContext, { ledger, dot: intent.version.dot }, deadlineMs);
  // The later reads have only the rest of the timeout, so their missing replies say nothing about the replicas.
  const toTimeout = (): ReadOutcome => {
    const message = `${answered} replicas answered the read, but it timed out checking whether a transaction on this key has committed. Try again later.`;
    return { kind: 'unavailable', code: 'QUORUM_NOT_MET', answered, required, message, isTimeout: true };
  };
  if (ledgerRead === undefined) {
    // A shared lookup may have a slightly earlier deadline.
    if (clock.monotonicNow() >= deadlineMs - deadlineStepMs) return toTimeout();
    const message =
      'could not reach a quorum to check whether a transaction on this key has committed. Try again when more nodes are up.';
    return { kind: 'unavailable', code: 'QUORUM_NOT_MET', answered, required, message };
  }
  if (ledgerRead.entry?.isCommitted === true) return toOutcome(after);
  const secondRead = await readMajority(nodeContext, intent, deadlineMs);
  if (secondRead.kind === 'unavailable' && secondRead.isTimeout === true) return toTimeout();
  if (secondRead.kind === 'unavailable' || secondRead.record?.isIntent !== true) return secondRead;
  return toOutcome(decodeIntent(secondRead.record).before);
}
