/** Commands on pending entries, which a consumer has read but not acknowledged: `XACK`, `XPENDING`, `XCLAIM` and `XAUTOCLAIM`. */

import type { ConsumerGroup, Delivery, PendingEntry } from '../../values/streams/consumer-group.ts';
import { greatestId, idAfter, idIn, leastId, type StreamId } from '../../values/streams/stream-id.ts';
import type { Stream } from '../../values/streams/stream.ts';
import { clientLimits } from '../../client-limits.ts';
import { arrayOf, elementReply, textOf } from '../collections/elements.ts';
import type { Command } from '../command/command.ts';
import { optionOf, quotedOf, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { integerOf } from '../command/numbers.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  nullReply,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import {
  entriesOf,
  consumerNames,
  seeConsumer,
  recordPoll,
  type Delivered,
  type GroupOnKey,
} from './deliveries.ts';
import { entryReply, idReply } from './entry-replies.ts';
import { idOfWord, idsBetween, startOf } from './id-words.ts';
import { integerIn } from '../../values/whole-number.ts';

/** The batch size for reading pending entries. */
const lookedAtOnce = 1_024;
/** As in Redis, `XAUTOCLAIM` examines at most `COUNT * looksPerClaim` pending entries. */
const looksPerClaim = 10;
const claimedByDefault = 100;

export const claimCommands: readonly Command[] = [
  defineCommand(
    'xack key group id [id ...]',
    'stream write fast 5.0.0',
    'Acknowledges pending entries. Returns the number acknowledged.',
    {
      event: '',
      onKey: (cell, args) => {
        const on = groupIn(cell, args[2]);
        if (on === undefined) return integerReply(0);
        const ids = args.slice(3).map(idOfWord);
        on.group.preparePending(ids);
        const acknowledged = ids.filter((id) => on.group.acknowledge(id)).length;
        if (acknowledged > 0) cell.put(on.stream);
        return integerReply(acknowledged);
      },
    },
  ),
  defineCommand(
    'xpending key group [[IDLE min-idle-time] start end count [consumer]]',
    'stream readonly 5.0.0 nondeterministic_output',
    'Summarises the pending entries of a consumer group. With a range, lists each entry with its consumer, idle time and delivery count.',
    tellPending,
  ),
  defineCommand(
    'xclaim key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]',
    'stream write fast 5.0.0 nondeterministic_output',
    'Transfers pending entries to another consumer, if they have been idle for the given time.',
    { event: '', onKey: claim },
  ),
  defineCommand(
    'xautoclaim key group consumer min-idle-time start [COUNT count] [JUSTID]',
    'stream write fast 6.2.0 nondeterministic_output',
    'Like XCLAIM, but scans the pending entries from a start id. Also returns the next cursor.',
    { event: '', onKey: claimNext },
  ),
];

/** Looks up a consumer group of the stream in `cell`. Returns undefined if the stream or the group does not exist. */
export function groupIn(cell: KeyCell, name: Buffer | undefined): GroupOnKey | undefined {
  const stream = cell.as('stream');
  const group = stream?.group(textOf(name));
  return stream === undefined || group === undefined ? undefined : { cell, stream, group };
}

export function noSuchGroup(key: Buffer | undefined, group: Buffer | undefined, where = ''): CommandError {
  return new CommandError(
    `NOGROUP No such key '${quotedOf(key, Infinity)}' or consumer group '${quotedOf(group, Infinity)}'${where}`,
    'latin1',
  );
}

function tellPending(cell: KeyCell, args: Args): Reply {
  if (args.length !== 3 && (args.length < 6 || args.length > 9)) throw syntaxError();
  const isIdle = args.length > 3 && optionOf(args[3]) === 'idle';
  const minIdleMs = isIdle ? integerOf(args[4]) : 0;
  if (isIdle && args.length < 8) throw syntaxError();
  const [first, last, size, name] = args.slice(isIdle ? 5 : 3);
  const count = args.length === 3 ? 0 : Math.max(0, integerOf(size));
  const [start, end] = args.length === 3 ? [leastId, greatestId] : idsBetween(first, last);
  const on = groupIn(cell, args[2]);
  if (on === undefined) throw noSuchGroup(args[1], args[2]);
  const { group } = on;
  if (args.length === 3) return summaryOf(group);
  const consumer = name && group.consumer(textOf(name));
  if (name !== undefined && consumer === undefined) return arrayReply([]);

  const found: PendingEntry[] = [];
  const range = group.pendingBetween(start, end, consumer?.number);
  for (let from = range.start; from < range.end && found.length < count; from += lookedAtOnce) {
    const wanted = minIdleMs > 0 ? lookedAtOnce : Math.min(lookedAtOnce, count - found.length);
    const part = group.pending({ start: from, end: Math.min(from + wanted, range.end) });
    const idle = part.filter(({ deliveredMs }) => cell.nowMs - deliveredMs >= minIdleMs);
    found.push(...(minIdleMs > 0 ? idle : part).slice(0, count - found.length));
  }
  const names = consumerNames(group, found);
  return arrayOf(found, ({ id, consumer: number, deliveredMs, deliveries }) =>
    arrayReply([
      idReply(id),
      elementReply(names.get(number) ?? ''),
      integerReply(Math.max(0, cell.nowMs - deliveredMs)),
      integerReply(deliveries),
    ]),
  );
}

