/**
 * Provides read-your-writes for writes that are forwarded to their key's home region. The reply to the client is delayed until the write
 * has replicated back to this region, so that the client never reads an older value afterwards. The wait is usually negligible, since the
 * home region sends the record no later than its own response. If the record does not arrive within `readYourWritesMsMax`, the client gets its
 * reply anyway.
 */

import { compareDots, type Dot } from '../../core/record/dot.ts';
import { keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import { newestVersionOf, type ReadOutcome } from '../../replica/requests/api/request-outcomes.ts';
import type { NodeAccess } from '../operations/execute-operation.ts';
import { clientLimits } from '../client-limits.ts';

/** A key's state after a write. */
export interface WrittenKey {
  /** The key in its stored form. */
  readonly key: Uint8Array;
  /**
   * The id of the written version. It is undefined if the key was deleted from a key group, since such a delete
   * leaves no tombstone.
   */
  readonly dot: Dot | undefined;
  readonly isDeleted: boolean;
}

/** Resolves once local reads return these versions or later ones, or after the timeout. */
export async function waitUntilVisible(
  { node, after }: Pick<NodeAccess, 'node' | 'after'>,
  changes: readonly WrittenKey[],
): Promise<void> {
  /** Waiting for one key per record is enough, since all keys of a key group arrive in one record. */
  const changesByRecord = new Map<string, WrittenKey>();
  for (const change of changes) {
    const recordKey = keyToString(keyBytes(node.groupOf(change.key) ?? change.key));
    if (changesByRecord.get(recordKey)?.isDeleted !== false) changesByRecord.set(recordKey, change);
  }
  if (changesByRecord.size === 0) return;
  let isDone = false;
  const cleanups: (() => void)[] = [];
  await new Promise<void>((resolve) => {
    const pending = new Set(changesByRecord.values());
    cleanups.push(after(clientLimits.readYourWritesMsMax, resolve));
    for (const change of changesByRecord.values()) {
      let isWatched = false;
      const checkVisible = async (): Promise<void> => {
        const read = await node.get({ key: change.key });
        if (read.kind === 'unavailable' || isVisible(read, change)) pending.delete(change);
        if (pending.size === 0) resolve();
        if (isDone || isWatched || !pending.has(change)) return;
        isWatched = true;
        cleanups.push(
          node.watch(change.key, newestVersionOf(read), () => void checkVisible().catch(() => resolve())),
        );
      };
      checkVisible().catch(() => resolve());
    }
  });
  isDone = true;
  for (const cleanup of cleanups) cleanup();
}

function isVisible(read: ReadOutcome, { dot, isDeleted }: WrittenKey): boolean {
  if (isDeleted && read.kind === 'missing') return true;
  const localDot = newestVersionOf(read)?.dot;
  return localDot !== undefined && dot !== undefined && compareDots(localDot, dot) >= 0;
}
