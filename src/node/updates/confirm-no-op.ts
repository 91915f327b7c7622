/**
 * Completes updates that change nothing by majority reads, instead of rewriting their records (P3 in docs/internals/consensus.md).
 *
 * The updates were applied to this node's copies, which may be stale or not yet chosen. One record is confirmed by a read that returns the
 * same version (P5). Several records need two consecutive passes that agree (T7), unless one pass has found them all at one moment (T8).
 */

import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import { compareDots } from '../../core/record/dot.ts';
import { toSingleValueRecord } from '../../core/siblings/sibling-record.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import {
  toRoundRecord,
  type DecidedRecord,
  type DecideResult,
  type RoundProposal,
} from '../consensus/decide.ts';
import type { PendingUpdate } from '../consensus/pending-update.ts';
import type { RoundOptions, RoundResult } from '../consensus/round-types.ts';

type Base = DecidedRecord['roundRecord'];

export interface ConfirmOptions extends Pick<RoundOptions, 'read'> {
  readonly nodeContext: NodeContext;
  /** Applies the updates to other bases. */
  readonly decide: (updates: readonly PendingUpdate[], bases: readonly Base[]) => MaybePromise<DecideResult>;
}

/** Records that keep changing for this many passes need a round, which writers cannot starve. */
const passesMax = 3;

/** Settles the updates if they leave the chosen versions unchanged too. Otherwise resolves to `needs prepare`. */
export async function confirmNoOp(
  localProposal: RoundProposal,
  options: ConfirmOptions,
): Promise<RoundResult> {
  let proposal = localProposal;
  for (let pass = 1; pass <= passesMax; pass++) {
    const bases = proposal.roundRecords.map(({ roundRecord }) => roundRecord);
    const moments = new Set<symbol | undefined>();
    const chosen = await readPass(bases, options, moments);
    // A read outlives a change of the cluster record. The keys may then be stored in other records, such as those of a new key group.
    if (chosen === undefined || options.nodeContext.rpc.isStopped) break;
    if (chosen.every((base, index) => base === bases[index])) {
      const isOneMoment = moments.size === 1 && !moments.has(undefined);
      if (bases.length === 1 || pass > 1 || isOneMoment) return settle(proposal, bases);
    } else if (pass < passesMax) {
      // Another pass follows even for one record, because requests that arrived during the read may join an update function.
      const next = await options.decide(
        proposal.updates.map(({ update }) => update),
        chosen,
      );
      if (next === undefined || next === 'unfinished' || next.roundRecords.some(({ isChanged }) => isChanged))
        break;
      proposal = next;
    }
  }
  return 'needs prepare';
}

/**
 * Reads the chosen version of each record, and adds the moment of each read to `moments`. A base that is still current is returned as it is.
 * Resolves to undefined without a quorum.
 */
async function readPass(
  bases: readonly Base[],
  { read, nodeContext }: ConfirmOptions,
  moments: Set<symbol | undefined>,
): Promise<readonly Base[] | undefined> {
  const { clock, checksum } = nodeContext;
  const readOne = async (base: Base): Promise<Base | undefined> => {
    const outcome = await read(base.key);
    if (outcome.kind === 'unavailable') return undefined;
    moments.add(outcome.moment);
    const { newest } = base.prepareResult;
    const chosen = outcome.record && toSingleValueRecord(outcome.record, clock.wallNow(), checksum);
    const isSame =
      chosen === undefined || newest === undefined ? chosen === newest : compareDots(chosen, newest) === 0;
    return isSame ? base : toRoundRecord(nodeContext, base.key, { newest: chosen, floorMs: 0 });
  };
  const results: Base[] = [];
  while (results.length < bases.length) {
    const batch = await Promise.all(
      bases.slice(results.length, results.length + replicaLimits.snapshotBatchRecords).map(readOne),
    );
    if (!batch.every((base) => base !== undefined)) return undefined;
    results.push(...batch);
  }
  return results;
}

/** Nothing was written, so an update of one record reports the dot of the version that was read, not the ballot. */
function settle({ updates }: RoundProposal, bases: readonly Base[]): RoundResult {
  for (const { update, outcome } of updates) {
    const base = update.isMultiRecord
      ? undefined
      : bases.find(({ key }) => key.name === update.records[0]?.name);
    const reportsBase = outcome.kind === 'done' && base !== undefined;
    update.settle(reportsBase ? { ...outcome, dot: base.prepareResult.newest?.version.dot } : outcome);
  }
  return 'done';
}
