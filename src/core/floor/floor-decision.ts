/**
 * Decides how far a tombstone floor may rise, and reports what holds it back. The tombstone floor is the garbage collection watermark:
 * tombstones with timestamps up to it may be purged. All functions here are pure.
 *
 * Each member reports its closed timestamp (`promiseMs`): it will issue no new version at or before that time. The floor may rise to the
 * lowest closed timestamp, but must stay below the oldest hint. No new version can then arrive below the floor. If all replicas also hold
 * the same versions up to the floor, and none has lost data, a purged key can never reappear.
 */

import type { NodeId } from '../config.ts';
import { durationText } from '../text/format-duration.ts';
import { equalSums, type VersionSum } from '../tree/version-sum.ts';

/** A member's reply. `promiseMs` is undefined if the member did not reply. */
export type MemberAnswer =
  | {
      readonly node: NodeId;
      readonly promiseMs: number;
      readonly oldestHint: { readonly target: NodeId; readonly wallMs: number } | undefined;
      /** Partitions that the member does not own, but whose records it still holds. */
      readonly foreign: readonly number[];
    }
  | {
      readonly node: NodeId;
      readonly promiseMs: undefined;
      /** Milliseconds since the last message from the member; undefined if none has ever arrived. */
      readonly silentMs: number | undefined;
    };

export type FloorTarget =
  | { readonly kind: 'up-to'; readonly floorMs: number; readonly heldBackBy: string }
  | { readonly kind: 'blocked'; readonly reason: string };

/** Computes the highest floor that the members' replies allow. */
export function floorTarget(answers: readonly MemberAnswer[]): FloorTarget {
  let floorMs = Number.MAX_SAFE_INTEGER;
  let heldBackBy = '';
  for (const answer of answers) {
    if (answer.promiseMs === undefined) {
      const since = answer.silentMs === undefined ? 'not heard yet' : `down ${durationText(answer.silentMs)}`;
      return { kind: 'blocked', reason: `blocked by ${answer.node}: ${since}` };
    }
    if (answer.promiseMs < floorMs) {
      floorMs = answer.promiseMs;
      heldBackBy = `a write in flight at ${answer.node}`;
    }
    const { oldestHint, node } = answer;
    if (oldestHint !== undefined && oldestHint.wallMs - 1 < floorMs) {
      floorMs = oldestHint.wallMs - 1;
      heldBackBy = `a hint on ${node} for ${oldestHint.target}`;
    }
  }
  return { kind: 'up-to', floorMs: Math.max(0, floorMs), heldBackBy };
}

/**
 * Reports a member that holds records of a partition that it does not own. Returns an empty string if there is no such member. These
 * records keep the partition's floor from rising, even if the replicas are in sync.
 */
export function foreignHolder(answers: readonly MemberAnswer[], partition: number): string {
  const holder = answers.find(
    (answer) => answer.promiseMs !== undefined && answer.foreign.includes(partition),
  );
  return holder === undefined ? '' : `blocked by ${holder.node}: holds records that it does not own`;
}

/**
 * A replica's reply. `sum` is the Merkle hash of its versions up to the proposed floor. `isVouched` is true if the replica has lost no
 * acknowledged write. `state` is undefined if the replica did not reply.
 */
export interface OwnerAnswer {
  readonly node: NodeId;
  readonly state: { readonly isVouched: boolean; readonly sum: VersionSum } | undefined;
}

/** Explains why the replicas of a partition are not in sync; empty if they are. */
export function disagreement(answers: readonly OwnerAnswer[]): string {
  const first = answers[0]?.state;
  for (const { node, state } of answers) {
    if (state === undefined || first === undefined) return `blocked by ${node}: no answer`;
    if (!state.isVouched) return `blocked by ${node}: its replica may be incomplete`;
  }
  for (const { node, state } of answers) {
    if (state === undefined || first === undefined || !equalSums(state.sum, first.sum)) {
      return `blocked by ${node}: its replica differs from that of ${answers[0]?.node ?? 'the other nodes'}`;
    }
  }
  return '';
}
