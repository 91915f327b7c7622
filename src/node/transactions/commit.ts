/**
 * The two-phase commit of a round that uses several records and changes at least one (rules T1 and T2 in docs/internals/consensus.md).
 *
 * The round's accept phase writes an intent to each record. The transaction then commits by adding an entry to a ledger, which is a key
 * that stores transaction outcomes (transaction-ledgers.ts). That commit is itself an update of one record. Clients don't wait for the
 * intents to be resolved (deferred-intents.ts).
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import { outOfRange } from '../../core/errors.ts';
import { encodeIntent } from '../../core/record/write-intent.ts';
import { yieldToEventLoop } from '../../ports/clock.ts';
import { hasSettledUpdate, type DecidedRecord, type RoundProposal } from '../consensus/decide.ts';
import { createCutoffTombstone } from '../consensus/late-writes.ts';
import type { AcceptResult } from '../quorum/quorum-sizes.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { DeferredIntents } from './deferred-intents.ts';
import type { LedgerPool } from './ledger-pool.ts';
import type { Transaction, TransactionLedgers } from './transaction-ledgers.ts';

export interface CommitOptions {
  readonly nodeContext: NodeContext;
  readonly ledgers: TransactionLedgers;
  readonly ledgerPool: LedgerPool;
  readonly deferredIntents: DeferredIntents;
  /** The ballot of the round, which is the id of the transaction. */
  readonly dot: Dot;
  /** Runs the round's accept phase. */
  readonly accept: (intents: readonly DecidedRecord[]) => Promise<AcceptResult>;
  /** Releases the local promises for records whose intents will not be sent. */
  readonly withdraw: (records: readonly DecidedRecord[]) => void;
  /** Whether the promises for the ballot are still valid, so that intents may be sent. */
  readonly isValid: () => boolean;
  /** Whether the transaction may still commit, once its intents are chosen. A wide one gets extra time for the replies to its intents. */
  readonly mayCommit: () => boolean;
  readonly onIntentsChosen: () => void;
}

const commitUnconfirmedRefusal = {
  code: 'QUORUM_NOT_MET',
  message: 'the commit of the transaction was not confirmed',
} as const;

/** Unless the result is `committed`, the updates that are still pending can safely run again. */
export async function commitTransaction(
  proposal: RoundProposal,
  options: CommitOptions,
): Promise<'committed' | 'failed'> {
  const { nodeContext, ledgers, ledgerPool, dot, mayCommit } = options;
  const { clock, config, observer } = nodeContext;
  const { updates, roundRecords } = proposal;
  const keys = roundRecords.map(({ roundRecord }) => roundRecord.key.source);
  const reservation = ledgerPool.reserve((roundRecords[0] ?? outOfRange()).roundRecord.key.token, keys);
  if (reservation === 'no quorum') refuseWithoutLedger(proposal, nodeContext);
  if (typeof reservation === 'string') {
    options.withdraw(roundRecords);
    return 'failed';
  }
  const { ledger, release } = reservation;
  const transaction: Transaction = { dot, ledger, keys };

  // 1. Write an intent to every record (T1).
  ledgers.begin(dot);
  const areChosen = await writeIntents(roundRecords, transaction, options);
  if (!areChosen || hasSettledUpdate(proposal)) {
    void ledgers.abort(transaction);
    release();
    return 'failed';
  }

  // 2. Commit (T2).
  options.onIntentsChosen();
  markUncommitted(proposal, dot);
  // The client's request may have a longer timeout than the ledger update, so give the commit the extra time.
  const commitDeadlineMs = clock.monotonicNow() + config.timing.requestTimeoutMs;
  const isCommitted = await ledgers.commit({
    ...transaction,
    isValid: mayCommit,
    graceMs: Math.max(
      ...updates.map(({ update }) =>
        Math.max(update.request.graceMs ?? 0, update.remainingMs(commitDeadlineMs)),
      ),
    ),
  });
  if (isCommitted === true) {
    countCommitted(proposal, observer);
    const namedKeys = roundRecords.map(({ roundRecord }) => roundRecord.key);
    void ledgers
      .rollForward(transaction, () => options.deferredIntents.replace(namedKeys, dot))
      .then(release);
    return 'committed';
  }
  endUncommitted(proposal, isCommitted === undefined ? 'unknown' : 'aborted');
  release();
  return 'failed';
}

/** From now on, a timeout reports the versions that each update may have written, so that a client's retry can look for them (P4). */
export function markUncommitted({ updates, roundRecords }: RoundProposal, ballot: Dot): void {
  const dots = new Map(
    roundRecords.map(({ roundRecord, record }) => [roundRecord.key.name, record.version.dot]),
  );
  for (const { update, writtenKeys } of updates)
    update.uncommittedDots = [...new Set(writtenKeys.map(({ name }) => dots.get(name) ?? ballot))];
}

/** If the commit's outcome is unknown, the updates that wrote something fail. All others may run again. */
export function endUncommitted({ updates }: RoundProposal, outcome: 'aborted' | 'unknown'): void {
  for (const { update } of updates) {
    if (outcome === 'unknown' && update.uncommittedDots.length > 0) update.fail(commitUnconfirmedRefusal);
    update.uncommittedDots = [];
  }
}

export function countCommitted({ updates }: RoundProposal, observer: NodeContext['observer']): void {
  const transactionCount = updates.filter(({ update }) => update.isMultiRecord).length;
  observer.count('steps.done', transactionCount);
  if (transactionCount > 1) observer.count('steps.shared', transactionCount);
}

/** Resolves to whether all intents are chosen. Sends one batch per event-loop tick, so that other requests are served in between. */
async function writeIntents(
  records: readonly DecidedRecord[],
  transaction: Transaction,
  { nodeContext: { clock, checksum }, accept, withdraw, isValid }: CommitOptions,
): Promise<boolean> {
  const results: Promise<AcceptResult>[] = [];
  for (let start = 0; start < records.length; start += replicaLimits.intentsPerBatch) {
    if (start > 0) await yieldToEventLoop(clock);
    if (!isValid()) {
      withdraw(records.slice(start));
      await Promise.all(results);
      return false;
    }
    const batch = records.slice(start, start + replicaLimits.intentsPerBatch);
    results.push(accept(batch.map((record) => toIntent(record, transaction, checksum))));
  }
  return (await Promise.all(results)).every((result) => result === 'chosen');
}

/** Fails the multi-key updates before they write intents that nobody could resolve. The other updates run again. */
function refuseWithoutLedger({ updates }: RoundProposal, { config }: NodeContext): void {
  const message = `no quorum: too few nodes are up to store the transaction records of ${config.id}`;
  for (const { update } of updates) {
    update.runsAlone = true;
    if (update.isMultiRecord) update.fail({ code: 'QUORUM_NOT_MET', message });
  }
}

function toIntent(
  { roundRecord, record, isChanged, newPages }: DecidedRecord,
  { dot, ledger }: Transaction,
  checksum: Checksum,
): DecidedRecord {
  const { key, prepareResult } = roundRecord;
  const before = prepareResult.newest ?? createCutoffTombstone(key, prepareResult, dot, checksum);
  const after = isChanged ? record : before;
  const intent = encodeIntent(
    { key: key.source, token: key.token, dot },
    { ledger, before, after },
    checksum,
  );
  return { roundRecord, isChanged, record: intent, newPages };
}
