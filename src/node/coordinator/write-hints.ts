/**
 * Chooses the nodes that store hints for a batch of quorum writes, and what each hint counts toward W (DeCandia et al. 2007, §4.6). Each
 * machine counts once per write, so a hint counts only on a machine that holds no other copy of that write.
 *
 * A replica that is up but overloaded must not cause a storm of hints. So hints that the quorum does not need are rate-limited, and a late
 * acknowledgement cancels the hints that this node stores.
 */

import type { NodeId } from '../../core/config.ts';
import type { ErrorCode } from '../../core/errors.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import {
  newSetVote,
  oldSetVote,
  voteWeight,
  type JointCount,
  type ReplicaSet,
} from '../../core/ring/quorum.ts';
import { getPreferenceList, type NodeContext } from '../quorum/node-context.ts';
import { needsQuorum } from '../repair/replay-writes.ts';
import { placeHint } from '../quorum/routing.ts';
import type { WriteTally, WriteTarget } from './write-tally.ts';

export interface TalliedWrite {
  readonly record: StoredRecord;
  readonly tally: WriteTally;
}

export interface HintedBatch {
  readonly replicaSet: ReplicaSet;
  readonly strict: boolean;
  /** The replicas that were up at the start, and so were sent every write. */
  readonly liveReplicas: readonly NodeId[];
}

/** The nodes that one write has used. */
interface UsedNodes {
  /** All nodes that store the write or have been asked to store it. */
  readonly all: Set<NodeId>;
  /** The pending owners whose hints have counted in place of a former owner. */
  readonly substitutes: NodeId[];
}

/** Errors that reject the record itself. No hint is stored for them, since the replica would refuse the hint too. */
const recordRejectionCodes: ReadonlySet<ErrorCode | undefined> = new Set<ErrorCode>([
  'CLOCK_SKEW',
  'RECORD_CORRUPT',
  'RECORD_INVALID',
  'FORMAT_UNSUPPORTED',
  'NOT_OWNER',
  'PLACEMENT_MISMATCH',
  'STALE_VERSION',
  'LIMIT_EXCEEDED',
  'AGREED',
]);

export class WriteHints {
  /** True once a node has reported that this node's clock is behind. Hints that are placed after that do not count toward W. */
  isClockBehind = false;
  readonly #nodeContext: NodeContext;
  readonly #batch: HintedBatch;
  readonly #usedNodes = new Map<TalliedWrite, UsedNodes>();
  /** The replicas that did not store at least one write. */
  readonly #failedReplicas = new Set<NodeId>();
  /** The targets that refused a hint because their hint store for that replica is full. */
  readonly #fullTargets = new Set<WriteTarget>();
  #localHints: { readonly write: TalliedWrite; readonly replicaId: NodeId }[] = [];

  constructor(nodeContext: NodeContext, batch: HintedBatch) {
    this.#nodeContext = nodeContext;
    this.#batch = batch;
  }

