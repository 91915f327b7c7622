/**
 * Runs a pipelined script before the earlier writes of its connection have finished. That is safe as long as the script uses only its
 * declared key, and wakes no blocked client. If it goes further, its run is discarded, and it runs again after those writes. It never waits
 * inside a Paxos round.
 */

import { CommandError, StoppedOperation, type Reply } from '../protocol/reply.ts';

/** The writes that precede a request on its connection. */
export interface EarlierWrites {
  readonly areRunning: () => boolean;
  readonly finished: () => Promise<void>;
}

/** The reply of a discarded run. It never reaches a client. */
const tooEarly = 'ERR the script has to wait for the earlier writes of its connection';

/** `run` runs the script as one operation. The script must call `requireOrder` before a command that is not independent. */
export async function runEarly(
  earlier: EarlierWrites,
  run: (requireOrder?: () => void) => Promise<Reply>,
): Promise<Reply> {
  const state = { isDiscarded: false };
  const requireOrder = (): void => {
    if (!earlier.areRunning()) return;
    state.isDiscarded = true;
    throw new StoppedOperation(new CommandError(tooEarly));
  };
  const reply = await run(requireOrder);
  // Only the store's answer proves that no other run of the operation took effect.
  if (!state.isDiscarded || reply.kind !== 'error' || reply.text !== tooEarly) return reply;
  await earlier.finished();
  return await run();
}
