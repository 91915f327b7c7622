/**
 * The declared keys that running transactions have read as missing.
 *
 * A commit can only check that such a key is missing again. If it was created and deleted meanwhile, the transaction's function may have
 * read it with `Client.command`. So such a command also asks whether the key exists, and a transaction whose key did runs again.
 */

import type { ClientSession } from './failover.ts';
import { encodeKey } from './key-path.ts';
import type { Key } from './read-result.ts';

export interface MissingRead {
  readonly key: Key;
  /** Set once a command of the same client has found the key. */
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
