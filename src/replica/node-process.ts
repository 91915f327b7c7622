/**
 * The life cycle of a node's process: the order in which its components are opened and closed, and the in-process restart after its disk
 * turns out to be an old copy.
 *
 * The server (`server/compose-node.ts`) and the simulator (`sim/sim-node.ts`) both start their nodes with this module, so simulated crashes
 * hit the same sequence as in production.
 *
 * One process may run several incarnations of its node, called "lives" in the code. When a peer reveals that the disk was lost or rolled
 * back, the store stays open, but the node and its connections are re-created. So no message of the old incarnation can be mistaken for a
 * message of the new incarnation.
 *
 * The cluster record is the versioned membership and settings on which the members agree. A node "vouches" for a partition if it has lost
 * no acknowledged write there, so that its "not found" is authoritative.
 */

import type { NodeConfig, NodeId } from '../core/config.ts';
import { errorMessageOf, StoreError } from '../core/errors.ts';
import { presetClusterId } from '../core/ring/cluster-id.ts';
import { firstLevel, levelFor } from '../core/ring/cluster-level.ts';
import { describeKnownLife, describeLife, type NodeLife } from '../core/node-life.ts';
import { createDeferred } from '../core/open-promise.ts';
import {
  foundingRecord,
  foundingVersion,
  placementOfRecord,
  type ClusterMember,
  type ClusterRecord,
  type RecordHead,
} from '../core/ring/cluster-record.ts';
import { ownedPartitions } from '../core/ring/owned-partitions.ts';
import { computePlacement } from '../core/ring/placement.ts';
import type { RegionNode } from '../core/ring/regions.ts';
import type { Disk } from '../ports/disk.ts';
import type { Admission, Introduction, PeerPlace, Transport } from '../ports/transport.ts';
import { ClusterFile, type ClusterState } from '../storage/node-files/cluster-file.ts';
import { KnownPeers } from '../storage/node-files/known-peers.ts';
import { beginGeneration } from '../storage/node-files/node-state.ts';
import type { Store } from '../storage/store.ts';
import { vouchedAtStart } from './vouching.ts';
import type { NodeOptions } from './node-options.ts';
import { DynamoNode } from './node.ts';
import { ClusterIdentity } from './peers/cluster-identity.ts';
import { LifeAdmission } from './peers/life-admission.ts';
import { loadOwnState, NodeIdentity } from './peers/node-identity.ts';

/** The connections to peers and clients, which are re-created for each incarnation. */
export interface LifePorts {
  readonly transport: Transport;
  /** Starts to accept clients once the node serves, and adds the matching shutdown to `opened`. */
  readonly openToClients: (node: DynamoNode, opened: ClosingOrder) => Promise<void>;
}

/** The machine that a node runs on: its configuration, its ports and its own start-up steps. */
export interface Machine extends Pick<
  NodeOptions,
  'clock' | 'random' | 'observer' | 'checksum' | 'program' | 'speaks' | 'tracing'
> {
  /** Lists the initial members. Members that joined later are only in the cluster record. */
  readonly config: NodeConfig;
  /** The address of a member in the configuration; it wins over the address in the cluster record. */
  readonly placeOf: (id: NodeId) => Pick<ClusterMember, 'address' | 'clients'> | undefined;
  /** The record with which a node joins a cluster. A disk that already has a record keeps its own. */
  readonly joined?: ClusterRecord | undefined;
  readonly disk: Disk;
  /** Locks the data directory for this process, or refuses the start. Adds the unlock to `opened`. */
  readonly claimDisk: (opened: ClosingOrder) => Promise<void>;
  /** Converts the data files of an earlier release. This may start a new disk generation. */
  readonly convertData?: () => Promise<void>;
  readonly openStore: () => Promise<Store>;
  readonly portsFor: (life: {
    readonly self: Introduction;
    readonly admission: Admission;
    /** The cluster record at the start of this incarnation. */
    readonly record: ClusterRecord;
    /** The other members. */
    readonly peers: readonly PeerPlace[];
  }) => LifePorts;
  /** The process must exit: another process has its node id, or the next incarnation can't start. */
  readonly onFatal: (reason: string) => void;
  /** The node has left the cluster, or was removed, so the process must exit. `onFatal` by default. */
  readonly onGone?: (reason: string) => void;
}

