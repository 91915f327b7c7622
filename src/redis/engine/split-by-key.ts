/**
 * Splits a multi-key command into smaller commands and merges their replies (`Command.mergeMode`), stopping at the first failure. This is used
 * when no transaction can hold the keys (plan.ts).
 */

import { runUnsliced } from '../../core/async/time-slicing.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import {
  validateKeyLength,
  validateNotReserved,
  validateValue,
  type Refusal,
} from '../../node/requests/api/write-validation.ts';
import { replaceEmptyKey } from './empty-key.ts';
import { formatStoreError } from './store-replies.ts';
import { formatSize } from '../../core/text/format-size.ts';
import type { ReadOutcome } from '../../node/requests/api/request-outcomes.ts';
import type { AccessMode } from '../../serving/operations/execute-operation.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import { arityError } from '../command/command-args.ts';
import { extractKeys } from '../command/command.ts';
import type { Call } from './call.ts';
import {
  CommandError,
  integerReply,
  nullReply,
  okReply,
  measureReply,
  materializeReply,
  type Reply,
} from '../protocol/reply.ts';
import type { OperationMeter } from '../memory/operation-meter.ts';
import { ReplyBuilder } from '../memory/reply-builder.ts';
import type { Session } from '../server/session.ts';
import { distinct, mapInBatches, computeBatchSize, countBatchKeys } from './key-batches.ts';
import { runOperation, type OperationRequest } from './operation.ts';

const { clientOutputBytesMax, clientPipelineMax } = clientLimits;
const tooLargeMessage = `the values exceed ${formatSize(clientOutputBytesMax)} in total; request fewer keys at once`;
const tooLargeOutcome = {
  kind: 'unavailable',
  code: 'BAD_REQUEST',
  message: tooLargeMessage,
  answered: 0,
  required: 0,
} as const;

/** The replicas may still be working off the transaction that this delete replaces. */
const slowRetriesMax = 3;

/** Runs a delete once for each key. Throws `CommandError`; an unknown outcome takes precedence over a refusal. */
export async function runKeyByKey(
  { command, args }: Call,
  run: (call: Call) => Promise<Reply>,
  session: Session,
): Promise<Reply> {
  const keys = distinct(args.slice(1));
  let hasFailed = false;
  const runOnKey = async (key: Buffer): Promise<Reply> => {
    const keyCall = { command, args: [...args.slice(0, 1), key] };
    let reply = await run(keyCall);
    for (let count = 0; count < slowRetriesMax && reply.kind === 'error' && reply.isTooSlow === true; count++)
      reply = await run(keyCall);
    hasFailed ||= reply.kind === 'error';
    return reply;
  };
  const replies = await mapInBatches(keys, runOnKey, (doneCount) =>
    hasFailed ? 0 : countNextKeys(session, keys, doneCount),
  );
  const errors = replies.filter((reply) => reply.kind === 'error');
  const error = errors.find(({ text }) => text.startsWith('UNKNOWN ')) ?? errors[0];
  const deletedCount = sumReplies(replies);
  if (error !== undefined)
    throw new CommandError(error.text + formatDeleteProgress(deletedCount, keys.length));
  return integerReply(deletedCount);
}

/** Runs the command as quorum reads or writes without Paxos, in batches of limited size. Throws `CommandError`. */
export function runByQuorum(
  session: Session,
  call: Call,
  mode: AccessMode,
  meter: OperationMeter,
): Promise<Reply> {
  const { name, keys: { step = 1 } = {} } = call.command;
  if ((call.args.length - 1) % step !== 0) throw arityError(name);
  if (mode === 'plain write') checkPairs(session, call.args);
  if (mode !== 'plain read') return runBatches(session, call, mode);
  meter.isReadOnly = true;
  return meter.run(() => runBatches(session, call, mode, meter));
}

