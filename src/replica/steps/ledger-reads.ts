/**
 * Reads that meet an open version (core/record/open-version.ts): the ledger of its step tells which record counts. They
 * never wait for the step.
 *
 * 1. If the ledger says that the step has committed, the record behind it counts.
 * 2. Otherwise the step has not taken effect, or did so long ago that it has left the ledger. Then most owners have
 *    later versions, so the key is read again. An abort proves no more: a slow node may note one after the step has left.
 * 3. If the second read finds an open version too, the record before that one is the answer: it was the value at some
 *    time between the two reads.
 */

import type { StoredRecord } from '../../core/record/record.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { keyBytes, type TokenKey } from '../../core/record/key-bytes.ts';
import { openVersionOf } from '../../core/record/open-version.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import { tokenOf } from '../../core/ring/token.ts';
import { decodeLedger, type LedgerEntry } from '../../core/steps/ledger.ts';
import { agreedRead } from '../agreement/owner-votes.ts';
import { ReadRepair } from '../healing/read-repair.ts';
import type { NodeContext } from '../node-context.ts';
import { reconcileRead } from '../requests/reconcile-read.ts';
import { RequestRoutes } from '../requests/request-groups.ts';
import type { ReadOutcome } from '../requests/request-outcomes.ts';

type Answered = Extract<ReadOutcome, { readonly kind: 'found' | 'missing' }>;

/** Reads the newest version that a majority of the owners holds. `deadlineMs` is monotonic. */
function readMajority(nodeContext: NodeContext, key: TokenKey, deadlineMs: number): Promise<ReadOutcome> {
  const { config, clock } = nodeContext;
  const routes = new RequestRoutes(nodeContext);
  routes.look();
  const route = routes.routeOf(key.token);
  return reconcileRead(nodeContext, new ReadRepair(nodeContext), {
    key,
    nodes: routes.takeOrder(route),
    holders: route.holders,
    r: agreedRead(config).copies,
    strict: true,
    timeoutMs: Math.max(1, deadlineMs - clock.monotonicNow()),
    deadlineMs,
  });
}

/** The entry of a step in its ledger; undefined if the ledger can't be read. */
export async function readLedger(
  nodeContext: NodeContext,
  { ledger, dot }: { readonly ledger: Uint8Array; readonly dot: Dot },
  deadlineMs: number,
): Promise<{ readonly entry: LedgerEntry | undefined } | undefined> {
  const read = await readMajority(nodeContext, { ...keyBytes(ledger), token: tokenOf(ledger) }, deadlineMs);
  if (read.kind === 'unavailable') return undefined;
  const entries = decodeLedger(read.kind === 'found' ? read.version.value : undefined);
  return { entry: entries.find((entry) => compareDots(entry.dot, dot) === 0) };
}

/** The outcome of a read that has met an open version. */
export async function readOpen(
  nodeContext: NodeContext,
  { answered, required }: Answered,
  open: StoredRecord,
  deadlineMs: number,
): Promise<ReadOutcome> {
  const { clock, observer } = nodeContext;
  observer.count('steps.met');
  const outcomeOf = (record: StoredRecord | undefined): ReadOutcome => {
    if (record === undefined || readsAsDeleted(record, clock.wallNow()))
      return { kind: 'missing', digest: record?.version, record, answered, required };
    return { kind: 'found', version: record.version, record, answered, required };
  };
  const { ledger, behind } = openVersionOf(open);
  const read = await readLedger(nodeContext, { ledger, dot: open.version.dot }, deadlineMs);
  if (read === undefined) {
    const message =
      'too few nodes can tell whether a change of several keys took effect. Try again when more are up.';
    return { kind: 'unavailable', code: 'QUORUM_NOT_MET', answered, required, message };
  }
  if (read.entry?.tookEffect === true) return outcomeOf(behind);
  const again = await readMajority(nodeContext, open, deadlineMs);
  if (again.kind === 'unavailable' || again.record?.isOpen !== true) return again;
  return outcomeOf(openVersionOf(again.record).before);
}
