/**
 * Sends a batch of reads to nodes. It first queries as many nodes as the quorum needs. It queries one more node after each failure, and
 * also when a reply is overdue (a hedged request).
 *
 * Hedged requests are limited by the budget in hedge-policy.ts. Querying another node in place of a replica that is down, or suspected to
 * be down, does not use that budget. Each replica is queried at most once, so a batch costs at most N RPCs.
 */

import type { NodeId } from '../../core/config.ts';
import { packTokens, type Fingerprints } from '../../core/record/fingerprint.ts';
import type { TokenKey } from '../../core/record/key-bytes.ts';
import type { CancelTimer } from '../../ports/clock.ts';
import type { GetRequest, ReplicaRecords } from '../../protocol/messages.ts';
import type { CallResult } from '../peers/rpc/remote-calls.ts';
import type { NodeContext } from './node-context.ts';

/** On average, one in this many batches queries all N nodes, so that replicas outside the quorum are compared too. */
const queryAllOneIn = 32;

const omitLargeValues = { omitsLargeValues: true } as const;

export type ReadKind = 'records' | 'fingerprints';

interface QueriedNode {
  readonly node: NodeId;
  readonly sentAtMs: number;
  /** False for a probe, which only tests whether a slow or suspect node has recovered. No read waits for a probe. */
  readonly isAwaited: boolean;
}

export interface FanOutOptions {
  readonly keys: readonly TokenKey[];
  /** The nodes to query, in order of preference. */
  readonly nodes: readonly NodeId[];
  /** If true, the batch queries only as many nodes as the quorum needs, plus replacements for nodes that fail or are late. */
  readonly queriesQuorumOnly?: boolean;
  /**
   * True if the caller fetches omitted records again. Nodes then return only the size of a large record, and the request may share a
   * message with others. By default the request has a message of its own, so the record of a single key always arrives.
   */
  readonly allowsOmissions?: boolean;
  /** The deadline of the reads, in monotonic time. */
  readonly deadlineMs: number;
  /** Returns the data to request from an additional node: full records, or only their fingerprints. */
  readonly nextKind: () => ReadKind;
  /**
   * Called once for each RPC, after it has been removed from the outstanding RPCs. `reply` is undefined if the node gave no usable reply.
   */
  readonly onReply: (from: NodeId, reply: ReplicaRecords | Fingerprints | undefined) => void;
  readonly onDeadline: () => void;
}

const abandonedOptions: FanOutOptions = {
  keys: [],
  nodes: [],
  deadlineMs: 0,
  nextKind: () => 'fingerprints',
  onReply: () => undefined,
  onDeadline: () => undefined,
};

export class ReadFanOut {
  readonly #nodeContext: NodeContext;
  #options: FanOutOptions;
  /** Nodes that have not been queried yet, in order of preference. */
  #unqueriedNodes: readonly NodeId[];
  #pendingQueries: QueriedNode[] = [];
  #cancelTimer: CancelTimer = () => undefined;

  constructor(nodeContext: NodeContext, options: FanOutOptions) {
    this.#nodeContext = nodeContext;
    this.#options = options;
    this.#unqueriedNodes = options.nodes;
  }

  /** True while a reply is outstanding. */
  get isWaiting(): boolean {
    return this.#pendingQueries.length > 0;
  }

  /** True once every node has been queried and no reply is outstanding. */
  get isExhausted(): boolean {
    return !this.isWaiting && this.#unqueriedNodes.length === 0;
  }

  /**
   * Queries `requiredCount` nodes. The first is asked for full records, and the others for `kindForOthers`. Occasionally queries all nodes,
   * unless `queriesQuorumOnly` is set. Also probes a suspect node if a probe is due.
   */
  start(requiredCount: number, kindForOthers: ReadKind): void {
    const { random, suspicion, clock, hedgePolicy } = this.#nodeContext;
    const { nodes, queriesQuorumOnly = false } = this.#options;
    const queriesAll = !queriesQuorumOnly && random.below(queryAllOneIn) === 0;
    const queriedNodes = queriesAll ? nodes : nodes.slice(0, requiredCount);
    this.#unqueriedNodes = nodes.slice(queriedNodes.length);
    this.#scheduleCheck(hedgePolicy.startRead());
    // Register all queried nodes before any reply can arrive. Otherwise the first reply would be mistaken for the last outstanding reply.
    this.#register(queriedNodes, true);
    if (suspicion.hasDemotedPeers) {
      const nowMs = clock.monotonicNow();
      const probedNode = this.#unqueriedNodes.find((node) => suspicion.tryProbe(node, nowMs));
      if (probedNode !== undefined) {
        this.#unqueriedNodes = this.#unqueriedNodes.filter((node) => node !== probedNode);
        this.#register([probedNode], false);
        this.#send([probedNode], kindForOthers);
      }
    }
    // Send to the peers first, because the first node may be this node, whose read is synchronous.
    this.#send(queriedNodes.slice(1), kindForOthers);
    this.#send(queriedNodes.slice(0, 1), 'records');
  }

  /** Queries the most preferred node that has not been queried yet, if any. */
  queryNext(): void {
    const next = this.#unqueriedNodes.slice(0, 1);
    this.#unqueriedNodes = this.#unqueriedNodes.slice(1);
    this.#register(next, true);
    this.#send(next, this.#options.nextKind());
  }

