/**
 * Writes with `X-Unless-Newer-Than`: a version that was written before, as in a backup or an export, is written
 * again unless the key has had a later one since. A delete counts as one.
 *
 * The key is read first. Then the version is written as of some seconds ago, so that it loses against a write that
 * comes in between. Its dot tells how old it is (core/record/former-dot.ts), so that of two imports the newer version
 * wins, in whichever order they come. Unlike a condition that the owners agree on, this leaves later writes of the key
 * as quick as they were.
 */

import type { IncomingHttpHeaders } from 'node:http';
import { equalBytes } from '../../core/bytes.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import { compareWritten } from '../../core/record/former-dot.ts';
import { badRequest } from '../../core/errors.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import {
  newestOf,
  type PutRequest,
  type ReadOutcome,
  type WriteOutcome,
} from '../../replica/requests/request-outcomes.ts';
import { latestOfEntityTags } from './entity-tag.ts';
import type { Replicas } from './key-headers.ts';

export type FormerOutcome =
  | WriteOutcome
  /** Nothing was written: the key has a newer version, or had this one written again before. */
  | ({ readonly kind: 'newer'; readonly dot: Dot } & Replicas)
  /** The key has this very version, or a delete finds nothing. */
  | ({ readonly kind: 'same'; readonly dot: Dot | undefined } & Replicas);

export interface FormerWriter extends Pick<NodeApi, 'get' | 'put' | 'delete'> {
  /** Whether the key has the value already. Without it, the later time wins. */
  readonly isKnownTo?: (held: StoredRecord) => boolean;
}

/** The version that a write may not replace anything newer than. Throws `BAD_REQUEST`. */
export function formerVersionOf(headers: IncomingHttpHeaders): Dot | undefined {
  const header = headers['x-unless-newer-than'];
  if (header === undefined) return undefined;
  const dot = latestOfEntityTags(String(header));
  if (dot !== undefined) return dot;
  throw badRequest('X-Unless-Newer-Than must be the ETag under which the value was written');
}

/** Writes a version again that was written as `writtenAs`. */
export async function writeFormer(
  node: FormerWriter,
  request: PutRequest,
  { writtenAs, isDelete }: { readonly writtenAs: Dot; readonly isDelete: boolean },
): Promise<FormerOutcome> {
  const { key, client, timeoutMs } = request;
  const read = await node.get({ key, client, timeoutMs });
  const { answered, required } = read;
  if (read.kind === 'unavailable') return { kind: 'refused', code: read.code, message: read.message };
  const dot = newestOf(read)?.dot;
  if (dot !== undefined) {
    if (compareDots(dot, writtenAs) === 0) return { kind: 'same', dot, answered, required };
    const isKnown = read.record && node.isKnownTo?.(read.record);
    const order =
      isKnown === undefined ? compareWritten(firstDotOf(read) ?? dot, writtenAs) : isKnown ? 1 : -1;
    // Versions of the same time come in the order of the imports.
    const isHeld = order === 0 && !isDelete && holds(read, request);
    if (order > 0 || isHeld) return { kind: 'newer', dot, answered, required };
  }
  if (isDelete && read.kind === 'missing') return { kind: 'same', dot: undefined, answered, required };
  const write = { ...request, writtenAs, context: dot ?? request.context };
  return isDelete ? node.delete(write) : node.put(write);
}

/** The dot of a value that its owners agreed on, as if it had kept the time at which it was first written. */
function firstDotOf({ record }: Exclude<ReadOutcome, { kind: 'unavailable' }>): Dot | undefined {
  const time = record?.history?.written;
  return time && { ...time, actor: '' };
}

function holds(read: ReadOutcome, { value, contentType = '' }: PutRequest): boolean {
  if (read.kind !== 'found' || read.version.contentType !== contentType) return false;
  // Equal times are proof enough that a long collection is unchanged, and reading all of it would take long.
  return read.version.isTree === true || equalBytes(read.version.value, value);
}
