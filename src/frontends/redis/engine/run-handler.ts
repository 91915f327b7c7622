/** Runs one command on its keys' handles, in the same way for a client, a transaction and a script. */

import { isSliced, toSliced, type MaybeSliced, type Sliced } from '../../../core/async/time-slicing.ts';
import type { Call, KeyHandler } from '../command/command.ts';
import type { Reply } from '../protocol/reply.ts';
import { runInElementChunks } from './element-chunks.ts';
import type { KeyHandle } from './key-handle.ts';

/**
 * Runs `onKey`, and then converts the collections that it has made too large for their small form. Later commands of the operation would
 * otherwise copy or sort them whole, and the store would build their B+trees without a pause.
 */
export function runHandler(handle: KeyHandle, call: Call, onKey: KeyHandler): MaybeSliced<Reply> {
  const { command, args } = call;
  const work =
    command.elements === undefined
      ? handle.withEvent(command.event, onKey, args)
      : runInElementChunks(handle, call, onKey);
  return isSliced(work) || handle.operation.grownHandles !== undefined ? convertAfter(work, handle) : work;
}

function* convertAfter(work: MaybeSliced<Reply>, { operation }: KeyHandle): Sliced<Reply> {
  const reply = yield* toSliced(work);
  const { grownHandles = [] } = operation;
  operation.grownHandles = undefined;
  for (const handle of grownHandles) yield* handle.convertIfLarge();
  return reply;
}
