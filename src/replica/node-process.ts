/**
 * The life cycle of a node's process: the order in which its components are opened and closed, and the in-process restart when the disk
 * turns out to be an old copy.
 *
 * The server (`server/compose-node.ts`) and the simulator (`sim/sim-node.ts`) both start their nodes with this module, so simulated crashes
 * exercise the same sequence as in production.
 *
 * One process may run several incarnations of its node. When a peer reveals that the disk was lost or rolled
 * back, or has data of an older lineage, the store stays open, but the node and its connections are re-created. So no message of the old incarnation can be mistaken for a
 * message of the new incarnation.
 */

import type { NodeConfig, NodeId } from '../core/config.ts';
import { errorMessageOf, StoreError } from '../core/errors.ts';
import { presetClusterId } from '../core/ring/cluster-id.ts';
import { firstLevel, featureLevels } from '../core/ring/cluster-level.ts';
import {
  describeKnownIncarnation,
  describeIncarnation,
  type IncarnationId,
} from '../core/ring/incarnation.ts';
import { createDeferred } from '../core/async/deferred.ts';
import {
  createInitialRecord,
  initialVersion,
  toPlacement,
  type ClusterMember,
  type ClusterRecord,
  type ClusterRecordHeader,
} from '../core/ring/cluster-record.ts';
import { ownedPartitions } from '../core/ring/owned-partitions.ts';
import { computePlacement } from '../core/ring/placement.ts';
import type { RegionNode } from '../core/ring/regions.ts';
import { countReplicas, refuseLowN } from '../core/ring/replication-factor.ts';
import { checkPartitioner } from '../storage/node-files/partitioner-marker.ts';
import type { Disk } from '../ports/disk.ts';
import type { PeerAdmission, PeerInfo, PeerEndpoint, Transport } from '../ports/transport.ts';
import { ClusterFile, getClusterId, type ClusterState } from '../storage/node-files/cluster-file.ts';
import { KnownPeers } from '../storage/node-files/known-peers.ts';
import { beginGeneration } from '../storage/node-files/node-state.ts';
import { UnmergedFounders } from '../storage/node-files/unmerged-founders.ts';
import type { Store } from '../storage/store.ts';
import { initialAuthority } from './partition-authority.ts';
import type { NodeOptions } from './node-options.ts';
import { DynamoNode } from './node.ts';
import { ClusterIdentity } from './peers/identity/cluster-identity.ts';
import { listWorkerMachines, recordEdit } from './peers/identity/dropped-node-guard.ts';
import { IncarnationCheck } from './peers/identity/incarnation-check.ts';
import { LineageGuard } from './peers/identity/lineage-guard.ts';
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
  /** Called when the process must exit, because its node id is in use, its `n` is too low, or the next incarnation can't start. */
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
  readonly #environment: NodeEnvironment;
  readonly #store: Store;
  readonly #knownPeers: KnownPeers;
  readonly #clusterFile: ClusterFile;
  readonly #clusterIdentity: ClusterIdentity;
  readonly #lineage: LineageGuard;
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
      readonly unmergedFounders: UnmergedFounders;
    },
    identity: NodeIdentity,
  ) {
    this.#identity = identity;
    this.#environment = environment;
    this.#processClosers = processClosers;
    this.#store = storage.store;
    this.#knownPeers = storage.knownPeers;
    this.#clusterFile = storage.clusterFile;
    this.#lineage = new LineageGuard({
      ...environment,
      ...storage,
      ownIncarnation: () => this.#identity.incarnation,
      restart: (change) =>
        this.#restart(async () => {
          await change();
          // Peers take the length of the log for durable.
          await this.#store.sync();
          return await this.#identity.restart(this.#store.status().logEntries);
        }),
    });
    this.#clusterIdentity = new ClusterIdentity(storage.knownPeers, environment.observer, (peer) =>
      this.#lineage.mayAdoptFrom(peer),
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
      const clusterFile = await ClusterFile.open(disk, config.partitioner);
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
          w: config.quorum.w,
        }));
      }
      const { logEntries } = store.status();
      const { foundingLevel: initialLevel, upgrade } = config;
      if (
        clusterFile.state === undefined &&
        logEntries === 0 &&
        initialLevel !== firstLevel &&
        upgrade !== 'manual'
      ) {
        // Save an initial `head` (version and compatibility level). Until the members agree on a cluster record, this `head` is the proof
        // that no earlier release has used this disk.
        const head = { version: initialVersion, level: initialLevel ?? firstLevel };
        await clusterFile.update((state) => ({ ...state, head, w: config.quorum.w }));
      }
      const identity = await NodeIdentity.open({ disk, config, random, previous: previousState, logEntries });
      await beginLineage(config, { store, clusterFile }, identity);
      const { record } = clusterFile.state ?? {};
      const memberIds = (record === undefined ? config.members : listAdmittedNodes(record)).map(
        (member) => member.id,
      );
      const unmergedFounders = new UnmergedFounders({ disk, store, observer });
      // A cluster that is founded at a given level has no lineages.
      if (initialLevel === undefined) await unmergedFounders.load();
      processClosers.add(() => unmergedFounders.close());
      if (record === undefined) unmergedFounders.checkMembers(memberIds);
      const knownPeers = await KnownPeers.open({
        disk,
        members: memberIds,
        observer,
        onRemoved: async (peers) => {
          assertNoReplicaLoss(
            config,
            clusterFile.state,
            peers.map(({ id }) => id),
          );
          await recordEdit({ ...environment, clusterFile, store }, peers);
        },
      });
      processClosers.add(() => knownPeers.close());
      const nodeProcess = new NodeProcess(
        environment,
        processClosers,
        { store, knownPeers, clusterFile, unmergedFounders },
        identity,
      );
      processClosers.add(() => nodeProcess.#stopIncarnation());
      const startup = createDeferred<void>();
      // A peer may call for the next incarnation during start-up. The switch then waits until the start-up is complete.
      nodeProcess.#pendingRestart = startup.promise;
      await nodeProcess.#lineage.droppedNodes.start();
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
    const lineage = this.#lineage;
    const incarnationCheck = new IncarnationCheck({
      self,
      store: knownPeers,
      cluster: clusterIdentity,
      lineage,
      monotonicNow: () => clock.monotonicNow(),
      events: {
        onRolledBack: (reporterId, knownIncarnation) =>
          void this.#restart(() => this.#recoverFromRollback(reporterId, knownIncarnation)),
        onIdInUse: onFatal,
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
    refuseLowN(config.quorum, countReplicas(record), `the settings of ${config.id}`);
    clusterIdentity.applyRecord(record);
    lineage.applyRecord(record);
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
      identity,
      lineage,
      isNew: clusterFile.state?.head?.version === initialVersion,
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
          lineage.applyRecord(next);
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

  /** Saves the set of partitions for which this node is authoritative, and its write quorum. An edit of the nodes file may have changed both. */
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
        w: config.quorum.w,
        lowerWUpToMs: this.#lineage.droppedNodes.lowerWWrites.boundMs,
        machines: listWorkerMachines(record, config.quorum.n),
      }));
    } catch (error) {
      // A disk that refuses writes may still serve reads.
      observer.log('warn', 'cluster-file.not-saved', `cluster.json: ${errorMessageOf(error)}`);
    }
  }

  async #stopIncarnation(): Promise<void> {
    this.#node = undefined;
    await this.#incarnationClosers.closeAll();
    await this.#lineage.pendingSave;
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

