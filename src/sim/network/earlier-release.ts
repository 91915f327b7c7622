/**
 * Determines which cluster records an earlier release can read. The simulator runs the current code
 * in place of that release, so without this filter a simulated old node would accept records that the real release cannot read.
 */

import { StoreError } from '../../core/errors.ts';
import { firstLevel } from '../../core/ring/cluster-level.ts';
import { headerBytes } from '../../protocol/message-frame.ts';
import { clusterRecordKinds } from '../../protocol/cluster-record-messages.ts';

/** The fields of a cluster record that each compatibility level added. */
const fieldsByLevel: readonly (readonly string[])[] = [
  ['version', 'founding', 'members', 'owners', 'next'],
  ['level', 'followsFile', 'removed', 'settings'],
  ['regions'],
  ['lastRegions'],
  ['id'],
];
const timeoutFieldBytes = 4;

/**
 * A cluster record as sent between nodes. Above the first compatibility level, the record is nested in the field `later`. This makes a
 * release that supports only the first level reject the record.
 */
interface WireRecord {
  readonly later?: WireRecord;
  readonly level?: number;
}

/**
 * Whether a release that supports compatibility levels up to `maxLevel` can read the frame. Throws if that release would silently misread the
 * frame, because nodes must not send such a frame until every member supports a later level.
 */
export function canEarlierReleaseRead(frame: Uint8Array, maxLevel: number): boolean {
  const isRequest = frame[1] === clusterRecordKinds.request;
  if (!isRequest && frame[1] !== clusterRecordKinds.reply) return true;
  const text = new TextDecoder().decode(frame.subarray(headerBytes + (isRequest ? timeoutFieldBytes : 0)));
  const { record, accepted } = JSON.parse(text) as { readonly [name in 'record' | 'accepted']?: WireRecord };
  const records = [record, accepted].map((wireRecord) => wireRecord?.later ?? wireRecord ?? {});
  const isRejected = (wireRecord: WireRecord | undefined): boolean =>
    maxLevel === firstLevel
      ? wireRecord?.later !== undefined
      : (wireRecord?.later?.level ?? firstLevel) > maxLevel;
  if (isRejected(record) || isRejected(accepted)) return false;
  const knownFields = fieldsByLevel.slice(0, maxLevel).flat();
  const unknownField = records
    .flatMap((fields) => Object.keys(fields))
    .find((field) => !knownFields.includes(field));
  if (unknownField === undefined) return true;
  throw new StoreError(
    'INTERNAL',
    `an earlier release would silently drop the cluster record field "${unknownField}"`,
  );
}
