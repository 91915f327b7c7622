/**
 * Runs a pipelined script before the earlier writes of its connection have finished. That is safe as long as the script uses only its
 * declared key, and wakes no blocked client. If it goes further, its run is discarded, and it runs again after those writes. It never waits
 * inside a Paxos round.
 */

import { CommandError, OperationAbortedError, type Reply } from '../protocol/reply.ts';

/** The writes that precede a request on its connection. */
export interface EarlierWrites {
  readonly isPending: () => boolean;
  readonly wait: () => Promise<void>;
}

/** The reply of a discarded run. It never reaches a client. */
const mustWaitMessage = 'ERR the script has to wait for the earlier writes of its connection';

/** `run` runs the script as one operation. The script must call `checkWriteOrder` before a command that is not independent. */
export async function runSpeculatively(
  earlierWrites: EarlierWrites,
  run: (checkWriteOrder?: () => void) => Promise<Reply>,
): Promise<Reply> {
  const state = { isDiscarded: false };
  const checkWriteOrder = (): void => {
    if (!earlierWrites.isPending()) return;
    state.isDiscarded = true;
    throw new OperationAbortedError(new CommandError(mustWaitMessage));
  };
  const reply = await run(checkWriteOrder);
  // Only the store's answer proves that no other run of the operation took effect.
  if (!state.isDiscarded || reply.kind !== 'error' || reply.text !== mustWaitMessage) return reply;
  await earlierWrites.wait();
  return await run();
}
