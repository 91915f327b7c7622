/** Plays rounds for changes that hold their lines, in turns with other nodes that want the same records. */

import { sleep } from '../../ports/clock.ts';
import type { NodeContext } from '../node-context.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { Hold } from './key-lines.ts';
import type { Turns } from './key-turns.ts';
import { recordsOf, type PendingChange } from './pending-change.ts';
import { Round, type RoundEnd, type RoundOptions } from './round.ts';

/** Changes pause after this many failures in a row. Until then, the wait for a turn is pause enough. */
const failuresWithoutPause = 2;

/** Ends the hold after a round that was done or has failed. Changes that are left go back to their lines. Never rejects. */
export async function playRounds(hold: Hold<PendingChange>, options: RoundOptions): Promise<void> {
  const { nodeContext } = options.owners();
  const { clock } = nodeContext;
  const records = recordsOf(hold.left);
  let turns: Turns | undefined;
  const onKept = (): void => hold.onLong();
  let untilMs = 0;
  if (records.some(options.turns.isContended) && !hold.left.some(isUrgent)) {
    await options.turns.take(records, (turns = new Map()), onKept);
    hold.board();
    // A turn at several records has one round, since other nodes may want any of them.
    if (records.length === 1) untilMs = clock.monotonicNow() + replicaLimits.turnRoundsMs;
  }
  let end: RoundEnd;
  for (;;) {
    end = isClockUnchecked(options) ? 'failed' : await new Round(options, hold).play();
    if (end === 'done') hold.onDone();
    else for (const change of hold.left) change.needsClaim = true;
    if (end === 'failed' || hold.isFree) break;
    if (end === 'unfinished') {
      // Other nodes leave the records to a long decision: a turn that is taken twice is kept.
      for (const key of records) options.turns.note(key);
      await options.turns.take(records, (turns ??= new Map()), onKept);
      await options.turns.take(records, turns, onKept);
    } else if (end === 'done') {
      // Later arrivals have a round while the turn lasts. They need no claim now.
      const isInTurn = untilMs > 0 && clock.monotonicNow() < untilMs;
      if (!isInTurn || hold.left.length > 0 || !hold.board()) break;
    }
  }
  if (turns !== undefined) for (const endTurn of turns.values()) endTurn();
  if (end === 'failed') await pause(hold.left, nodeContext);
  hold.end();
}

/** A round that needs peers mints no ballot before one has told its time: a ballot of a wrong clock would block later writes. */
function isClockUnchecked({ owners }: RoundOptions): boolean {
  const { nodeContext, needed } = owners();
  return !nodeContext.nodeClock.hasHeardPeer && needed.toClaim > 1;
}

/** Lets other nodes that want the records finish. The pause is random, and longer after each failure. */
async function pause(
  failed: readonly PendingChange[],
  { clock, random, observer }: NodeContext,
): Promise<void> {
  const steps = failed.filter(({ isOfSeveral }) => isOfSeveral).length;
  if (steps > 0) observer.count('steps.repeated', steps);
  const failures = Math.max(...failed.map((change) => change.failures++)) - failuresWithoutPause;
  if (failures < 0) return;
  const { claimPauseMsMin, claimPauseMsMax } = replicaLimits;
  const longestMs = Math.min(claimPauseMsMax, claimPauseMsMin * 2 ** (failed.some(isUrgent) ? 0 : failures));
  await sleep(clock, 1 + random.below(longestMs));
}

/** An attempt that may have taken effect must be looked for soon: the owners remember few versions. */
function isUrgent({ attempts }: PendingChange): boolean {
  return attempts.at(-1)?.isRefused === false;
}
