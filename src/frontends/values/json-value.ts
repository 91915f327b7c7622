/**
 * Collections as JSON, for HTTP reads.
 *
 * Fields, members, items and names are shown as text if they are valid UTF-8. Other bytes, and text that itself begins with
 * `base64:`, are shown as `base64:…`, so that no two names look the same.
 */

import { keyNameOf } from './json-key.ts';
import { decodeCollection, kinds, type Collection, type StoredValue } from './collection-codec.ts';
import type { Hash } from './collections/hash.ts';
import type { BinaryText } from './text-codec.ts';
import { contentOfStream } from './streams/stream-content.ts';
import { textOfId } from './streams/stream-id.ts';
import type { Stream } from './streams/stream.ts';

export interface ShownForm {
  /** True for a collection, whose form depends on `Accept`. */
  readonly isCollection: boolean;
  readonly isJson: boolean;
}

export interface ShownValue extends StoredValue, ShownForm {}

/** A value from a read. A large collection may already have its JSON, which was built incrementally. */
export interface ReadValue extends StoredValue {
  readonly json?: Uint8Array | undefined;
}

/** The form in which a value of this type is shown, if its bytes are valid for the type. */
export function shownFormOf(contentType: string, accept = ''): ShownForm {
  const isCollection = kinds.has(contentType);
  const types = isCollection
    ? accept.split(',').map((range) => range.split(';', 1)[0]?.trim().toLowerCase())
    : [];
  return { isCollection, isJson: isCollection && !types.includes(contentType) };
}

/**
 * A value as an HTTP client gets it: a collection as JSON, unless `accept` names its stored type, and any other value unchanged.
 */
export function shownValueOf({ value, contentType, json: made }: ReadValue, accept = ''): ShownValue {
  if (made !== undefined) {
    return { value: made, contentType: 'application/json', isCollection: true, isJson: true };
  }
  const collection = decodeCollection({ value, contentType });
  if (collection === undefined) return { value, contentType, isCollection: false, isJson: false };
  const form = shownFormOf(contentType, accept);
  if (!form.isJson) return { value, contentType, ...form };
  const json = Buffer.from(jsonOf(collection));
  return { value: json, contentType: 'application/json', ...form };
}

/**
 * A hash is an object, a set or list an array, and a sorted set an array of `[member, score]` in its order.
 * Infinite scores are the strings `"inf"` and `"-inf"`. A stream is an object with its entries, metadata and consumer groups.
 */
export function jsonOf(collection: Collection): string {
  switch (collection.kind) {
    case 'hash': {
      // Written by hand because an object would put fields that look like numbers first.
      const fields = Array.from(collection, ([field, value]) => `${ofText(field)}:${ofText(value)}`);
      return `{${fields.join()}}`;
    }
    case 'set':
      return `[${Array.from(collection.keys(), ofText).join()}]`;
    case 'zset': {
      const members = Array.from(collection, ([member, score]) => `[${ofText(member)},${ofScore(score)}]`);
      return `[${members.join()}]`;
    }
    case 'list':
      return `[${Array.from(collection, ofText).join()}]`;
    case 'stream':
      return JSON.stringify(streamJson(collection));
  }
}

/** The expiries of a hash as an object, with the fields written as `jsonOf` writes them. */
export function expiriesJsonOf({ expiries }: Hash): string {
  return `{${Array.from(expiries, ([field, atMs]) => `${ofText(field)}:${atMs}`).join()}}`;
}

/** A stream with its groups, as exports keep it. */
interface StreamJson {
  /** Id and fields of each entry: alternating names and values. */
  readonly entries: readonly (readonly [id: string, fields: readonly string[]])[];
  readonly last_id: string;
  readonly max_deleted_id: string;
  readonly entries_added: number;
  readonly groups: readonly {
    readonly name: string;
    readonly last_id: string;
    readonly entries_read: number | null;
    readonly consumers: readonly (readonly [name: string, seenMs: number])[];
    readonly pending: readonly (readonly [
      id: string,
      consumer: string,
      deliveredMs: number,
      deliveries: number,
    ])[];
  }[];
}

function streamJson(stream: Stream): StreamJson {
  const { entries, groups, lastId, maxDeletedId, entriesAdded } = contentOfStream(stream);
  return {
    entries: entries.map(({ id, fields }) => [textOfId(id), fields.map(shownText)]),
    last_id: textOfId(lastId),
    max_deleted_id: textOfId(maxDeletedId),
    entries_added: entriesAdded,
    groups: groups.map((group) => ({
      name: shownText(group.name),
      last_id: textOfId(group.lastId),
      entries_read: group.entriesRead ?? null,
      consumers: group.consumers.map(({ name, seenMs }) => [shownText(name), seenMs]),
      pending: group.pending.map(({ id, consumer, deliveredMs, deliveries }) => [
        textOfId(id),
        shownText(consumer),
        deliveredMs,
        deliveries,
      ]),
    })),
  };
}

function ofText(text: BinaryText): string {
  return JSON.stringify(shownText(text));
}

function shownText(text: BinaryText): string {
  // Fast path: ASCII needs no decoding.
  if (!/[\x80-\xff]/.test(text) && !text.startsWith('base64:')) return text;
  return keyNameOf(Buffer.from(text, 'latin1'));
}

function ofScore(score: number): string {
  if (Number.isFinite(score)) return String(score);
  return score > 0 ? '"inf"' : '"-inf"';
}
