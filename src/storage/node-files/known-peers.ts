/**
 * `known-peers.json`: the latest known incarnation (`life`) of every other member, and the last known length of its log. With
 * these, a node detects a peer that restarts on an empty disk or on an old copy of its disk.
 *
 * A connection opens only after each side has saved the other side's incarnation: the handshake awaits `remember` before the first
 * frame. A peer acknowledges writes over such connections only, or after other nodes have done so. So a node that relies on an
 * acknowledgement remembers the incarnation that sent it, even after a crash, and notices when the peer's disk comes back without
 * that incarnation. If incarnations were saved in the background, both nodes could lose power before the save, and the peer's old
 * disk would go unnoticed.
 *
 * This costs one small file write for each start of a peer, outside the request path. An incarnation that is already saved delays
 * no connection. If the file can't be written, the connection still opens and a warning is logged: a full disk here must not cut
 * this node off from restarted peers.
 *
 * The length of a log changes all the time, so it is exact only in memory. It is saved in the background, at most every
 * `knownPeersSaveMs`. The exact length is used at once: it was durable at the peer before the peer reported it, so a shorter log
 * proves a rollback. A crash here loses only the last seconds, so this node may then accept an old copy of the peer's disk that
 * lacks no more than those seconds.
 *
 * A node that was removed from the nodes file misses all later writes, including deletes. So it is "marked": its log is recorded as longer
 * than any real log. If it is added again, it is treated like a node with a rolled-back disk, and must resync under a new actor id. If this
 * file is corrupt, that is reported and the file is reset: this node then merely detects fewer old disks.
 *
 *   {"format":2,"crc":"<8 hex digits>","peers":[["n2",7,523897276,"k3f9xa",0,81233],…]}
 *
 * Fields of a peer: id, incarnation, life, generation, first incarnation of the generation, entries of its
 * log (sealed-file.ts).
 */

import { isNodeId, type NodeId } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import { storageLimits } from '../storage-limits.ts';
import { isSameLife, logEntriesMax, type LoggedLife } from '../../core/node-life.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PeerIdentity } from '../../ports/transport.ts';
import { DamagedContent, readSealed, writeSealed, type SealedFile } from './sealed-file.ts';

export const knownPeersPath = 'known-peers.json';
export const knownPeersFormat = 2;
const knownPeersFile: SealedFile = {
  path: knownPeersPath,
  format: knownPeersFormat,
  field: 'peers',
  bytesMax: storageLimits.knownPeersBytesMax,
};

type PeerRow = readonly [
  id: string,
  incarnation: number,
  life: number,
  generation: string,
  since: number,
  entries: number,
];

export class KnownPeers {
  readonly #disk: Disk;
  readonly #observer: Observer;
  readonly #newest: Map<NodeId, LoggedLife>;
  /** The content of the file. */
  #durable: ReadonlyMap<NodeId, LoggedLife>;
  #saving: Promise<void> = Promise.resolve();
  /** A save that has not begun. It will include all incarnations remembered until then. */
  #nextSave: Promise<void> | undefined;
  /** When the last save began that was triggered by the growth of a peer's log. */
  #logsSavedMs = Number.NEGATIVE_INFINITY;
  #isUnsaved = false;

  private constructor(disk: Disk, observer: Observer, lives: ReadonlyMap<NodeId, LoggedLife>) {
    this.#disk = disk;
    this.#observer = observer;
    this.#newest = new Map(lives);
    this.#durable = lives;
  }