  /** Lets a node that has replied be queried again, after all others. */
  allowAnotherQuery(node: NodeId): void {
    this.#unqueriedNodes = [...this.#unqueriedNodes, node];
  }

  /** Stops checking for overdue replies. Call it once the reads have finished. */
  stop(): void {
    this.#cancelTimer();
  }

  /**
   * Like `stop`, but also ignores late replies, and forgets the reads. Otherwise an RPC to a slow node keeps their values in memory until
   * its timeout, although their clients' reservations have ended.
   */
  abandon(): void {
    this.#cancelTimer();
    this.#options = abandonedOptions;
    this.#unqueriedNodes = [];
  }

  #register(nodes: readonly NodeId[], isAwaited: boolean): void {
    const sentAtMs = this.#nodeContext.clock.monotonicNow();
    const queries = nodes.map((node) => ({ node, sentAtMs, isAwaited }));
    this.#pendingQueries =
      this.#pendingQueries.length === 0 ? queries : [...this.#pendingQueries, ...queries];
  }

  #send(nodes: readonly NodeId[], kind: ReadKind): void {
    // This node's own reply is synchronous, and can end the reads before `start` has sent all its requests.
    if (nodes.length === 0 || this.#options === abandonedOptions) return;
    const { config, rpc, clock, replica } = this.#nodeContext;
    const { keys, deadlineMs, allowsOmissions } = this.#options;
    const peers = nodes.includes(config.id) ? nodes.filter((node) => node !== config.id) : nodes;
    const tokens = kind === 'fingerprints' ? packTokens(keys) : [];
    if (peers.length > 0) {
      // The deadline is fixed, so a node that is queried later gets a shorter timeout.
      const timeoutMs = Math.max(1, Math.ceil(deadlineMs - clock.monotonicNow()));
      const request =
        kind === 'records'
          ? this.#createGetRequest(timeoutMs)
          : ({ kind: 'get-fingerprints', timeoutMs, tokens } as const);
      rpc.call(peers, request, timeoutMs, (node, result) =>
        this.#onCallDone(node, this.#extractReply(result)),
      );
    }
    if (peers.length === nodes.length) return;
    const localReply =
      kind === 'records'
        ? replica.reads.records(keys, allowsOmissions === true ? omitLargeValues : undefined)
        : replica.reads.fingerprints(tokens);
    if (localReply instanceof Promise)
      void localReply.then((resolved) => this.#onCallDone(config.id, resolved));
    else this.#onCallDone(config.id, localReply);
  }

  #createGetRequest(timeoutMs: number): GetRequest {
    const { keys, allowsOmissions } = this.#options;
    if (allowsOmissions !== true) return { kind: 'get', timeoutMs, keys };
    return { kind: 'get', timeoutMs, keys, isJoinable: true, omitsLargeValues: true };
  }

  #extractReply(result: CallResult): ReplicaRecords | Fingerprints | undefined {
    const { length } = this.#options.keys;
    if (result.kind === 'got') return result.records.length === length ? result : undefined;
    if (result.kind !== 'fingerprints' || result.fingerprints.count !== length) return undefined;
    return result.fingerprints;
  }

  #onCallDone(node: NodeId, reply: ReplicaRecords | Fingerprints | undefined): void {
    const index = this.#pendingQueries.findIndex((query) => query.node === node);
    if (index >= 0) this.#pendingQueries.splice(index, 1);
    this.#options.onReply(node, reply);
  }

  #scheduleCheck(delayMs: number): void {
    const { clock } = this.#nodeContext;
    const nowMs = clock.monotonicNow();
    const dueAtMs = Math.min(nowMs + delayMs, this.#options.deadlineMs);
    this.#cancelTimer = clock.startTimer(Math.max(0, dueAtMs - nowMs), () => this.#checkOverdue(dueAtMs));
  }

  /** Checks for overdue replies, and queries another node if that is allowed. */
  #checkOverdue(dueAtMs: number): void {
    const { clock, hedgePolicy, suspicion } = this.#nodeContext;
    const nowMs = clock.monotonicNow();
    if (dueAtMs >= this.#options.deadlineMs) {
      this.#options.onDeadline();
      return;
    }
    this.#scheduleCheck(hedgePolicy.checkIntervalMs);
    // If this node paused, replies may be waiting unread, so no peer is considered late.
    if (suspicion.detectLocalPause({ dueAtMs, nowMs })) return;
    for (const { node, sentAtMs } of this.#pendingQueries)
      suspicion.onStillWaiting(node, { sentAtMs, nowMs });
    if (this.#unqueriedNodes.length > 0 && this.#canQueryAnother()) this.queryNext();
  }

  /** True if one more node may be queried while replies are outstanding. */
  #canQueryAnother(): boolean {
    const { suspicion, isUp, hedgePolicy, observer } = this.#nodeContext;
    // A node that is suspect or down is unlikely to reply soon, so replacing it does not use the hedge budget.
    if (
      this.#pendingQueries.some(
        ({ node, isAwaited }) => isAwaited && (suspicion.isSuspect(node) || !isUp(node)),
      )
    ) {
      return true;
    }
    const isHedged = hedgePolicy.tryHedge();
    observer.count(isHedged ? 'reads.hedged' : 'reads.hedges-left-out');
    return isHedged;
  }
}
