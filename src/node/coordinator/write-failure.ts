/** Explains to the client why a quorum write was not acknowledged. The outcome is `unknown` unless no node can have stored the write. */

import type { Dot } from '../../core/record/dot.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import type { WriteOutcome } from '../requests/api/request-outcomes.ts';
import type { WriteQuorums, WriteTally } from './write-tally.ts';

export interface FailedWrite extends Pick<WriteQuorums, 'replicaSet' | 'w'> {
  readonly dot: Dot;
  readonly timeoutMs: number;
  readonly isTimeout: boolean;
  /** True if the write was restarted after a placement change. Former owners may then have stored it. */
  readonly isRestarted: boolean;
  readonly isClockBehind: boolean;
}

const clockAdvice =
  "This node's clock is behind the other nodes' clocks: write through another node, and check NTP on this node.";
const diskAdvice = 'The disk of a replica is full: delete keys, or add disk space.';

export function describeFailedWrite(tally: WriteTally, write: FailedWrite): WriteOutcome {
  const {
    replicaSet: { replicaIds },
    w,
    dot,
    isTimeout,
  } = write;
  const replicaRefusals = tally.refusals.filter(({ target }) => target.hintFor === undefined);
  const limitRefusals = replicaRefusals.filter(({ code }) => code === 'LIMIT_EXCEEDED');
  const limitMessage = limitRefusals.at(-1)?.message;
  if (limitMessage !== undefined && limitRefusals.length === replicaIds.length && !write.isRestarted)
    return { kind: 'refused', code: 'LIMIT_EXCEEDED', message: limitMessage };

  const isDiskFull = tally.refusals.some(({ code }) => code === 'DISK_FULL');
  const silentIds = replicaIds
    .filter((id) => !tally.isStoredOn(id) && !replicaRefusals.some(({ target }) => target.nodeId === id))
    .toSorted();
  const timeoutText = isTimeout ? `timed out: within ${formatDuration(write.timeoutMs)}, ` : '';
  const silenceText = silentIds.length === 0 ? '' : ` (no answer from ${silentIds.join(', ')})`;
  const retryAdvice = `${tally.hasW ? 'Too few nodes could store a hint for the write. ' : ''}Read the key, or write again.`;
  const advice = write.isClockBehind
    ? clockAdvice
    : (limitMessage ?? (isDiskFull ? diskAdvice : retryAdvice));
  return {
    kind: 'unknown',
    code: isDiskFull ? 'DISK_FULL' : 'QUORUM_NOT_MET',
    dot,
    acknowledged: tally.ackCount,
    required: w,
    silence: { isTimeout, replicas: silentIds },
    message: `${timeoutText}${tally.ackCount} of the required ${w} replicas acknowledged the write${silenceText}; it may still take effect. ${advice}`,
  };
}
