/**
 * The life cycle of a node's process: the order in which its components are opened and closed, and the in-process restart when the disk
 * turns out to be an old copy.
 *
 * The server (`server/compose-node.ts`) and the simulator (`sim/sim-node.ts`) both start their nodes with this module, so simulated crashes
 * exercise the same sequence as in production.
 *
 * One process may run several incarnations of its node. When a peer reveals that the disk was lost or rolled
 * back, the store stays open, but the node and its connections are re-created. So no message of the old incarnation can be mistaken for a
 * message of the new incarnation.
 */

import type { NodeConfig, NodeId } from '../core/config.ts';
import { errorMessageOf, StoreError } from '../core/errors.ts';
import { presetClusterId } from '../core/cluster/cluster-id.ts';
import { baseLevel, firstLevel } from '../core/cluster/cluster-level.ts';
import {
  describeKnownIncarnation,
  describeIncarnation,
  type IncarnationId,
} from '../core/cluster/incarnation.ts';
import {
  createInitialRecord,
  initialVersion,
  toPlacement,
  type ClusterMember,
  type ClusterRecord,
  type ClusterRecordHeader,
} from '../core/cluster/cluster-record.ts';
import type { RegionNode } from '../core/cluster/regions.ts';
import { findLowestN, refuseLowN } from '../core/cluster/replication-factor.ts';
import { checkPartitioner } from '../storage/node-files/partitioner-marker.ts';
import type { Disk } from '../ports/disk.ts';
import type { PeerAdmission, PeerInfo, PeerEndpoint, Transport } from '../ports/transport.ts';
import { ClusterFile, type ClusterState } from '../storage/node-files/cluster-file.ts';
import { KnownPeers } from '../storage/node-files/known-peers.ts';
import { beginGeneration } from '../storage/node-files/node-state.ts';
import type { Store } from '../storage/store.ts';
import { initialAuthority } from './replica/partition-authority.ts';
import type { NodeOptions } from './node-options.ts';
import { TaskList } from './base/background-task.ts';
import { DynamoNode } from './node.ts';
import { ClusterIdentity } from './peers/identity/cluster-identity.ts';
import { IncarnationCheck } from './peers/identity/incarnation-check.ts';
import { checkAwaitedDisk } from './members/awaited-disk.ts';
import { checkSide } from './peers/identity/earlier-sides.ts';
import { loadVerifiedState, NodeIdentity } from './peers/identity/node-identity.ts';

/** The connections to peers and clients, which are re-created for each incarnation. */
export interface IncarnationNetwork {
  readonly transport: Transport;
  /** Starts accepting clients once the node is running, and adds the corresponding shutdown step to `closers`. */
  readonly startFrontends: (node: DynamoNode, closers: CloserStack) => Promise<void>;
}

/**
 * The environment that a node runs in: its configuration, its platform interfaces (disk, clock, network) and its specific start-up steps.
 */
export interface NodeEnvironment extends Pick<
  NodeOptions,
  | 'clock'
  | 'cpuMeter'
  | 'random'
  | 'observer'
  | 'checksum'
  | 'softwareVersion'
  | 'maxLevel'
  | 'serialStart'
  | 'tracing'
> {
  /** The node's configuration. It lists only the initial members; members that joined later appear only in the cluster record. */
  readonly config: NodeConfig;
  /** Returns a member's configured addresses, which take precedence over the addresses in the cluster record. */
  readonly addressesOf: (id: NodeId) => Pick<ClusterMember, 'address' | 'clients'> | undefined;
  /** The addresses that this node announces to the cluster. */
  readonly ownAddresses?: Pick<ClusterMember, 'address' | 'clients'> | undefined;
  /** The cluster record that this node received when it joined. Ignored if the disk already has a cluster record. */
  readonly joinRecord?: ClusterRecord | undefined;
  readonly disk: Disk;
  /** Locks the data directory for this process, or throws if it can't. Adds the unlock step to `closers`. */
  readonly lockDisk: (closers: CloserStack) => Promise<void>;
  /** Converts the data files of an earlier release. This may start a new disk generation, which tells peers that the log was replaced. */
  readonly convertData?: () => Promise<void>;
  readonly openStore: () => Promise<Store>;
  readonly createNetwork: (incarnation: {
    readonly self: PeerInfo;
    readonly admission: PeerAdmission;
    /** The cluster record at the start of this incarnation. */
    readonly record: ClusterRecord;
    /** The other members. */
    readonly peers: readonly PeerEndpoint[];
  }) => IncarnationNetwork;
  /** Called when the process must exit, because its node id is in use, it is listed but no member, its `n` is too low, or the next incarnation can't start. */
  readonly onFatal: (reason: string) => void;
  /** Called when the process must exit because the node has left the cluster or was removed. Defaults to `onFatal`. */
  readonly onRemoved?: (reason: string) => void;
}

