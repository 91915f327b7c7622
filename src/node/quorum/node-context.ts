/**
 * Defines the node components that coordinators use for reads and writes. Also provides `sendRecords`, which sends records to a set of
 * nodes that may include this node.
 *
 * A key is "under consensus" when it can be written only through Paxos.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { RunPage } from '../../core/record/entry-run.ts';
import type { TokenKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import type { HomeRegions, LateVersion } from '../../core/cluster/home-regions.ts';
import type { SiblingKeys } from '../../core/siblings/sibling-keys.ts';
import { partitionOf, type Token } from '../../core/ring/token.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type { Span } from '../../ports/tracing.ts';
import type { PutRequest } from '../../protocol/messages.ts';
import type { TaskList } from '../base/background-task.ts';
import type { LeaseKeeper } from '../replica/lease-keeper.ts';
import type { RetainedTrees } from '../pages/retained-trees.ts';
import type { TreePages } from '../pages/tree-pages.ts';
import type { WriteRequest } from '../requests/api/client-request.ts';
import type { HedgePolicy } from './hedge-policy.ts';
import type { HintRateLimiter } from '../requests/admission/hint-admission.ts';
import type { NodeClock } from '../peers/clock/node-clock.ts';
import type { PeerSuspicion } from '../peers/liveness/peer-suspicion.ts';
import type { OnLateReply, OnResult } from '../peers/rpc/remote-calls.ts';
import type { PeerCalls } from '../peers/rpc/batched-calls.ts';
import { withTracing } from '../peers/rpc/traced-calls.ts';
import type { BlockingKeys } from '../replica/blocking-keys.ts';
import type { Replica } from '../replica/replica.ts';
import type { ServingGate } from '../requests/admission/serving-gate.ts';
import type { WriteOutcome } from '../requests/api/request-outcomes.ts';
import type { PreferenceList } from './routing.ts';
import type { InFlightWrites } from '../replica/closed-timestamp.ts';

/** The consensus operations that plain reads, writes and repair need for keys under consensus (docs/internals/consensus.md). */
export interface Consensus {
  /** See `TransactionLedgers.hasCommitted`. */
  hasCommitted(transaction: Dot): boolean;
  /** See `DirectCommits.grant`. */
  grantDirectCommits(peer: NodeId): boolean;
  /**
   * Completes a plain write through a consensus round, after replicas refused it with `AGREED` (rule W6). `earlierAttempt` is the write's original
   * version id; some replicas may already hold that version. Resolves to undefined if no replica holds the write and the key has joined a
   * key group. The caller must then write to the group.
   */
  completePlainWrite(
    write: WriteRequest,
    earlierAttempt: Dot | undefined,
    timeoutMs: number,
  ): Promise<WriteOutcome | undefined>;
  /**
   * Rewrites the newest version of a key through a consensus round, and resolves to the chosen version. Resolves to undefined if there is
   * no quorum, if the key's consensus runs in another region, or if the signal aborts.
   */
  settle(key: TokenKey, timeoutMs: number, signal?: AbortSignal): Promise<StoredRecord | undefined>;
  /**
   * Replays a hinted plain write that a replica refused. A consensus round adopts the write, unless a client has written the key since
   * (rule W4). Resolves to true once an accept quorum holds the result, and to false if the round fails or the signal aborts.
   */
  replay(write: StoredRecord, signal: AbortSignal): Promise<boolean>;
  /**
   * Handles a late write: one that the key's former home region accepted after the key moved to this region at `sinceMs`. The late write
   * wins if the key has not changed here since the move; otherwise the current value wins. The winner is written under a higher ballot.
   * Resolves to true if an accept quorum holds it.
   */
  adopt(record: StoredRecord, lateVersion: LateVersion): Promise<boolean>;
}