/** Refuses the start of a node whose disk belongs to a former member. */
export class FormerMember extends StoreError {
  constructor(reason: string) {
    const remedy =
      'To add it again, start it with --join and an empty data directory, or without --join if its whole region is being re-created';
    super('CONFIG_INVALID', `${reason}. ${remedy}; this data directory can't be used`);
  }
}

export class NodeProcess {
  readonly #machine: Machine;
  readonly #store: Store;
  readonly #knownPeers: KnownPeers;
  readonly #clusterFile: ClusterFile;
  readonly #clusterIdentity: ClusterIdentity;
  /** Components that stay open until the process stops. */
  readonly #processParts: ClosingOrder;
  /** Components of the current incarnation. */
  readonly #lifeParts = new ClosingOrder();
  #node: DynamoNode | undefined;
  /** The switch to the next incarnation, if it is in progress. Never rejects. */
  #changing: Promise<void> = Promise.resolve();
  #isStopping = false;

  private constructor(
    machine: Machine,
    processParts: ClosingOrder,
    parts: { readonly store: Store; readonly knownPeers: KnownPeers; readonly clusterFile: ClusterFile },
  ) {
    this.#machine = machine;
    this.#processParts = processParts;
    this.#store = parts.store;
    this.#knownPeers = parts.knownPeers;
    this.#clusterFile = parts.clusterFile;
    this.#clusterIdentity = new ClusterIdentity(parts.knownPeers, machine.observer);
  }

  /** Resolves once the node serves. A failed start leaves neither a lock nor a port behind. */
  static async start(machine: Machine): Promise<NodeProcess> {
    const { config, disk, random, observer, joined } = machine;
    const processParts = new ClosingOrder();
    try {
      await machine.claimDisk(processParts);
      // Checks that can refuse the start come first. The store refuses data of a newer version without changing it.
      let previous = await loadOwnState(disk, config);
      const clusterFile = await ClusterFile.open(disk);
      const gone = clusterFile.state?.gone;
      if (gone !== undefined) throw new FormerMember(gone);
      if (machine.convertData !== undefined) {
        await machine.convertData();
        previous = await loadOwnState(disk, config);
      }
      const store = await machine.openStore();
      processParts.add(() => store.close());
      if (clusterFile.isDamaged) {
        const message =
          'cluster.json is corrupt: all partitions are synced again, and a membership vote may have been lost';
        observer.log('warn', 'cluster-file.rejected', message);
        // A new disk generation tells the other members that this node may have forgotten a vote.
        await beginGeneration(disk, random);
        previous = await loadOwnState(disk, config);
      }
      if (joined !== undefined && clusterFile.state?.record === undefined) {
        // The nodes file of a joining node may differ from the list of members.
        await clusterFile.update(() => ({ record: { ...joined, followsFile: false }, vouched: new Set() }));
      }
      const { logEntries } = store.status();
      const { foundingLevel, upgrade } = config;
      if (
        clusterFile.state === undefined &&
        logEntries === 0 &&
        foundingLevel !== firstLevel &&
        upgrade !== 'manual'
      ) {
        // Until the members choose a cluster record, this `head` (version and compatibility level) shows that no earlier release has used
        // this disk.
        const head = { version: foundingVersion, level: foundingLevel ?? firstLevel };
        await clusterFile.update((state) => ({ ...state, head }));
      }
      const identity = await NodeIdentity.open({ disk, config, random, previous, logEntries });
      const { record } = clusterFile.state ?? {};
      const members = (record === undefined ? config.members : letInBy(record)).map((member) => member.id);
      const onGone = (peers: readonly NodeId[]): void => refuseLosingCopies(config, clusterFile.state, peers);
      const knownPeers = await KnownPeers.open({ disk, members, observer, onGone });
      processParts.add(() => knownPeers.close());
      const process = new NodeProcess(machine, processParts, { store, knownPeers, clusterFile });
      processParts.add(() => process.#endLife());
      await process.#serveAs(identity);
      return process;
    } catch (error) {
      await processParts.closeAll();
      throw error;
    }
  }

  /** The running node; undefined during the switch to the next incarnation. */
  get node(): DynamoNode | undefined {
    return this.#node;
  }

  /**
   * Hands the advertised address to another node, answers the requests in flight, closes the store with a checkpoint, and releases the
   * disk.
   */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#changing;
    await this.#node?.naming.handOver();
    await this.#processParts.closeAll();
  }

