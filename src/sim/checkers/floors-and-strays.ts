/**
 * Checks rules G2, G3, R3 and R4 of docs/internals/clocks-and-rebuilds.md while a cluster runs, by watching the calls to its stores. A check
 * at the end of the run would miss most violations, since repair restores a floor, and a later write replaces a stray.
 *
 * The checker reads only the stores' in-memory indexes, so it adds no event to the run.
 */

import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import type { NodeConfig, NodeId } from '../../core/config.ts';
import { noFloorMs } from '../../core/floor/tombstone-floor.ts';
import { packTokens } from '../../core/record/fingerprint.ts';
import type { EntryRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf, type Token } from '../../core/ring/token.ts';
import type { MergePath, Store } from '../../storage/store.ts';
import { tap, withOverrides } from '../with-overrides.ts';
import type { ReportViolation } from './violation.ts';

const guarantee = 'floors-and-strays';
const decoder = new TextDecoder();

interface Tombstone extends HlcTime {
  readonly token: Token;
  readonly partition: number;
}

interface WatchedReplica extends Pick<NodeConfig, 'id' | 'partitions'> {
  readonly store: Store;
  readonly authoritativePartitions: Set<number>;
  /** The tombstones that this incarnation has stored and its floors have yet to pass, by key. */
  readonly tombstones: Map<string, Tombstone>;
}

export class FloorChecker {
  readonly #report: ReportViolation;
  /** The floors that were last seen on each node. They outlive its process. */
  readonly #floorsByNode = new Map<NodeId, readonly number[]>();
  /** The tombstones that an authoritative replica held when its floor passed them, by key. */
  readonly #purgedTombstones = new Map<string, Tombstone>();

  constructor(report: ReportViolation) {
    this.#report = report;
  }

  /** Allows a node's floors to fall once, because its disk was exchanged. */
  forgetFloors(id: NodeId): void {
    this.#floorsByNode.delete(id);
  }

  /** Wraps a store that has just been opened. */
  watch({ id, partitions }: NodeConfig, store: Store): Store {
    const replica: WatchedReplica = {
      id,
      partitions,
      store,
      authoritativePartitions: new Set(),
      tombstones: new Map(),
    };
    this.#checkFloors(replica);
    return withOverrides(store, {
      raiseFloors: (floors) => {
        for (const floor of floors) this.#recordPurges(replica, floor);
        return tap(store.raiseFloors(floors), () => this.#checkFloors(replica));
      },
      resetFloors: () => {
        this.forgetFloors(id);
        this.#purgedTombstones.clear();
        return tap(store.resetFloors(), () => this.forgetFloors(id));
      },
      setAuthoritative: (partition, isAuthoritative) => {
        if (isAuthoritative) {
          this.#checkNoStrays(replica, partition);
          replica.authoritativePartitions.add(partition);
        } else replica.authoritativePartitions.delete(partition);
        store.setAuthoritative(partition, isAuthoritative);
      },
      mergeRun: (run, path = 'handoff') =>
        this.#watchMerge(replica, run, path, () => store.mergeRun(run, path)),
      mergeWhole: (run, path, whole) =>
        this.#watchMerge(replica, run, path, () => store.mergeWhole(run, path, whole)),
    });
  }

  #watchMerge(
    replica: WatchedReplica,
    { records }: EntryRun,
    path: MergePath,
    merge: () => ReturnType<Store['mergeRun']>,
  ): ReturnType<Store['mergeRun']> {
    const rules = records.map((record) => findRuleAgainst(replica, record, path));
    return tap(merge(), (results) => {
      for (const [index, record] of records.entries()) {
        const result = results[index];
        if (result !== undefined && 'changed' in result && result.changed)
          this.#onStored(replica, record, rules[index]);
      }
    });
  }

  #checkFloors({ id, partitions, store }: WatchedReplica): void {
    const floorsMs = Array.from({ length: partitions }, (_, partition) => store.partitionFloor(partition));
    for (const [partition, floorMs] of floorsMs.entries()) {
      const previousMs = this.#floorsByNode.get(id)?.[partition] ?? noFloorMs;
      if (floorMs >= previousMs) continue;
      const message = `G2: the floor of partition ${partition} on ${id} fell from ${previousMs} to ${floorMs}`;
      this.#report({ guarantee, key: undefined, message });
    }
    this.#floorsByNode.set(id, floorsMs);
  }

  #onStored(replica: WatchedReplica, record: StoredRecord, brokenRule: string | undefined): void {
    const { token, wallMs, counter } = record;
    if (record.version.tombstone) {
      const partition = partitionOf(token, replica.partitions);
      replica.tombstones.set(decoder.decode(record.key), { token, partition, wallMs, counter });
    } else if (brokenRule !== undefined && compareStored(replica.store, record) === 0) {
      const message = `${brokenRule}: ${replica.id} stored a version from ${wallMs}, although it was in sync up to that time`;
      this.#report({ guarantee, key: decoder.decode(record.key), message });
    }
  }

  #recordPurges(
    { store, authoritativePartitions, tombstones }: WatchedReplica,
    { partition, floorMs }: { readonly partition: number; readonly floorMs: number },
  ): void {
    if (!authoritativePartitions.has(partition)) return;
    for (const [key, tombstone] of tombstones) {
      if (tombstone.partition !== partition || tombstone.wallMs > floorMs) continue;
      tombstones.delete(key);
      if (compareStored(store, tombstone) === 0) this.#purgedTombstones.set(key, tombstone);
    }
  }

  #checkNoStrays({ id, store }: WatchedReplica, partition: number): void {
    for (const [key, tombstone] of this.#purgedTombstones) {
      if (tombstone.partition !== partition || tombstone.wallMs > store.fetchedFloor(partition)) continue;
      if ((compareStored(store, tombstone) ?? 0) >= 0) continue;
      const message = `R4: ${id} became authoritative with a version that was deleted at ${tombstone.wallMs}`;
      this.#report({ guarantee, key, message });
    }
  }
}

/** The rule that forbids the replica to store this record for an absent key, if any. */
function findRuleAgainst(
  replica: WatchedReplica,
  { token, wallMs }: StoredRecord,
  path: MergePath,
): 'G3' | 'R3' | undefined {
  const { store, partitions, authoritativePartitions } = replica;
  const partition = partitionOf(token, partitions);
  if (wallMs > store.partitionFloor(partition) || path === 'hand-back' || store.recordBytes(token) > 0)
    return undefined;
  if (authoritativePartitions.has(partition)) return 'G3';
  // A store does not know where a repair comes from. If one brings a stray, the check of R4 finds it.
  return path !== 'handoff' && wallMs <= store.fetchedFloor(partition) ? 'R3' : undefined;
}

/** Compares the timestamp of the key's stored version with that of `version`; undefined if no readable version is stored. */
function compareStored(store: Store, version: HlcTime & { readonly token: Token }): number | undefined {
  const fingerprints = store.fingerprints(packTokens([version]));
  if (fingerprints instanceof Promise) {
    // Only a closed store answers with a promise, which it rejects.
    fingerprints.catch(() => undefined);
    return undefined;
  }
  const stored = fingerprints.timeAt(0);
  return stored.wallMs === 0 ? undefined : compareTimes(stored, version);
}
