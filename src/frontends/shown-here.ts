/**
 * Holds back the answer to a change that another region has made until this one shows it, so that a client with the answer never
 * reads an older value. The record leaves that region with the answer or before, so this takes next to no time. While it is missing
 * the client gets its answer all the same, a moment later.
 */

import { compareDots, type Dot } from '../core/record/dot.ts';
import { keyBytes, keyText } from '../core/record/key-bytes.ts';
import { newestOf, type ReadOutcome } from '../replica/requests/request-outcomes.ts';
import type { Store } from './carry-out.ts';
import { clientLimits } from './client-limits.ts';

/** A key as a change has left it. */
export interface ChangedKey {
  /** Its name in the store. */
  readonly key: Uint8Array;
  /** Undefined for a key that has gone from its group, where no version tells of that. */
  readonly dot: Dot | undefined;
  readonly isGone: boolean;
}

/** Resolves once reads here show these versions or later ones, or after a moment. */
export async function untilShownHere(
  { node, after }: Pick<Store, 'node' | 'after'>,
  changes: readonly ChangedKey[],
): Promise<void> {
  /** By their records: all keys of a group come in one. */
  const awaited = new Map<string, ChangedKey>();
  for (const change of changes) {
    const record = keyText(keyBytes(node.groupOf(change.key) ?? change.key));
    if (awaited.get(record)?.isGone !== false) awaited.set(record, change);
  }
  if (awaited.size === 0) return;
  let isOver = false;
  const ends: (() => void)[] = [];
  await new Promise<void>((resolve) => {
    const missing = new Set(awaited.values());
    ends.push(after(clientLimits.shownHereMsMax, resolve));
    for (const change of awaited.values()) {
      let isWatched = false;
      const look = async (): Promise<void> => {
        const read = await node.get({ key: change.key });
        if (read.kind === 'unavailable' || isShown(read, change)) missing.delete(change);
        if (missing.size === 0) resolve();
        if (isOver || isWatched || !missing.has(change)) return;
        isWatched = true;
        ends.push(node.watch(change.key, newestOf(read), () => void look().catch(() => resolve())));
      };
      look().catch(() => resolve());
    }
  });
  isOver = true;
  for (const end of ends) end();
}

function isShown(read: ReadOutcome, { dot, isGone }: ChangedKey): boolean {
  if (isGone && read.kind === 'missing') return true;
  const shown = newestOf(read)?.dot;
  return shown !== undefined && dot !== undefined && compareDots(shown, dot) >= 0;
}
