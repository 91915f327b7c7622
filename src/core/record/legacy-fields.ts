/**
 * compat(level 4): before records had tagged fields, `written` and `lastTransaction` were stored as fake entries in a version's list of
 * ancestors. Such versions are still on disks and in backups.
 *
 * A fake ancestor's timestamp is the maximum timestamp minus the field's value, which makes it later than any real write. Its `actorSum`
 * identifies the field: a constant for `lastTransaction`, and a checksum of the newest real ancestor for `written`. Nodes at compatibility
 * level 1 mistake the fake ancestor for a real one, and copy it into later versions. The checksum detects such a stale `written`.
 */

import { crc32 } from '../bytes/crc32.ts';
import { wallMsMax, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import type { Ancestor, History } from './history.ts';

/** The `actorSum` that identifies `lastTransaction`. It is stored on disk, so it must never change; legacy-fields.test.ts checks this. */
const transactionMarker = 0xb64c3d5f;
/** An ancestor with a later timestamp is a fake one. */
export const realAncestorMsMax = wallMsMax / 2;
const encoder = new TextEncoder();

/** Turns the fake ancestors of a stored history into fields. */
export function decodeLegacyFields(history: History): History {
  if (history.ancestors.every(isRealAncestor)) return history;
  const ancestors = history.ancestors.filter(isRealAncestor);
  const findField = (marker: number): HlcTime | undefined => {
    const entry = history.ancestors.find(
      (ancestor) => !isRealAncestor(ancestor) && ancestor.actorSum === marker,
    );
    return entry && invertTime(entry);
  };
  return {
    ...history,
    ancestors,
    written: findField(writeTimeMarker(ancestors[0])),
    lastTransaction: findField(transactionMarker),
  };
}

/** A rewrite of that level has no `written` if it equals the timestamp of the first ancestor. That stays so if the version became a stub. */
export function withImpliedWriteTime(rewrite: History): History {
  const [repeated] = rewrite.ancestors;
  return { ...rewrite, written: repeated && { wallMs: repeated.wallMs, counter: repeated.counter } };
}

function isRealAncestor({ wallMs }: Ancestor): boolean {
  return wallMs <= realAncestorMsMax;
}

function writeTimeMarker(newest: Ancestor | undefined): number {
  const fields = newest && { wallMs: newest.wallMs, counter: newest.counter, actorSum: newest.actorSum };
  return crc32(encoder.encode(JSON.stringify(fields ?? {})));
}

/** Subtracts a timestamp from the maximum timestamp. This function is its own inverse. */
function invertTime({ wallMs, counter }: HlcTime): HlcTime {
  return { wallMs: wallMsMax - wallMs, counter };
}
