/**
 * The declared keys that running transactions have read as missing.
 *
 * A commit can only check that such a key is missing again. If it was created and deleted meanwhile, the transaction's function may have
 * read it through the client. So a transaction runs again if any read of the same client has found the key. The reply to a command does
 * not show that, so the command also asks whether the key exists.
 */

import type { ClientSession } from './failover.ts';
import { encodeKey } from './key-path.ts';
import type { Key } from './read-result.ts';

export interface MissingRead {
  readonly key: Key;
  /** Set once a read of the same client has found the key. */
  wasSeen: boolean;
}

/** The reads of each client, by encoded key. */
const readsBySession = new WeakMap<ClientSession, Map<string, Set<MissingRead>>>();

/** Tracks the reads until the returned function is called. */
export function trackMissingReads(session: ClientSession, reads: readonly MissingRead[]): () => void {
  const readsByKey = readsBySession.get(session) ?? new Map<string, Set<MissingRead>>();
  readsBySession.set(session, readsByKey);
  const entries = reads.map((read) => [encodeKey(read.key), read] as const);
  for (const [name, read] of entries)
    readsByKey.set(name, (readsByKey.get(name) ?? new Set<MissingRead>()).add(read));
  return () => {
    for (const [name, read] of entries) {
      readsByKey.get(name)?.delete(read);
      if (readsByKey.get(name)?.size === 0) readsByKey.delete(name);
    }
  };
}

/** Records that a read has found a key. */
export function markSeen(session: ClientSession, key: Key): void {
  const readsByKey = readsBySession.get(session);
  if (readsByKey === undefined || readsByKey.size === 0) return;
  for (const read of readsByKey.get(encodeKey(key)) ?? []) read.wasSeen = true;
}

/** The tracked reads whose keys are among the arguments of a command. */
export function findMissingReads(session: ClientSession, args: readonly unknown[]): MissingRead[] {
  const readsByKey = readsBySession.get(session);
  if (readsByKey === undefined || readsByKey.size === 0) return [];
  return args.slice(1).flatMap((arg) => {
    try {
      return [...(readsByKey.get(encodeKey(arg instanceof Uint8Array ? arg : String(arg))) ?? [])];
    } catch {
      // The argument is not a valid key.
      return [];
    }
  });
}