export interface NodeContext {
  readonly config: NodeConfig;
  readonly placement: PlacementTable;
  readonly replica: Replica;
  readonly rpc: PeerCalls;
  /** Gives access to the B+tree pages of large collections. */
  readonly pages: {
    pagesOf(record: StoredRecord | undefined): TreePages | undefined;
    /** The trees whose dead pages a reader still needs. */
    readonly retained?: Pick<RetainedTrees, 'has'>;
  };
  readonly nodeClock: NodeClock;
  /** A clock whose wall time is the cluster time: the latest time that a majority of the members' clocks have reached. */
  readonly clock: Clock;
  readonly random: Random;
  readonly checksum: Checksum;
  readonly partitioner: Partitioner;
  readonly siblingKeys: SiblingKeys;
  readonly groupKeys: Pick<GroupKeys, 'has' | 'isMigrated' | 'isGroupRecordKey'>;
  /** Maps keys to their home regions; absent if this region is the home region of all keys. */
  readonly homes?: HomeRegions;
  /** Sends stored records to the other regions; undefined if there are none. */
  readonly regionSender?:
    | { readonly send: (record: StoredRecord, pages?: readonly RunPage[]) => void }
    | undefined;
  readonly observer: Observer;
  readonly tasks: TaskList;
  /** True if requests may be routed to the node. Always true for this node. */
  readonly isUp: (node: NodeId) => boolean;
  /** How long a peer has been silent, in milliseconds; `Infinity` if it is down. See `Heartbeat.unresponsiveMs`. */
  readonly silentMs: (peer: NodeId) => number;
  readonly suspicion: PeerSuspicion;
  readonly hedgePolicy: HedgePolicy;
  readonly hintAdmission: HintRateLimiter;
  readonly inFlightWrites: InFlightWrites;
  readonly consensus: Consensus;
  readonly blockingKeys?: BlockingKeys;
  readonly leases: Pick<LeaseKeeper, 'acquire' | 'release' | 'onDown' | 'skippedKeepers'>;
  /** Reports whether a quorum needs peers that this node has not reached since it started. If absent, that check is skipped. */
  readonly serving?: Pick<ServingGate, 'isQuorumUnreachable' | 'foundingRefusal'>;
}

/** Returns the context for one client request. If the request is traced, its RPCs are included in the trace. */
export function withSpan(nodeContext: NodeContext, span: Span | undefined): NodeContext {
  if (span === undefined) return nodeContext;
  return { ...nodeContext, rpc: withTracing(nodeContext.rpc, span) };
}

/** Returns the preference list for a token: its owners and their fallback nodes. */
export function getPreferenceList(placement: PlacementTable, token: Token): PreferenceList {
  const partition = partitionOf(token, placement.partitions);
  const { zones, machines } = placement;
  return {
    replicaIds: placement.replicaIds(partition),
    fallbacks: placement.fallbacks(partition),
    zones,
    machines,
  };
}

/** Sends records to several nodes in one frame. This node's own copy goes straight to its store. */
export function sendRecords(
  nodeContext: NodeContext,
  options: Omit<PutRequest, 'kind'> & {
    readonly nodeIds: readonly NodeId[];
    readonly timeoutMs: number;
    readonly onResult: OnResult;
    readonly onLateReply?: OnLateReply | undefined;
  },
): void {
  const { run, nodeIds, hintFor, path, ageMsMax, timeoutMs, onResult, onLateReply } = options;
  const { config, rpc, replica } = nodeContext;
  const selfId = config.id;
  const peers = nodeIds.filter((nodeId) => nodeId !== selfId);
  const put = { kind: 'put', hintFor, path, ageMsMax, run } as const;
  if (peers.length > 0) rpc.call(peers, put, timeoutMs, onResult, onLateReply);
  if (peers.length === nodeIds.length) return;
  const origin = replica.arrivals.encodeOrigin(path, selfId);
  void replica
    .store(run, { hintFor, origin, path })
    .then((refusals) => onResult(selfId, { kind: 'stored', count: run.records.length, refusals }));
}