/** Gives an empty disk a lineage of its own, unless its cluster is settled: by a cluster id, or by the simulator's `foundingLevel`. */
async function beginLineage(
  config: NodeConfig,
  { store, clusterFile }: { readonly store: Store; readonly clusterFile: ClusterFile },
  { self }: NodeIdentity,
): Promise<void> {
  const { state } = clusterFile;
  const isEmpty = self.log.entries === 0 && store.status().lossReason === 'fresh';
  const isSettled = getClusterId(state) !== undefined || config.foundingLevel !== undefined;
  if (!isEmpty || isSettled || state?.lineage !== undefined) return;
  const lineage = { phase: 'empty', founders: [self.log.generation], foundedAtMs: 0 } as const;
  await clusterFile.update((current) => ({ ...current, lineage, w: config.quorum.w }));
}

/**
 * Throws if the nodes file was edited to drop so many nodes that some keys may have no replica left. No node could fetch those keys, and
 * this node would report that they don't exist.
 */
function assertNoReplicaLoss(
  config: NodeConfig,
  state: ClusterState | undefined,
  droppedNodes: readonly NodeId[],
): void {
  const { members, partitions, quorum, id } = config;
  if (state === undefined || state.record !== undefined || droppedNodes.length < quorum.n) return;
  const placement = computePlacement({
    members,
    partitions,
    replicationFactor: quorum.n,
    epoch: initialVersion,
  });
  const gainsPartitions = ownedPartitions(placement, id).some(
    ({ partition }) => !state.vouched.has(partition),
  );
  if (!gainsPartitions) return;
  const names = droppedNodes.join(', ');
  throw new StoreError(
    'CONFIG_INVALID',
    `the nodes file no longer lists ${names}, and ${droppedNodes.length === 1 ? 'it' : 'they'} may have the only copies of some ` +
      `keys (n is ${quorum.n}). List ${names} again and start all nodes, then run "mini-dynamo leave ${droppedNodes.join(' ')}", or ` +
      '"mini-dynamo remove" if a disk is lost',
  );
}

/** Returns the cluster's agreed version and compatibility level, for use while the membership still comes from the nodes file. */
function resolveRecordHeader(
  state: ClusterState | undefined,
  { foundingLevel: initialLevel }: Pick<NodeConfig, 'foundingLevel'>,
): ClusterRecordHeader {
  const head = state?.head ?? { version: initialVersion, level: initialLevel ?? firstLevel };
  const hasPresetId = head.version === initialVersion && head.level >= featureLevels.clusterIds;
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
