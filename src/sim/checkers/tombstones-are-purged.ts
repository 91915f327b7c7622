/**
 * Checks that tombstones are purged. The check applies once repair has finished and the floor has passed the last delete.
 * No node may then hold a tombstone, and after compaction no log file may contain one.
 */

import type { NodeId } from '../../core/config.ts';
import type { Violation } from './violation.ts';

const guarantee = 'tombstones-go';

/** The tombstones that remain on a node. */
export interface NodeTombstones {
  readonly node: NodeId;
  /** Keys with a tombstone in the index. */
  readonly tombstoneKeys: readonly string[];
  /** Log files that still contain a deleted key, as pairs of file and key. */
  readonly logEntries: readonly { readonly file: string; readonly key: string }[];
}

export function checkTombstonesPurged(input: { readonly nodes: readonly NodeTombstones[] }): Violation[] {
  return input.nodes.flatMap(({ node, tombstoneKeys, logEntries }) => [
    ...tombstoneKeys.map((key) => ({ guarantee, key, message: `${node} still holds a tombstone` })),
    ...logEntries.map(({ file, key }) => ({
      guarantee,
      key,
      message: `${node} still has entries of the deleted key in ${file}`,
    })),
  ]);
}