/** Refuses `MSET` before its first write if the store would refuse one of its keys or values. */
function checkPairs(session: Session, args: readonly Buffer[]): void {
  for (const [index, arg] of args.entries()) {
    if (index === 0) continue;
    const refusal =
      index % 2 === 0
        ? validateValue(session.server, { value: arg })
        : validateKey(replaceEmptyKey(session.toStoredKey(arg)));
    if (refusal !== undefined)
      throw new CommandError(formatStoreError(refusal.code, `${refusal.message}; nothing was changed`));
  }
}

function validateKey(storedKey: Uint8Array): Refusal | undefined {
  const key = keyBytes(storedKey);
  return validateKeyLength(key) ?? validateNotReserved(key);
}

async function runBatches(
  session: Session,
  { command, args }: Call,
  mode: AccessMode,
  meter?: OperationMeter,
): Promise<Reply> {
  const { mergeMode, onKey, keys: { step = 1 } = {} } = command;
  const keyCount = (args.length - 1) / step;
  let [bytes, storedCount, sum] = [0, 0, 0];
  const callbacks: Pick<OperationRequest, 'onRead' | 'onWritten'> = {
    // Once the total size of the values exceeds the limit, replace each further value with an error. Otherwise the reads that are still in
    // flight could exhaust memory.
    onRead: (read): ReadOutcome => {
      if (mergeMode === 'list' && read.kind === 'found') bytes += measureReply(read);
      return bytes > clientOutputBytesMax ? tooLargeOutcome : read;
    },
    onWritten: ({ kind }) => void (storedCount += Number(kind === 'stored')),
  };
  const replyBuilder = new ReplyBuilder('array', meter);
  for (let doneCount = 0; doneCount < keyCount;) {
    // The batches of all long commands take turns, so that they do not add up in one tick.
    if (doneCount > 0 && keyCount > 2 * clientPipelineMax) await session.server.nextSlice?.();
    const batchSize =
      mergeMode === 'all'
        ? clientPipelineMax
        : mergeMode === 'list' && doneCount > 0
          ? computeBatchSize(doneCount, bytes)
          : countNextKeys(session, args, 1 + doneCount);
    const batchArgs = args
      .slice(0, 1)
      .concat(args.slice(1 + doneCount * step, 1 + (doneCount += batchSize) * step));
    const work: OperationRequest['work'] = (handle) => {
      const reply = runUnsliced(onKey?.(handle, batchArgs) ?? nullReply);
      return reply.kind === 'lazy' ? materializeReply(reply) : reply;
    };
    const reply = await runOperation(session.server, [session], {
      ...callbacks,
      mode,
      keys: extractKeys(command, batchArgs),
      work,
      timeline: meter?.timeline,
      options: meter && { memory: meter },
    });
    const progressNote =
      mergeMode === 'all' ? ` (${storedCount} of ${keyCount} keys are known to be set)` : '';
    if (reply.kind === 'error') throw new CommandError(reply.text + progressNote);
    meter?.releaseReads();
    if (reply.kind === 'integer') sum += Number(reply.value);
    if (reply.kind === 'array') for (const value of reply.items) replyBuilder.add(value);
    // Reserve for the remaining keys early, so that little is read in vain if the command has to wait.
    if (mergeMode === 'list' && doneCount < keyCount)
      meter?.expectReply(
        Math.min((bytes / doneCount) * keyCount, clientOutputBytesMax) - replyBuilder.encodedBytes,
      );
  }
  return mergeMode === 'list' ? replyBuilder.finish() : mergeMode === 'all' ? okReply : integerReply(sum);
}

function countNextKeys(session: Session, keys: readonly Buffer[], start: number): number {
  return countBatchKeys(keys, start, (key) => session.node.localRecordBytes(session.toStoredKey(key)));
}

function sumReplies(replies: readonly Reply[]): number {
  return replies.reduce((sum, reply) => sum + (reply.kind === 'integer' ? Number(reply.value) : 0), 0);
}

/** The suffix for the error of a delete that has nevertheless deleted some of its keys. */
function formatDeleteProgress(deletedCount: number, keyCount: number): string {
  return deletedCount === 0 ? '' : ` (${deletedCount} of ${keyCount} keys are known to be deleted)`;
}
