/**
 * Decides what becomes of a version that the former home region wrote, but had not replicated when this region took over the key
 * (`LateVersion` in core/cluster/home-regions.ts). The version is adopted unless a client has changed the key in this region since the takeover.
 *
 * Ballots cannot decide this, because a round may rewrite an unchanged value under a new ballot, and because an adoption is itself a round.
 * So the rule compares write times. An adopted value keeps its original write time, which marks it as a copy.
 *
 * An adopted value also records the region and the time of the failover as `takeover`. Rewrites and expiry updates preserve this field, and
 * a rebuild that restores an adopted value sets it too. When a hint of that region is replayed, W4 and W5 compare its timestamp with
 * `takeover` instead of `written`. The hinted write can therefore replace an adopted value that has a later timestamp. A key cannot leave
 * consensus, or change its home, until the hints from the time of the failover are delivered.
 */

import type { Checksum } from '../bytes/crc32.ts';
import { compareTimes } from '../clock/hybrid-logical-clock.ts';
import type { NodeId } from '../config.ts';
import { compareDots } from '../record/dot.ts';
import {
  actorChecksum,
  valueTime,
  lastWriteTime,
  nextHistory,
  type VersionWithHistory,
} from '../record/history.ts';
import { encodeRecord, type StoredRecord } from '../record/record.ts';
import type { Takeover } from '../record/tagged-fields.ts';
import { decodeIntent } from '../record/write-intent.ts';
import type { LateVersion } from '../cluster/home-regions.ts';

/**
 * - `adopt`: its value becomes the key's value.
 * - `override`: it loses, and the key's value must be rewritten under a higher ballot, so that it also loses in the former home region.
 * - `superseded`: it loses, and the stored version already has the higher ballot.
 */
export type FailoverOutcome = 'adopt' | 'override' | 'superseded';

/** `base` is this region's version of the key. */
export function decideFailoverOutcome(
  version: VersionWithHistory & { readonly isIntent: boolean },
  base: VersionWithHistory | undefined,
  { sinceMs, isPartOfTransaction }: Pick<LateVersion, 'sinceMs' | 'isPartOfTransaction'>,
): FailoverOutcome {
  const isDropped = isPartOfTransaction && (version.isIntent || !includesLastTransaction(base, version));
  if (base === undefined) return isDropped ? 'override' : 'adopt';
  const writeTime = lastWriteTime(base);
  // A replayed delete may keep the write time of a local ancestor (late-write.ts). An adopted value has no ancestor with its write time.
  const isInherited = base.history?.ancestors.some((ancestor) => compareTimes(ancestor, writeTime) === 0);
  const isCopy = compareTimes(writeTime, valueTime(base)) < 0 && isInherited !== true;
  const isAdopted = base.history?.takeover !== undefined && base.history.valueWritten === undefined;
  const isChangedLocally = writeTime.wallMs > sinceMs && !isCopy && !isAdopted;
  if (!isDropped && !isChangedLocally && compareTimes(lastWriteTime(version), writeTime) > 0) return 'adopt';
  return compareDots(base, version) >= 0 ? 'superseded' : 'override';
}

/**
 * The `takeover` field under which `nodeId` adopts `version`. Its time is no earlier than this region's last write of the key, so that a
 * hint is never applied twice. Undefined if `version` is not later than that time, because it then hides no write of this region.
 */
export function createTakeover(
  version: VersionWithHistory,
  base: VersionWithHistory | undefined,
  { sinceMs, nodeId }: { readonly sinceMs: number; readonly nodeId: NodeId },
): Takeover | undefined {
  const baseTime = base && (base.history?.takeover ?? lastWriteTime(base));
  const { wallMs, counter } =
    baseTime !== undefined && baseTime.wallMs >= sinceMs ? baseTime : { wallMs: sinceMs, counter: 0 };
  const takeover = { wallMs, counter, nodeSum: actorChecksum(nodeId) };
  return compareTimes(lastWriteTime(version), takeover) > 0 ? takeover : undefined;
}

/**
 * The record under which a rebuild restores a late version: a rewrite with the `takeover` field that an adoption would have set. Its dot
 * directly follows that of the version, so it loses to the same later versions. Every replica must pass the same `nodeId`.
 */
export function rewriteWithTakeover(
  record: StoredRecord,
  {
    sinceMs,
    nodeId,
    checksum,
  }: { readonly sinceMs: number; readonly nodeId: NodeId; readonly checksum: Checksum },
): StoredRecord {
  const version = record.isIntent ? decodeIntent(record).before : record;
  if (version === undefined || (version.history?.takeover?.wallMs ?? 0) >= sinceMs) return record;
  const takeover = createTakeover(version, undefined, { sinceMs, nodeId });
  if (takeover === undefined) return record;
  const { dot, value, contentType, expiresAtMs, tombstone } = version.version;
  const content = version.isStub
    ? { tombstone: true }
    : { value, contentType, expiresAtMs, tombstone, isTree: version.isTree };
  const history = { ...nextHistory(version, true), valueWritten: undefined, takeover };
  const fields = { key: version.key, dot: { ...dot, actor: `${dot.actor}~` }, history, ...content };
  return encodeRecord(fields, checksum, version.token);
}

/** Whether `base` already includes the last multi-key transaction in the history of `version`. */
function includesLastTransaction(base: VersionWithHistory | undefined, version: VersionWithHistory): boolean {
  const [baseTransaction, versionTransaction] = [
    base?.history?.lastTransaction,
    version.history?.lastTransaction,
  ];
  return (
    baseTransaction !== undefined &&
    versionTransaction !== undefined &&
    compareTimes(baseTransaction, versionTransaction) >= 0
  );
}
