/**
 * compat(level 4): before records had tagged fields, `written` and `lastTransaction` were stored as fake entries in a version's list of
 * ancestors. Nodes write this format until the cluster reaches compatibility level 5, and must always be able to read it.
 *
 * A fake ancestor's timestamp is the maximum timestamp minus the field's value, which makes it later than any real write. Its `actorSum`
 * identifies the field: a constant for `lastTransaction`, and a checksum of the newest real ancestor for `written`. Nodes at compatibility
 * level 1 mistake the fake ancestor for a real one, and copy it into later versions. The checksum detects such a stale `written`.
 */

import { crc32 } from '../bytes/crc32.ts';
import { compareTimes, wallMsMax, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import type { Ancestor, History } from './history.ts';

/** The `actorSum` that identifies `lastTransaction`. It is stored on disk, so it must never change; hidden-fields.test.ts checks this. */
const transactionMark = 0xb64c3d5f;
/** An ancestor with a later timestamp is a fake one. */
export const attemptMsMax = wallMsMax / 2;
const encoder = new TextEncoder();

/** Encodes the fields as fake ancestors, keeping at most `countMax` ancestors in total. `valueWritten` is dropped. */
export function hideFields(history: History, countMax: number): History {
  const { isRewrite, written, lastTransaction } = history;
  const [newest, ...older] = history.ancestors;
  const ancestors = newest === undefined ? [] : [newest];
  const isImplied =
    isRewrite && written !== undefined && newest !== undefined && compareTimes(written, newest) === 0;
  if (written !== undefined && !isImplied)
    ancestors.push({ ...fromTheEnd(written), actorSum: markOf(newest) });
  if (lastTransaction !== undefined)
    ancestors.push({ ...fromTheEnd(lastTransaction), actorSum: transactionMark });
  ancestors.push(...older);
  const isWhole = history.isComplete && ancestors.length <= countMax;
  return { ancestors: ancestors.slice(0, countMax), isComplete: isWhole, isRewrite };
}

/** Turns the fake ancestors of a stored history into fields. */
export function revealFields(history: History): History {
  if (history.ancestors.every(isTrue)) return history;
  const ancestors = history.ancestors.filter(isTrue);
  const marked = (mark: number): HlcTime | undefined => {
    const entry = history.ancestors.find((each) => !isTrue(each) && each.actorSum === mark);
    return entry && fromTheEnd(entry);
  };
  return {
    ...history,
    ancestors,
    written: marked(markOf(ancestors[0])),
    lastTransaction: marked(transactionMark),
  };
}

function isTrue({ wallMs }: Ancestor): boolean {
  return wallMs <= attemptMsMax;
}

function markOf(newest: Ancestor | undefined): number {
  const named = newest && { wallMs: newest.wallMs, counter: newest.counter, actorSum: newest.actorSum };
  return crc32(encoder.encode(JSON.stringify(named ?? {})));
}

/** Subtracts a timestamp from the maximum timestamp. This function is its own inverse. */
function fromTheEnd({ wallMs, counter }: HlcTime): HlcTime {
  return { wallMs: wallMsMax - wallMs, counter };
}