  async #serveAs(identity: NodeIdentity): Promise<void> {
    const { config, clock, onFatal, portsFor, placeOf } = this.#machine;
    const [file, knownPeers, cluster] = [this.#clusterFile, this.#knownPeers, this.#clusterIdentity];
    const { self } = identity;
    // A peer may reject this incarnation during start-up. The switch to the next incarnation then waits until the start-up is complete.
    const begun = createDeferred<void>();
    const admission = new LifeAdmission({
      self,
      memory: knownPeers,
      cluster,
      monotonicNow: () => clock.monotonicNow(),
      events: {
        onRolledBack: (by, known) => {
          this.#changing = begun.promise.then(() => this.#changeLife(identity, by, known));
        },
        onIdInUse: onFatal,
      },
    });
    const founded = foundingRecord(
      config.members.map((member) => ({ ...member, ...(placeOf(member.id) ?? nowhere) })),
      { partitions: config.partitions, replicas: config.quorum.n, ...headOf(file.state, config) },
    );
    const record = file.state?.record ?? founded;
    cluster.follow(record);
    await this.#noteVouched(record);
    const peersOf = (present: ClusterRecord): PeerPlace[] => [
      ...[...present.members, ...(present.removed ?? [])]
        .filter(({ id }) => id !== config.id)
        .map(({ id, address }) => ({ id, address: placeOf(id)?.address ?? address })),
      ...(present.regions?.others ?? []).flatMap(({ nodes, founding }) =>
        nodes.map((node) => ({ ...node, founding })),
      ),
    ];
    const { transport, openToClients } = portsFor({ self, admission, record, peers: peersOf(record) });
    const node = new DynamoNode({
      ...this.#machine,
      identity,
      isNew: file.state?.head?.version === foundingVersion,
      store: this.#store,
      transport,
      members: {
        file,
        founded,
        onGone: (reason) => void this.#leave(reason),
        diskOf: (peer) => knownPeers.known(peer)?.log.generation,
        adoptedId: () => cluster.id,
        onRecord: (next) => {
          cluster.follow(next);
          knownPeers.setMembers(letInBy(next).map(({ id }) => id));
          transport.setPeers(peersOf(next), next);
        },
      },
      onPeerLog: (peer, logEntries) => admission.logReached(peer, logEntries),
    });
    this.#lifeParts.add(() => node.stop());
    await node.start();
    await openToClients(node, this.#lifeParts);
    this.#node = node;
    begun.resolve();
  }

  /** Stops this node permanently, and marks its disk: a restart with it would bring back deleted keys. */
  async #leave(reason: string): Promise<void> {
    const { observer, onFatal, onGone = onFatal } = this.#machine;
    try {
      await this.#clusterFile.update((state) => ({ ...state, gone: reason }));
    } catch (error) {
      observer.log('error', 'cluster-file.not-saved', `cluster.json: ${errorMessageOf(error)}`);
    }
    onGone(reason);
  }

