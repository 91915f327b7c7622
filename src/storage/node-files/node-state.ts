/**
 * `node-state.json`: the identity and clock that a node must know before it talks to others, in one small
 * file.
 *
 * It binds the data directory to one node of one cluster, and holds the values that must never go backwards: the incarnation and the upper
 * bound of the clock. Saving replaces the file atomically (write a temporary file, fsync, rename, fsync the folder), so a crash leaves the
 * old or the new content. A corrupt file is reported as an error, and never treated as a first start: a node without its identity could
 * issue the same version id twice.
 *
 *   {"format":1,"crc":"<8 hex digits>","state":{…}}      see sealed-file.ts
 */

import type { NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import { incarnationMax } from '../../core/node-life.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Random } from '../../ports/random.ts';
import { DamagedContent, readSealed, writeSealed, type SealedFile } from './sealed-file.ts';

export interface NodeState {
  readonly nodeId: NodeId;
  readonly clusterName: string;
  readonly partitions: number;
  /** Random name of this data directory, chosen at its creation. It is part of the actor id in the versions that this node writes. */
  readonly generation: string;
  /** First incarnation of the generation, if peers knew an earlier one; 0 for the first generation. */
  readonly generationSince: number;
  /** Counts the starts of the node on this data directory. */
  readonly incarnation: number;
  /** The clock has never passed this time, and begins here after a restart. */
  readonly clockBoundWallMs: number;
  /** Upper bound of the ballots that were promised in memory, see `Store.promise`; 0 if there was no promise. */
  readonly promisedUntilWallMs: number;
  /** The latest reading that a majority of the clocks has confirmed; absent before compatibility level 5. */
  readonly confirmedWallMs?: number;
}

export const nodeStatePath = 'node-state.json';
const generationAlphabet = 'abcdefghijklmnopqrstuvwxyz0123456789';
export const nodeStateFormat = 1;

const nodeStateFile: SealedFile = {
  path: nodeStatePath,
  format: nodeStateFormat,
  field: 'state',
  bytesMax: storageLimits.nodeStateBytesMax,
};

/** Reads the state; undefined if there is no file yet. Throws `LOG_CORRUPT` or `FORMAT_UNSUPPORTED`. */
export async function loadNodeState(disk: Disk): Promise<NodeState | undefined> {
  try {
    const content = await readSealed(disk, nodeStateFile);
    return content === undefined ? undefined : parseState(content);
  } catch (error) {
    if (!(error instanceof DamagedContent)) throw error;
    if (error.format === undefined) throw damaged(`it ${error.message}`);
    const message = `${nodeStatePath} ${error.message}; this version reads format ${nodeStateFormat}`;
    throw new StoreError('FORMAT_UNSUPPORTED', message);
  }
}

/** Replaces the state; durable when it resolves. */
export async function saveNodeState(disk: Disk, state: NodeState): Promise<void> {
  await writeSealed(disk, nodeStateFile, stateText(state));
}

/** Six lower-case letters and digits. */
export function newGeneration(random: Random): string {
  return Array.from({ length: 6 }, () =>
    generationAlphabet.charAt(random.below(generationAlphabet.length)),
  ).join('');
}

/** Begins a new generation with the next incarnation, so that peers stop comparing the log with the earlier one. */
export async function beginGeneration(disk: Disk, random: Random): Promise<void> {
  const state = await loadNodeState(disk);
  if (state === undefined) return;
  const generationSince = Math.min(state.incarnation + 1, incarnationMax);
  await saveNodeState(disk, { ...state, generation: newGeneration(random), generationSince });
}

type OptionalField = 'generationSince' | 'promisedUntilWallMs';

function parseState(content: string): NodeState {
  // The checksum is right, so `stateText` has written this content.
  const state = JSON.parse(content) as Omit<NodeState, OptionalField> & Partial<NodeState>;
  const { generationSince = 0, promisedUntilWallMs = 0 } = state;
  return { ...state, generationSince, promisedUntilWallMs };
}

/**
 * compat(0.1.0): that release computes the checksum over the fields in this order, without the fields that
 * are 0 at the start.
 */
function stateText(state: NodeState): string {
  return JSON.stringify({
    nodeId: state.nodeId,
    clusterName: state.clusterName,
    partitions: state.partitions,
    generation: state.generation,
    ...(state.generationSince === 0 ? {} : { generationSince: state.generationSince }),
    incarnation: state.incarnation,
    clockBoundWallMs: state.clockBoundWallMs,
    ...(state.promisedUntilWallMs === 0 ? {} : { promisedUntilWallMs: state.promisedUntilWallMs }),
    ...((state.confirmedWallMs ?? 0) === 0 ? {} : { confirmedWallMs: state.confirmedWallMs }),
  });
}

function damaged(what: string): StoreError {
  return new StoreError(
    'LOG_CORRUPT',
    `${nodeStatePath} is corrupt: ${what}. Restore it from a backup, or move the whole data ` +
      'directory away and start empty: the other replicas then refill this node.',
  );
}