/** Thrown at start-up if the disk belongs to a former member of the cluster. */
export class FormerMemberError extends StoreError {
  constructor(reason: string) {
    const remedy =
      'To add the node again, start it with --join and an empty data directory. Omit --join if its whole region is being re-created';
    super('CONFIG_INVALID', `${reason}. This data directory can't be reused. ${remedy}`);
  }
}

export class NodeProcess {
  readonly tasks = new TaskList();
  readonly #environment: NodeEnvironment;
  readonly #store: Store;
  readonly #knownPeers: KnownPeers;
  readonly #clusterFile: ClusterFile;
  readonly #clusterIdentity: ClusterIdentity;
  /** Components that stay open until the process stops. */
  readonly #processClosers: CloserStack;
  /** Components of the current incarnation. */
  readonly #incarnationClosers = new CloserStack();
  #identity: NodeIdentity;
  #node: DynamoNode | undefined;
  /** Resolves when the first start, and any switch to the next incarnation, has finished. Never rejects. */
  #pendingRestart: Promise<void> = Promise.resolve();
  #isStopping = false;

  private constructor(
    environment: NodeEnvironment,
    processClosers: CloserStack,
    storage: {
      readonly store: Store;
      readonly knownPeers: KnownPeers;
      readonly clusterFile: ClusterFile;
    },
    identity: NodeIdentity,
  ) {
    this.#identity = identity;
    this.#environment = environment;
    this.#processClosers = processClosers;
    this.#store = storage.store;
    this.#knownPeers = storage.knownPeers;
    this.#clusterFile = storage.clusterFile;
    const { knownPeers, clusterFile } = storage;
    this.#clusterIdentity = new ClusterIdentity(
      knownPeers,
      environment.observer,
      (id, { clusterId, disk }) => {
        const member = { id, clusterId, log: { generation: disk, entries: 0 } };
        return checkSide(clusterFile.state, knownPeers, member) === undefined;
      },
    );
  }

  /** Resolves once the node is serving. If the start fails, the lock is released and all ports are closed. */
  static async start(environment: NodeEnvironment): Promise<NodeProcess> {
    const { config, disk, random, observer, joinRecord } = environment;
    const processClosers = new CloserStack();
    try {
      await environment.lockDisk(processClosers);
      // Run the checks that can abort the start first. The store rejects data from a newer release without modifying it.
      let previousState = await loadVerifiedState(disk, config);
      await checkPartitioner(disk, config.partitioner);
      const clusterFile = await ClusterFile.open(disk);
      const removalReason = clusterFile.state?.gone;
      if (removalReason !== undefined) throw new FormerMemberError(removalReason);
      if (environment.convertData !== undefined) {
        await environment.convertData();
        previousState = await loadVerifiedState(disk, config);
      }
      const store = await environment.openStore();
      processClosers.add(() => store.close());
      if (clusterFile.isCorrupt) {
        const message =
          'cluster.json is corrupt. This node will resync all its partitions, and may have forgotten its vote on a membership change';
        observer.log('warn', 'cluster-file.rejected', message);
        // A new disk generation tells the other members that this node may have forgotten a vote.
        await beginGeneration(disk, random);
        previousState = await loadVerifiedState(disk, config);
      }
      if (joinRecord !== undefined && clusterFile.state?.record === undefined) {
        // The configuration file of a joining node may not match the cluster's membership, so the membership must not follow the file.
        await clusterFile.update(() => ({
          record: { ...joinRecord, followsFile: false },
          vouched: new Set(),
        }));
      }
      const { logEntries } = store.status();
      if (clusterFile.state === undefined && logEntries === 0 && config.foundingLevel !== firstLevel) {
        // Until the members agree on a cluster record, this `head` is the proof that the disk was empty. compat(0.12.0): with a higher
        // level, that release would take the simulator's cluster id after a rollback.
        const head = { version: initialVersion, level: config.foundingLevel ?? firstLevel };
        await clusterFile.update((state) => ({ ...state, head }));
      }
      const identity = await NodeIdentity.open({ disk, config, random, previous: previousState, logEntries });
      const { record } = clusterFile.state ?? {};
      const memberIds = (record === undefined ? config.members : listAdmittedNodes(record)).map(
        (member) => member.id,
      );
      const knownPeers = await KnownPeers.open({
        disk,
        members: memberIds,
        observer,
        ...(followsNodesFile(clusterFile, store) && { onRemoved: refuseDroppedNodes }),
      });
      processClosers.add(() => knownPeers.close());
      const nodeProcess = new NodeProcess(
        environment,
        processClosers,
        { store, knownPeers, clusterFile },
        identity,
      );
      processClosers.add(() => nodeProcess.#stopIncarnation());
      const startup = Promise.withResolvers<void>();
      // A peer may call for the next incarnation during start-up. The switch then waits until the start-up is complete.
      nodeProcess.#pendingRestart = startup.promise;
      await nodeProcess.#startIncarnation(identity);
      startup.resolve();
      return nodeProcess;
    } catch (error) {
      await processClosers.closeAll();
      throw error;
    }
  }

  /** The running node; undefined during the switch to the next incarnation. */
  get node(): DynamoNode | undefined {
    return this.#node;
  }

  /**
   * Stops gracefully. If this node is the master for Sentinel clients, it first hands that role to a peer. It then replies to the
   * requests in flight, closes the store with a checkpoint, and unlocks the data directory.
   */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#pendingRestart;
    await this.#node?.master.handOver();
    await this.#processClosers.closeAll();
  }

  async #startIncarnation(identity: NodeIdentity): Promise<void> {
    const { config, clock, onFatal, createNetwork, addressesOf } = this.#environment;
    const [clusterFile, knownPeers, clusterIdentity] = [
      this.#clusterFile,
      this.#knownPeers,
      this.#clusterIdentity,
    ];
    const { self } = identity;
    const incarnationCheck = new IncarnationCheck({
      self,
      store: knownPeers,
      cluster: clusterIdentity,
      checkSide: (member) =>
        checkSide(clusterFile.state, knownPeers, member) ??
        checkAwaitedDisk(clusterFile.state?.record, knownPeers, member),
      monotonicNow: () => clock.monotonicNow(),
      events: {
        onRolledBack: (reporterId, knownIncarnation) =>
          void this.#restart(() => this.#recoverFromRollback(reporterId, knownIncarnation)),
        onIdInUse: onFatal,
        onNotMember: (peer) => {
          if (this.#node?.isFounding === true) onFatal(this.#describeJoin(peer));
        },
      },
    });
    const initialRecord = createInitialRecord(
      config.members.map((member) => ({ ...member, ...(addressesOf(member.id) ?? emptyAddresses) })),
      {
        partitions: config.partitions,
        replicas: config.quorum.n,
        ...resolveRecordHeader(clusterFile.state, config),
      },
    );
    const record = clusterFile.state?.record ?? initialRecord;
    refuseLowN(config.quorum, findLowestN(record), `the settings of ${config.id}`);
    clusterIdentity.applyRecord(record);
    await this.#saveAuthoritativePartitions(record);
    const listPeers = (current: ClusterRecord): PeerEndpoint[] => [
      ...[...current.members, ...(current.removed ?? [])]
        .filter(({ id }) => id !== config.id)
        .map(({ id, address }) => ({ id, address: addressesOf(id)?.address ?? address })),
      ...(current.regions?.others ?? []).flatMap(({ nodes, founding: foundingId }) =>
        nodes.map((node) => ({ ...node, founding: foundingId })),
      ),
    ];
    const { transport, startFrontends } = createNetwork({
      self,
      admission: incarnationCheck,
      record,
      peers: listPeers(record),
    });
    const node = new DynamoNode({
      ...this.#environment,
      tasks: this.tasks,
      identity,
      isNew: isNewDisk(clusterFile.state, this.#store),
      store: this.#store,
      transport,
      members: {
        file: clusterFile,
        initialRecord,
        ownAddresses: this.#environment.ownAddresses,
        onRemoved: (reason) => void this.#leave(reason),
        onFatal,
        diskIdOf: (peer) => knownPeers.get(peer)?.log.generation,
        adoptedClusterId: () => clusterIdentity.id,
        onClusterRecord: (next) => {
          clusterIdentity.applyRecord(next);
          knownPeers.setMembers(listAdmittedNodes(next).map(({ id }) => id));
          transport.setPeers(listPeers(next), next);
        },
      },
      onPeerLog: (peer, logEntries) => incarnationCheck.recordLogLength(peer, logEntries),
    });
    this.#incarnationClosers.add(() => node.stop());
    await node.start();
    await startFrontends(node, this.#incarnationClosers);
    this.#node = node;
  }

  /** The directory has no keys. But `--join` is ignored where a node has run, and the list may have given it another partition count. */
  #describeJoin(peer: NodeId): string {
    const { config, addressesOf } = this.#environment;
    const id = config.members.find((member) => member.id === config.id)?.node ?? config.id;
    return (
      `${id} is not a member of the cluster of ${peer}, and an edit of the nodes file adds none. To join, move its data directory away, start it with ` +
      `"mini-dynamo serve --id ${id} --join ${addressesOf(peer)?.clients ?? peer}" and its other options, and then run "mini-dynamo plan"`
    );
  }

  /** Stops this node permanently. Marks the disk as unusable, because restarting from it would resurrect deleted keys. */
  async #leave(reason: string): Promise<void> {
    const { observer, onFatal, onRemoved = onFatal } = this.#environment;
    try {
      await this.#clusterFile.update((state) => ({ ...state, gone: reason }));
    } catch (error) {
      observer.log('error', 'cluster-file.not-saved', `cluster.json: ${errorMessageOf(error)}`);
    }
    onRemoved(reason);
  }

  /** Saves the set of partitions for which this node is authoritative. While the record follows the nodes file, an edit may have changed them. */
  async #saveAuthoritativePartitions(record: ClusterRecord): Promise<void> {
    const { config, observer } = this.#environment;
    const clusterFile = this.#clusterFile;
    const authoritativePartitions = initialAuthority(
      clusterFile.state?.vouched,
      toPlacement(record, config.quorum.n),
      config.id,
    );
    try {
      await clusterFile.update((state) => ({
        ...state,
        vouched: authoritativePartitions,
      }));
    } catch (error) {
      // A disk that refuses writes may still serve reads.
      observer.log('warn', 'cluster-file.not-saved', `cluster.json: ${errorMessageOf(error)}`);
    }
  }

  async #stopIncarnation(): Promise<void> {
    this.#node = undefined;
    await this.#incarnationClosers.closeAll();
  }

  /**
   * Handles a disk that was lost or rolled back. The node restarts under a new actor id, and is authoritative for no
   * partition.
   */
  #recoverFromRollback(reporterId: NodeId, knownIncarnation: IncarnationId): Promise<NodeIdentity> {
    const identity = this.#identity;
    this.#environment.observer.log(
      'error',
      'node.rolled-back',
      `the data directory was lost or rolled back to an older copy: this is ${describeIncarnation(identity.self)}, ` +
        `but ${reporterId} has already seen ${describeKnownIncarnation(knownIncarnation, identity.self)}. This node restarts as a new incarnation. Its ` +
        'replies do not count toward read quorums until it is in sync with the other replicas',
    );
    return startNextIncarnation(identity, this.#store, knownIncarnation);
  }

  /** Queues a switch to the next incarnation. `prepare` runs while no node does, and returns the next identity. */
  #restart(prepare: () => Promise<NodeIdentity>): Promise<void> {
    this.#pendingRestart = this.#pendingRestart.then(() => this.#switchIncarnation(prepare));
    return this.#pendingRestart;
  }

  async #switchIncarnation(prepare: () => Promise<NodeIdentity>): Promise<void> {
    if (this.#isStopping) return;
    const { observer, onFatal } = this.#environment;
    try {
      await this.#stopIncarnation();
      const next = (this.#identity = await prepare());
      if (this.#isStopping) return;
      await this.#startIncarnation(next);
      observer.log(
        'info',
        'node.restarted',
        `the node is serving again, as ${describeIncarnation(next.self)}`,
        {
          incarnation: next.incarnation,
        },
      );
    } catch (error) {
      onFatal(`failed to restart as a new incarnation: ${errorMessageOf(error)}`);
    }
  }
}

/** Whether the disk was empty, and has got neither a cluster record nor a key since. */
function isNewDisk(state: ClusterState | undefined, store: Store): boolean {
  return state?.head?.version === initialVersion && store.status().keys === 0;
}

/** Whether the nodes file defines the members of an existing cluster. A cluster file that is lost or corrupt may have stored others. */
function followsNodesFile({ state, isCorrupt }: ClusterFile, store: Store): boolean {
  return state !== undefined && !isCorrupt && state.record === undefined && !isNewDisk(state, store);
}

/** compat(level 6): until a cluster from that level has stored its members, the nodes file defines them, and must keep every one. */
function refuseDroppedNodes(ids: readonly NodeId[]): never {
  throw new StoreError(
    'CONFIG_INVALID',
    `the nodes file no longer lists ${ids.join(', ')}, and an edit cannot remove a member. Undo the edit, start the nodes, and run ` +
      `"mini-dynamo leave ${ids.join(' ')}", or "mini-dynamo remove" if a disk is lost`,
  );
}

/** Returns the cluster's agreed version and compatibility level, for use while the membership still comes from the nodes file. */
function resolveRecordHeader(
  state: ClusterState | undefined,
  { foundingLevel: initialLevel }: Pick<NodeConfig, 'foundingLevel'>,
): ClusterRecordHeader {
  const head = state?.head ?? { version: initialVersion, level: initialLevel ?? firstLevel };
  const hasPresetId = head.version === initialVersion && head.level >= baseLevel;
  return hasPresetId ? { ...head, id: presetClusterId } : head;
}

/** The nodes that may connect: members, removed members that may come back, and the nodes of other regions. */
function listAdmittedNodes({ members, removed = [], regions }: ClusterRecord): readonly RegionNode[] {
  return [...members, ...removed, ...(regions?.others ?? []).flatMap(({ nodes }) => nodes)];
}

/** Placeholder addresses for a simulated member. */
const emptyAddresses = { address: '', clients: '' };

/** A stack of clean-up steps, which run in reverse order of registration. */
export class CloserStack {
  readonly #closers: (() => Promise<void>)[] = [];

  /** Adds a step, which will run before all steps that were added earlier. */
  add(close: () => Promise<void>): void {
    this.#closers.push(close);
  }

  /** Runs the remaining steps; a second call does nothing. */
  async closeAll(): Promise<void> {
    for (let close = this.#closers.pop(); close !== undefined; close = this.#closers.pop()) await close();
  }
}

/**
 * Starts an incarnation that is later than `knownIncarnation`. A peer has seen `knownIncarnation`, but this disk has no record of it. The node of the previous
 * incarnation must have stopped.
 *
 * The order matters. The store first records durably that this node is authoritative for nothing, and only then does the node get the incarnation
 * that its peers admit. If the order were reversed, a crash between the two steps would leave a node that every peer admits, although its
 * disk lacks acknowledged writes. With the correct order, such a crash leaves the old incarnation, and peers refuse the next start too.
 */
export async function startNextIncarnation(
  identity: NodeIdentity,
  store: Store,
  knownIncarnation: IncarnationId,
): Promise<NodeIdentity> {
  // If the store started empty, the disk was lost entirely rather than rolled back.
  await store.recordLoss(store.status().lossReason === 'fresh' ? 'lost' : 'rolled-back');
  return await identity.nextIncarnation(knownIncarnation, store.status().logEntries);
}