function summaryOf(group: ConsumerGroup): Reply {
  const range = group.pendingBetween(leastId);
  const count = range.end - range.start;
  if (count === 0) return arrayReply([integerReply(0), nullReply, nullReply, { kind: 'null-array' }]);
  const ends = [range.start, range.end - 1].flatMap((at) => group.pendingIds({ start: at, end: at + 1 }));
  const consumers = group.consumers
    .map(({ name, number }) => [name, group.pendingCount(number)] as const)
    .filter(([, pending]) => pending > 0)
    .map(([name, pending]) => arrayReply([elementReply(name), textReply(String(pending))]));
  return arrayReply([integerReply(count), ...ends.map(idReply), arrayReply(consumers)]);
}

interface ClaimOptions {
  /** The wall-clock time from which the entry counts as idle, in milliseconds. */
  readonly deliveredMs: number;
  readonly deliveries: number | undefined;
  readonly isForced: boolean;
  readonly onlyIds: boolean;
  readonly lastId: StreamId;
}

function claim(cell: KeyCell, args: Args): Reply {
  const on = groupIn(cell, args[2]);
  if (on === undefined) throw noSuchGroup(args[1], args[2]);
  const minIdleMs = numberOf(args[4], 'Invalid min-idle-time argument for XCLAIM');
  const ids: StreamId[] = [];
  for (const arg of args.slice(5)) {
    const id = idIn(arg.toString('latin1'));
    if (id === undefined) break;
    ids.push(id);
  }
  const options = claimOptionsOf(args.slice(5 + ids.length), cell.nowMs);
  const { stream, group } = on;
  const { position } = group;
  const isAhead = options.lastId > position.lastId;
  if (isAhead) group.moveTo({ ...position, lastId: options.lastId });

  const isIdle = ({ deliveredMs }: Delivery): boolean =>
    minIdleMs <= 0 || cell.nowMs - deliveredMs >= minIdleMs;
  group.preparePending(ids);
  const claimer = new Claimer(on, textOf(args[3]), options);
  const claimed: Reply[] = [];
  for (const entry of claimedOf(stream, ids, options)) {
    const { id, fields } = entry;
    const held = group.deliveryOf(id);
    if (fields === undefined) {
      if (held !== undefined) claimer.drop(id);
    } else if (held === undefined ? options.isForced : isIdle(held)) {
      claimer.take(id, held?.deliveries ?? 1);
      claimed.push(options.onlyIds ? idReply(id) : entryReply(entry));
    }
  }
  if (isAhead) cell.put(stream);
  claimer.finish();
  return arrayReply(claimed);
}

/** The entries to return from `XCLAIM` or `XAUTOCLAIM`, truncated to the maximum reply size. */
function claimedOf(
  stream: Stream,
  ids: readonly StreamId[],
  { onlyIds }: Pick<ClaimOptions, 'onlyIds'>,
): Delivered[] {
  if (!onlyIds) return entriesOf(stream, ids, clientLimits.streamReadBytesMax);
  const there = new Set(stream.those(ids));
  return ids.map((id) => (there.has(id) ? { id, fields: [] } : { id }));
}

function claimOptionsOf(args: Args, nowMs: number): ClaimOptions {
  let [deliveredMs, deliveries, isForced, onlyIds, lastId]: [
    number,
    number | undefined,
    boolean,
    boolean,
    StreamId,
  ] = [nowMs, undefined, false, false, leastId];
  for (let index = 0; index < args.length; index++) {
    const option = optionOf(args[index]);
    const value = args[index + 1];
    const numberFor = (): number =>
      numberOf(value, `Invalid ${option.toUpperCase()} option argument for XCLAIM`);
    if (option === 'force') isForced = true;
    else if (option === 'justid') onlyIds = true;
    else if (value !== undefined && /^(?:idle|time|retrycount|lastid)$/.test(option)) {
      index++;
      if (option === 'idle') deliveredMs = nowMs - numberFor();
      else if (option === 'time') deliveredMs = numberFor();
      else if (option === 'retrycount') deliveries = numberFor();
      else lastId = idOfWord(value);
    } else {
      throw new CommandError(`ERR Unrecognized XCLAIM option '${quotedOf(args[index], Infinity)}'`, 'latin1');
    }
  }
  // Clamp the time, since the client's clock may be ahead.
  if (deliveredMs < 0 || deliveredMs > nowMs) deliveredMs = nowMs;
  if (deliveries !== undefined && deliveries < 0) deliveries = undefined;
  return { deliveredMs, deliveries, isForced, onlyIds, lastId };
}

