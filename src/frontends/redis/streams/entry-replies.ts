/** Converts stream entries and ids to replies. */

import { formatStreamId, type StreamId } from '../../values/streams/stream-id.ts';
import type { StreamEntry } from '../../values/streams/stream.ts';
import { elementReply } from '../collections/elements.ts';
import { arrayReply, textReply, type Reply } from '../protocol/reply.ts';

export function idReply(id: StreamId): Reply {
  return textReply(formatStreamId(id));
}

/** The reply for an entry. A deleted entry has null in place of its fields. */
export function entryReply({
  id,
  fields,
}: {
  readonly id: StreamId;
  readonly fields?: StreamEntry['fields'];
}): Reply {
  return arrayReply([
    idReply(id),
    fields === undefined ? { kind: 'null-array' } : arrayReply(fields.map(elementReply)),
  ]);
}
