/** Parses stream ids in command arguments, with the error messages of Redis. */

import { greatestId, idAfter, idIn, leastId, type StreamId } from '../../values/streams/stream-id.ts';
import { CommandError } from '../protocol/reply.ts';

/** Parses the id of a single entry. */
export function idOfWord(arg: Buffer | undefined): StreamId {
  const id = arg && idIn(arg.toString('latin1'));
  if (id === undefined) throw invalidId();
  return id;
}

/** Parses an id. Also accepts `-` and `+` for the minimum and maximum id. */
export function idOrEndOf(arg: Buffer | undefined): StreamId {
  const { id, isOpen } = endOfInterval(arg, 'least');
  if (isOpen) throw invalidId();
  return id;
}

/** Parses an interval into its first and last id, both inclusive. A leading `(` in an argument makes that bound exclusive. */
export function idsBetween(
  first: Buffer | undefined,
  last: Buffer | undefined,
): readonly [first: StreamId, last: StreamId] {
  return [startOf(first), endOf(last)];
}

export function startOf(arg: Buffer | undefined): StreamId {
  const { id, isOpen } = endOfInterval(arg, 'least');
  const start = isOpen ? idAfter(id) : id;
  if (start === undefined) throw new CommandError('ERR invalid start ID for the interval');
  return start;
}

function endOf(arg: Buffer | undefined): StreamId {
  const { id, isOpen } = endOfInterval(arg, 'greatest');
  if (isOpen && id === leastId) throw new CommandError('ERR invalid end ID for the interval');
  return isOpen ? id - 1n : id;
}

function endOfInterval(
  arg: Buffer | undefined,
  otherwise: 'least' | 'greatest',
): { readonly id: StreamId; readonly isOpen: boolean } {
  const text = arg?.toString('latin1') ?? '';
  if (text === '-' || text === '+') return { id: text === '-' ? leastId : greatestId, isOpen: false };
  const isOpen = text.length > 1 && text.startsWith('(');
  const id = idIn(isOpen ? text.slice(1) : text, otherwise);
  if (id === undefined) throw invalidId();
  return { id, isOpen };
}

function invalidId(): CommandError {
  return new CommandError('ERR Invalid stream ID specified as stream command argument');
}