/** Assigns entries to one consumer, which is created if it does not exist. */
class Claimer {
  #hasChanged = false;
  readonly #on: GroupOnKey;
  readonly #name: string;
  readonly #options: Pick<ClaimOptions, 'deliveredMs' | 'deliveries' | 'onlyIds'>;
  #number: number | undefined;

  constructor(
    on: GroupOnKey,
    name: string,
    options: Pick<ClaimOptions, 'deliveredMs' | 'deliveries' | 'onlyIds'>,
  ) {
    this.#on = on;
    this.#name = name;
    this.#options = options;
  }

  take(id: StreamId, before: number): void {
    this.#number ??= seeConsumer(this.#on, this.#name, 'active').number;
    const { deliveredMs, deliveries, onlyIds } = this.#options;
    const counted = deliveries ?? before + (onlyIds ? 0 : 1);
    this.#on.group.deliver(id, { consumer: this.#number, deliveredMs, deliveries: counted });
    this.#hasChanged = true;
  }

  /** Stores the changes. Even a consumer that has claimed nothing has been seen. */
  finish(): void {
    recordPoll(this.#on, this.#name);
    if (this.#hasChanged) this.#on.cell.put(this.#on.stream);
  }

  /** Removes a deleted entry from the pending list. */
  drop(id: StreamId): void {
    this.#on.group.acknowledge(id);
    this.#hasChanged = true;
  }
}

function claimNext(cell: KeyCell, args: Args): Reply {
  const minIdleMs = numberOf(args[4], 'Invalid min-idle-time argument for XAUTOCLAIM');
  const start = startOf(args[5]);
  let [count, onlyIds] = [claimedByDefault, false];
  for (let index = 6; index < args.length; index++) {
    const option = optionOf(args[index]);
    if (option === 'count' && index + 1 < args.length) {
      const wanted = integerIn(args[++index]);
      if (wanted === undefined || wanted < 1 || wanted > countMax) {
        throw new CommandError('ERR COUNT must be > 0');
      }
      count = Number(wanted);
    } else if (option === 'justid') onlyIds = true;
    else throw syntaxError();
  }
  const on = groupIn(cell, args[2]);
  if (on === undefined) throw noSuchGroup(args[1], args[2]);
  const { stream } = on;

  const options = { deliveredMs: cell.nowMs, deliveries: undefined, onlyIds };
  const claimer = new Claimer(on, textOf(args[3]), options);
  const [idle, gone]: [PendingEntry[], StreamId[]] = [[], []];
  let [next, looks] = [leastId, count * looksPerClaim];
  for (const { isThere, ...pending } of pendingFrom(on, start)) {
    if (looks-- === 0 || idle.length + gone.length === count) {
      next = pending.id;
      break;
    }
    if (!isThere) {
      claimer.drop(pending.id);
      gone.push(pending.id);
    } else if (minIdleMs <= 0 || cell.nowMs - pending.deliveredMs >= minIdleMs) idle.push(pending);
  }
  const ids = idle.map(({ id }) => id);
  const claimed = claimedOf(stream, ids, options);
  for (const { id, deliveries } of idle.slice(0, claimed.length)) claimer.take(id, deliveries);
  claimer.finish();
  return arrayReply([
    idReply(ids[claimed.length] ?? next),
    arrayReply(claimed.map((entry) => (onlyIds ? idReply(entry.id) : entryReply(entry)))),
    arrayReply(gone.map(idReply)),
  ]);
}

/** Iterates over the pending entries, beginning at `start`. The caller may remove entries during the iteration. */
function* pendingFrom(
  { stream, group }: GroupOnKey,
  start: StreamId,
): Generator<PendingEntry & { readonly isThere: boolean }> {
  for (let next: StreamId | undefined = start; next !== undefined;) {
    const range = group.pendingBetween(next);
    const part = group.pending({
      start: range.start,
      end: Math.min(range.end, range.start + claimedByDefault + 1),
    });
    const there = new Set(stream.those(part.map(({ id }) => id)));
    for (const pending of part) yield { ...pending, isThere: there.has(pending.id) };
    const last = part.at(-1);
    next = last && idAfter(last.id);
  }
}

/** The maximum `COUNT` that Redis accepts. */
const countMax = (2n ** 63n - 1n) / 16n;

function numberOf(arg: Buffer | undefined, message: string): number {
  const number = integerIn(arg);
  if (number === undefined) throw new CommandError(`ERR ${message}`);
  return Number(number);
}