  /** Saves the partitions for which this node vouches. An edited nodes file may have given it other partitions. */
  async #noteVouched(record: ClusterRecord): Promise<void> {
    const { config, observer } = this.#machine;
    const file = this.#clusterFile;
    const vouched = vouchedAtStart(
      file.state?.vouched,
      placementOfRecord(record, config.quorum.n),
      config.id,
    );
    try {
      await file.update((state) => ({ ...state, vouched }));
    } catch (error) {
      // A disk that refuses writes may still serve reads.
      observer.log('warn', 'cluster-file.not-saved', `cluster.json: ${errorMessageOf(error)}`);
    }
  }

  async #endLife(): Promise<void> {
    this.#node = undefined;
    await this.#lifeParts.closeAll();
  }

  /** Handles a disk that was lost or rolled back: the node continues as a new actor that vouches for nothing. */
  async #changeLife(identity: NodeIdentity, by: NodeId, known: NodeLife): Promise<void> {
    if (this.#isStopping) return;
    const { observer, onFatal } = this.#machine;
    observer.log(
      'error',
      'node.rolled-back',
      `the data directory was lost or set back to an older copy: this is ${describeLife(identity.self)}, ` +
        `but ${by} has met ${describeKnownLife(known, identity.self)}. It continues as a new actor, and its ` +
        'replies do not count toward read quorums until it is in sync with the other replicas',
    );
    try {
      await this.#endLife();
      const next = await beginNextLife(identity, this.#store, known);
      if (this.#isStopping) return;
      await this.#serveAs(next);
      observer.log('info', 'node.restarted', `the node is serving again, as ${describeLife(next.self)}`, {
        incarnation: next.incarnation,
      });
    } catch (error) {
      onFatal(`it cannot restart as a new incarnation: ${errorMessageOf(error)}`);
    }
  }
}

/**
 * Refuses a nodes file that drops every replica that some keys may have had. No node could fetch the records of these keys, and this node
 * would report that they don't exist.
 */
function refuseLosingCopies(
  config: NodeConfig,
  state: ClusterState | undefined,
  gone: readonly NodeId[],
): void {
  const { members, partitions, quorum, id } = config;
  if (state === undefined || state.record !== undefined || gone.length < quorum.n) return;
  const placement = computePlacement({ members, partitions, replicas: quorum.n, epoch: foundingVersion });
  const isGaining = ownedPartitions(placement, id).some(({ partition }) => !state.vouched.has(partition));
  if (!isGaining) return;
  const names = gone.join(', ');
  throw new StoreError(
    'CONFIG_INVALID',
    `the nodes file no longer lists ${names}, and ${gone.length === 1 ? 'it' : 'they'} may have the only copies of some ` +
      `keys (n is ${quorum.n}). List ${names} again and start all nodes, then run "mini-dynamo leave ${gone.join(' ')}", or ` +
      '"mini-dynamo remove" if a disk is lost',
  );
}

/** The chosen version and compatibility level of the cluster, while the nodes file still determines its members. */
function headOf(
  state: ClusterState | undefined,
  { foundingLevel }: Pick<NodeConfig, 'foundingLevel'>,
): RecordHead {
  const head = state?.head ?? { version: foundingVersion, level: foundingLevel ?? firstLevel };
  const isPreset = head.version === foundingVersion && head.level >= levelFor.clusterIds;
  return isPreset ? { ...head, id: presetClusterId } : head;
}

/** The nodes that may connect: members, removed members that may come back, and the nodes of other regions. */
function letInBy({ members, removed = [], regions }: ClusterRecord): readonly RegionNode[] {
  return [...members, ...removed, ...(regions?.others ?? []).flatMap(({ nodes }) => nodes)];
}

/** The address of a member that is only simulated. */
const nowhere = { address: '', clients: '' };

/** The closing steps of opened parts, run in reverse order. */
export class ClosingOrder {
  readonly #opened: (() => Promise<void>)[] = [];

  /** Adds a step that runs before all earlier ones. */
  add(close: () => Promise<void>): void {
    this.#opened.push(close);
  }

  /** Runs the remaining steps; a second call does nothing. */
  async closeAll(): Promise<void> {
    for (let close = this.#opened.pop(); close !== undefined; close = this.#opened.pop()) await close();
  }
}

/**
 * Starts an incarnation later than `known`, an incarnation that a peer has seen but this disk has no record of. The node of the previous
 * incarnation must have stopped.
 *
 * The order matters. The store first records durably that this node vouches for nothing, and only then does the node get the incarnation
 * that its peers admit. In the other order, a crash in between would leave a disk that lacks acknowledged writes under an incarnation that
 * every peer admits. In this order, such a crash leaves the old incarnation, and peers refuse the next start too.
 */
export async function beginNextLife(
  identity: NodeIdentity,
  store: Store,
  known: NodeLife,
): Promise<NodeIdentity> {
  // A store that began empty has lost all of its data, not a part.
  await store.stopVouching(store.status().doubt === 'fresh' ? 'lost' : 'rolled-back');
  return await identity.nextLife(known, store.status().logEntries);
}
