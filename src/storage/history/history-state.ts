/** `history.json`: how far back a store's history (log-history.ts) reaches. */

import type { Disk } from '../../ports/disk.ts';
import { readChecksummed, writeChecksummed, type ChecksummedFile } from '../node-files/checksummed-file.ts';

export interface HistoryState {
  readonly startMs: number;
  /** See `HistoryPolicy.basis`. */
  readonly basis: string;
  /** The number of files that were retired after the start. It reveals a file that somebody has deleted. */
  readonly fileCount: number;
}

const historyFile: ChecksummedFile = {
  path: 'history.json',
  format: 1,
  field: 'state',
  bytesMax: 1024 * 1024,
};

export async function readHistoryState(disk: Disk): Promise<HistoryState | 'absent' | 'unreadable'> {
  try {
    const text = await readChecksummed(disk, historyFile);
    return text === undefined ? 'absent' : (JSON.parse(text) as HistoryState);
  } catch {
    return 'unreadable';
  }
}

/** Resolves once the state is durable. */
export function writeHistoryState(disk: Disk, state: HistoryState): Promise<void> {
  return writeChecksummed(disk, historyFile, JSON.stringify(state));
}

/** Ends the history durably. Its files are then leftovers. */
export async function removeHistoryState(disk: Disk): Promise<void> {
  await disk.remove(historyFile.path);
  await disk.syncDirectory('');
}