  /** Reads the known incarnations, and marks the peers that are no longer `members`. Throws if the disk can't be read. */
  static async open(options: {
    readonly disk: Disk;
    readonly members: readonly NodeId[];
    readonly observer: Observer;
    /** Called with former members before they are marked. If it throws, the start is refused. */
    readonly onGone?: (peers: readonly NodeId[]) => void;
  }): Promise<KnownPeers> {
    const { disk, members, observer, onGone } = options;
    const lives = new Map<NodeId, LoggedLife>();
    for (const [id, incarnation, life, generation, since, entries] of await load(disk, observer)) {
      if (isNodeId(id)) lives.set(id, { incarnation, life, log: { generation, since, entries } });
    }
    const peers = new KnownPeers(disk, observer, lives);
    onGone?.(peers.#unmarked(members).map(([id]) => id));
    if (peers.setMembers(members)) await peers.#saveSoon();
    return peers;
  }

  /**
   * Marks former members, and forgets the oldest of them beyond the maximum cluster size. Returns whether any was marked. The next
   * new incarnation saves the file; a restart before that marks them again.
   */
  setMembers(members: readonly NodeId[]): boolean {
    const gone = [...this.#newest].filter(([id]) => !members.includes(id));
    const unmarked = this.#unmarked(members);
    for (const [id, { incarnation, life, log }] of unmarked) {
      this.#newest.set(id, { incarnation, life, log: { ...log, entries: logEntriesMax } });
    }
    for (const [id] of gone.slice(0, -limits.membersMax)) this.#newest.delete(id);
    return unmarked.length > 0;
  }

  /** Former members that are not marked yet. */
  #unmarked(members: readonly NodeId[]): [NodeId, LoggedLife][] {
    return [...this.#newest].filter(([id, { log }]) => !members.includes(id) && log.entries < logEntriesMax);
  }

  /** The latest known incarnation of a peer, saved or about to be saved. */
  known(peer: NodeId): LoggedLife | undefined {
    return this.#newest.get(peer);
  }

  /**
   * Remembers the incarnation of a peer, unless a later incarnation is known. Returns undefined if it is saved already; otherwise a
   * `Promise` that resolves after the save, or after its failure was reported.
   */
  remember(peer: NodeId, life: LoggedLife): Promise<void> | undefined {
    const newest = this.#newest.get(peer);
    if (newest === undefined || life.incarnation > newest.incarnation) {
      this.#newest.set(peer, { incarnation: life.incarnation, life: life.life, log: life.log });
    }
    const durable = this.#durable.get(peer);
    if (durable !== undefined && isSameLife(durable, this.#newest.get(peer) ?? life)) return undefined;
    return this.#saveSoon();
  }

  /** Remembers the length of a peer's log. Other incarnations of the peer and shorter lengths are ignored. */
  logReached(peer: PeerIdentity, entries: number, nowMs: number): void {
    const newest = this.#newest.get(peer.id);
    if (newest === undefined || !isSameLife(newest, peer)) return;
    const log = entries > newest.log.entries ? { ...newest.log, entries } : newest.log;
    if (log !== newest.log) this.#newest.set(peer.id, { ...newest, log });
    const isDue = nowMs - this.#logsSavedMs >= storageLimits.knownPeersSaveMs;
    if (!isDue || this.#durable.get(peer.id)?.log.entries === log.entries) return;
    this.#logsSavedMs = nowMs;
    void this.#saveSoon();
  }

  /** Saves the log lengths that are not on disk yet. Never rejects: a failure is reported. */
  async close(): Promise<void> {
    const isSaved = (peer: NodeId, { log }: LoggedLife): boolean =>
      this.#durable.get(peer)?.log.entries === log.entries;
    await this.#saving;
    if (![...this.#newest].every(([peer, life]) => isSaved(peer, life))) await this.#saveSoon();
  }

  #saveSoon(): Promise<void> {
    this.#nextSave ??= this.#saving = this.#saving.then(() => this.#save());
    return this.#nextSave;
  }

  /** Never rejects. */
  async #save(): Promise<void> {
    this.#nextSave = undefined;
    const lives = new Map(this.#newest);
    try {
      await writeSealed(this.#disk, knownPeersFile, contentOf(lives));
      this.#durable = lives;
      this.#isUnsaved = false;
    } catch (error) {
      if (this.#isUnsaved) return;
      this.#isUnsaved = true;
      this.#observer.log(
        'warn',
        'known-peers.unsaved',
        `${knownPeersPath} could not be written (${errorMessageOf(error)}): until the file is saved, a crash would lose ` +
          "the peers' latest incarnations, and this node might not notice a peer's rolled-back disk",
      );
    }
  }
}

async function load(disk: Disk, observer: Observer): Promise<readonly PeerRow[]> {
  try {
    const content = await readSealed(disk, knownPeersFile);
    // The checksum is right, so `contentOf` has written this content.
    return content === undefined ? [] : (JSON.parse(content) as readonly PeerRow[]);
  } catch (error) {
    if (!(error instanceof DamagedContent)) throw error;
  }
  observer.log(
    'error',
    'known-peers.damaged',
    `${knownPeersPath} is corrupt and has been reset: check the disk of this node`,
  );
  return [];
}

function contentOf(lives: ReadonlyMap<NodeId, LoggedLife>): string {
  const rows = Array.from(lives, ([id, { incarnation, life, log }]): PeerRow => {
    return [id, incarnation, life, log.generation, log.since, log.entries];
  });
  return JSON.stringify(rows);
}
