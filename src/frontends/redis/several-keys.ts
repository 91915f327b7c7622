/** Runs something for each of several keys or calls, a limited number of them at once. */

import { clientLimits } from '../client-limits.ts';
import { limits } from '../../core/limits.ts';
import { sizeText } from '../../core/size-text.ts';
import { wrongArguments } from './command-words.ts';
import type { Call } from './command.ts';
import { arrayReply, errorReply, integerReply, okReply, replyBytesOf, type Reply } from './reply.ts';

const { clientOutputBytesMax: replyBytesMax, redisKeysAtOnceMax } = clientLimits;
const tooLong = errorReply(
  `ERR the values have more than ${sizeText(replyBytesMax)} together; ask for fewer keys at once`,
);

/** Runs a call as one call for each of its keys, and joins their answers (`Command.byKey`). Stops at a failure. */
export async function runByKey(call: Call, run: (call: Call) => Promise<Reply>): Promise<Reply> {
  const { byKey } = call.command;
  const calls = callsByKey(call);
  let [bytes, hasFailed] = [0, false];
  const runOne = async (one: Call): Promise<Reply> => {
    const reply = await run(one);
    bytes += replyBytesOf(reply);
    hasFailed ||= reply.kind === 'error' || bytes > replyBytesMax;
    // Long values are dropped as soon as they are too many, since more may be on their way.
    return bytes > replyBytesMax ? tooLong : reply;
  };
  // Writes go as many at a time as a pipeline has: a node refuses thousands at once.
  const countOf = (done: number): number =>
    ({ all: clientLimits.clientPipelineMax, list: keysAtOnce(done, bytes), sum: redisKeysAtOnceMax })[
      byKey ?? 'sum'
    ];
  const replies = await forEachKey(calls, runOne, (done) => (hasFailed ? 0 : countOf(done)));
  const errors = replies.filter((reply) => reply.kind === 'error');
  // An unknown outcome makes that of the whole command unknown.
  const error = errors.find(({ text }) => text.startsWith('UNKNOWN')) ?? errors[0];
  if (byKey === 'all') {
    const known = `${replies.length - errors.length} of ${calls.length} keys are known to be set`;
    return error === undefined ? okReply : errorReply(`${error.text} (${known})`);
  }
  if (error !== undefined) return error;
  if (byKey === 'list')
    return arrayReply(replies.flatMap((reply) => (reply.kind === 'array' ? reply.items : [])));
  return integerReply(replies.filter((reply) => reply.kind === 'integer' && reply.value === 1).length);
}

function callsByKey({ command, words }: Call): readonly Call[] {
  const { step = 1 } = command.keys ?? {};
  if ((words.length - 1) % step !== 0) throw wrongArguments(command.name);
  const calls: Call[] = [];
  for (let at = 1; at < words.length; at += step) {
    calls.push({ command, words: [...words.slice(0, 1), ...words.slice(at, at + step)] });
  }
  // The last write of a repeated key counts, whichever would be faster.
  return command.flags.includes('write') ? distinctBy(calls, (one) => one.words[1]) : calls;
}

/**
 * How many keys are asked for at once after the first `done` with replies of `bytes` together. Long values
 * are all in memory at once, so fewer of them are asked for.
 */
export function keysAtOnce(done: number, bytes: number): number {
  const areShort = done > 0 && bytes <= done * limits.sampledReplyBytesMax;
  return areShort ? limits.keysAtOnceMax : redisKeysAtOnceMax;
}

/**
 * Runs the operation for each item; resolves to the results in order, or rejects with the first failure. `countOf` tells how
 * many go together once some are done, and ends the work by 0.
 */
export async function forEachKey<Item, Result>(
  items: readonly Item[],
  operation: (item: Item) => Promise<Result>,
  countOf: (done: number) => number = () => redisKeysAtOnceMax,
): Promise<Result[]> {
  const results: Result[] = [];
  for (;;) {
    const next = items.slice(results.length, results.length + countOf(results.length));
    if (next.length === 0) return results;
    // Waits for all, so that no part of a refused command is still running after its reply.
    for (const ended of await Promise.allSettled(next.map(operation))) {
      if (ended.status === 'rejected') throw ended.reason;
      results.push(ended.value);
    }
  }
}

/** The words without repetitions. */
export function distinct(words: readonly Buffer[]): Buffer[] {
  return distinctBy(words, (word) => word);
}

/** The last item of each name, at the place of the first. */
function distinctBy<Item>(items: readonly Item[], nameOf: (item: Item) => Buffer | undefined): Item[] {
  return [...new Map(items.map((item) => [nameOf(item)?.toString('latin1'), item])).values()];
}