  /**
   * Replaces a node that did not store a write by the next healthy fallback, or by this node if there is none. `code` is the node's
   * refusal, if it replied. Returns undefined if no hint should be stored.
   */
  replace(write: TalliedWrite, failed: WriteTarget, code: ErrorCode | undefined): WriteTarget | undefined {
    const { config, placement, isUp, observer } = this.#nodeContext;
    if (failed.hintFor === undefined) this.#failedReplicas.add(failed.nodeId);
    if (config.hintedHandoff === false || recordRejectionCodes.has(code)) return undefined;
    const replicaId = failed.hintFor ?? failed.nodeId;
    const used = this.#usedNodes.get(write) ?? { all: new Set(this.#batch.liveReplicas), substitutes: [] };
    this.#usedNodes.set(write, used);
    const { nodeId, isCounted } = placeHint({
      replicaId,
      usedNodes: used.all,
      isUp,
      coordinator: config.id,
      strict: this.#batch.strict,
      preference: getPreferenceList(placement, write.record.token),
    });
    if (nodeId === replicaId || nodeId === failed.nodeId) {
      observer.count('hints.refused');
      const message = `no node could store a hint for ${replicaId}, which will lack the write until anti-entropy repairs it`;
      observer.log('warn', 'hint.not-kept', message);
      return undefined;
    }
    const weight = isCounted ? this.#weightOf(replicaId) : this.#substitute(used, { nodeId, replicaId });
    const isNeededForQuorum = weight !== 0 && !write.tally.hasW;
    if (!isNeededForQuorum && isUp(replicaId) && !this.#admit(replicaId)) return undefined;
    used.all.add(nodeId);
    return { nodeId, hintFor: replicaId, weight: this.isClockBehind ? 0 : weight };
  }

  /**
   * Handles a fallback whose hint store for one replica is full. Its limit is per replica, so it can still provide its copy of a write as a
   * hint for another replica that missed the write.
   */
  readdress({ tally }: TalliedWrite, full: WriteTarget): WriteTarget | undefined {
    const { nodeId, weight } = full;
    if (weight === 0 || this.isClockBehind || this.#batch.replicaSet.replicaIds.includes(nodeId))
      return undefined;
    const fullTargets = [...this.#fullTargets.add(full)].filter((target) => target.nodeId === nodeId);
    const hintFor = [...this.#failedReplicas].find(
      (replicaId) =>
        !tally.isStoredOn(replicaId) && !fullTargets.some((target) => target.hintFor === replicaId),
    );
    return hintFor === undefined ? undefined : { nodeId, hintFor, weight: this.#weightOf(hintFor) };
  }

  /** Remembers a stored hint, if this node could cancel it. */
  onStored(write: TalliedWrite, { nodeId, hintFor }: WriteTarget): void {
    if (hintFor !== undefined && nodeId === this.#nodeContext.config.id)
      this.#localHints.push({ write, replicaId: hintFor });
  }

  /** Drops this node's hints of the writes that have reached both the hint's replica and a plain-write quorum. */
  cancelDelivered(): void {
    this.#localHints = this.#localHints.filter(({ write: { record, tally }, replicaId }) => {
      if (!tally.isStoredOn(replicaId)) return true;
      if (!tally.hasPlainWriteQuorum && needsQuorum(this.#nodeContext, record)) return true;
      void this.#nodeContext.replica.cancelHint(replicaId, record);
      return false;
    });
  }

  /** Applies the rate limit on hints for a replica that is up. */
  #admit(replicaId: NodeId): boolean {
    const { hintAdmission, clock, observer } = this.#nodeContext;
    if (hintAdmission.admit(replicaId, clock.monotonicNow())) return true;
    observer.count('hints.left-out');
    const message = `${replicaId} is overloaded, so hints for it are being skipped; anti-entropy will repair the writes that it misses`;
    observer.log('warn', 'hint.left-out', message);
    return false;
  }

  /**
   * Returns the weight of a hint on a node that already has a copy of the write. Usually that is 0. The exception is a pending owner: its
   * copy counts only among the new owners, so its hint can still stand in for one former owner.
   */
  #substitute(
    { substitutes }: UsedNodes,
    { nodeId, replicaId }: { readonly nodeId: NodeId; readonly replicaId: NodeId },
  ): JointCount {
    const { machines } = this.#nodeContext.placement;
    const { replicaSet, strict } = this.#batch;
    const sharesMachine =
      machines !== undefined &&
      replicaSet.before.some((other) => machines.get(other) === machines.get(nodeId));
    const replacesFormerOwner =
      this.#weightOf(nodeId) === newSetVote && this.#weightOf(replicaId) !== newSetVote;
    if (strict || sharesMachine || !replacesFormerOwner || substitutes.includes(nodeId)) return 0;
    substitutes.push(nodeId);
    return oldSetVote;
  }

  #weightOf(nodeId: NodeId): JointCount {
    return voteWeight(this.#batch.replicaSet, nodeId);
  }
}
