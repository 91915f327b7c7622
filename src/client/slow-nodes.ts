/**
 * Decides which nodes the client avoids because they are frozen or slow.
 *
 * An overdue call proves nothing: it may carry a large value, run a long script or wait for a busy key. So it only starts a series of
 * probes, and the node is avoided as soon as one of them fails or is slow. When the time of avoidance is over, the node must pass a longer
 * series before it gets calls again, because a single probe often gets through a lossy link. Each relapse doubles that time.
 *
 * Only calls trigger probes, and there is no timer here, so an idle client sends nothing and does not keep its process alive.
 */

import type { RoutedNode as Node } from './replica-routing.ts';

/** An attempt is overdue after this time. A healthy node answers nearly every call much sooner. */
export const overdueMs = 500;
/** A probe fails after this time. It allows for a TLS handshake with a node on the same continent. */
export const probeTimeoutMs = 500;
/** A probe is slow if it takes this much longer than the fastest of its series. TCP resends a lost packet after 200 ms at the earliest. */
const jitterMsMax = 150;
/** Probes are spread out, so that a series does not fit between two pauses of a node. */
const probeIntervalMs = 100;
/** The number of fast probes in a row that clear a node. With a fifth of all packets lost, one in 200 series of twelve passes. */
const probesAfterOverdueCall = 5;
const probesBeforeReturn = 12;
/** The first time of avoidance is short, since the node may only have paused. */
const avoidMsMin = 2_000;
const avoidMsMax = 32_000;
/** A node that has served for this long since its return starts again from `avoidMsMin`. */
const relapseWindowMs = 60_000;

interface NodeState {
  isAvoided: boolean;
  /** Whether a call has failed since the last probe. */
  hasFailed: boolean;
  /** The number of fast probes that the current series still needs. */
  probesLeft: number;
  fastestProbeMs: number;
  nextProbeAtMs: number;
  /** The last time of avoidance; 0 if there was none. */
  avoidMs: number;
  leftAtMs: number;
  returnedAtMs: number;
}

export interface SlowNodesOptions {
  readonly now: () => number;
  /** Resolves within `probeTimeoutMs` to whether the node can serve requests. Never rejects. */
  readonly probe: (node: Node) => Promise<boolean>;
}

export class SlowNodes {
  readonly #options: SlowNodesOptions;
  /** The nodes that have had an overdue call, by address. */
  readonly #states = new Map<string, NodeState>();

  constructor(options: SlowNodesOptions) {
    this.#options = options;
  }

  onOverdue(node: Node): void {
    const state = this.#states.get(node.baseUrl) ?? createState();
    this.#states.set(node.baseUrl, state);
    if (state.probesLeft === 0) startSeries(state, probesAfterOverdueCall);
    this.#probeIfDue(node, state);
  }

  /**
   * While any node is avoided, a node that fails is passed over too, until its next probe. Calls with short timeouts, such as the renewals
   * of a lock, would otherwise keep returning to it.
   */
  onFailure(node: Node): void {
    if (![...this.#states.values()].some(({ isAvoided }) => isAvoided)) return;
    this.onOverdue(node);
    const state = this.#states.get(node.baseUrl);
    if (state !== undefined) state.hasFailed = true;
  }

  /** The index of the first node, from `currentIndex` on, that has not failed in this call. An avoided node is the last choice. */
  chooseIndex(nodes: readonly Node[], currentIndex: number, failedNodes: readonly Node[]): number {
    const usableNodes = this.selectUsable(nodes);
    if (usableNodes.length === nodes.length) return currentIndex;
    const rotation = [...nodes.slice(currentIndex), ...nodes.slice(0, currentIndex)];
    const untried = rotation.filter((node) => !failedNodes.includes(node));
    const chosen = untried.find((node) => usableNodes.includes(node)) ?? untried[0];
    return chosen === undefined ? currentIndex : nodes.indexOf(chosen);
  }

  /** Returns those of a call's possible nodes that are not avoided, and sends the probes that are due for any of them. */
  selectUsable(nodes: readonly Node[]): readonly Node[] {
    if (this.#states.size === 0) return nodes;
    return nodes.filter((node) => {
      const state = this.#states.get(node.baseUrl);
      if (state !== undefined) this.#probeIfDue(node, state);
      return state === undefined || !(state.isAvoided || state.hasFailed);
    });
  }

  /** Returns the nodes that are avoided, beginning with the one that was left last. */
  listAvoided(nodes: readonly Node[]): readonly Node[] {
    const leftAtMs = ({ baseUrl }: Node): number => this.#states.get(baseUrl)?.leftAtMs ?? 0;
    return nodes
      .filter(({ baseUrl }) => this.#states.get(baseUrl)?.isAvoided === true)
      .sort((left, right) => leftAtMs(right) - leftAtMs(left));
  }

  #probeIfDue(node: Node, state: NodeState): void {
    const { now, probe } = this.#options;
    const sentAtMs = now();
    if (state.probesLeft === 0 || sentAtMs < state.nextProbeAtMs) return;
    // A deadline takes the place of an in-flight flag, because workerd drops a probe when the request that started it ends.
    state.nextProbeAtMs = sentAtMs + 2 * probeTimeoutMs;
    void probe(node).then((canServe) => recordProbe(state, { canServe, sentAtMs, nowMs: now() }));
  }
}

function createState(): NodeState {
  return {
    isAvoided: false,
    hasFailed: false,
    probesLeft: 0,
    fastestProbeMs: Infinity,
    nextProbeAtMs: -Infinity,
    avoidMs: 0,
    leftAtMs: -Infinity,
    returnedAtMs: -Infinity,
  };
}

function startSeries(state: NodeState, probeCount: number): void {
  state.probesLeft = probeCount;
  state.fastestProbeMs = Infinity;
}

function recordProbe(
  state: NodeState,
  {
    canServe,
    sentAtMs,
    nowMs,
  }: { readonly canServe: boolean; readonly sentAtMs: number; readonly nowMs: number },
): void {
  const latencyMs = nowMs - sentAtMs;
  state.hasFailed = false;
  if (canServe && latencyMs <= state.fastestProbeMs + jitterMsMax) {
    state.fastestProbeMs = Math.min(state.fastestProbeMs, latencyMs);
    state.nextProbeAtMs = nowMs + probeIntervalMs;
    state.probesLeft = Math.max(0, state.probesLeft - 1);
    if (state.probesLeft > 0 || !state.isAvoided) return;
    state.isAvoided = false;
    state.returnedAtMs = nowMs;
    return;
  }
  const isRelapse = state.isAvoided || nowMs - state.returnedAtMs < relapseWindowMs;
  state.avoidMs = isRelapse ? Math.min(2 * state.avoidMs, avoidMsMax) : avoidMsMin;
  if (!state.isAvoided) state.leftAtMs = nowMs;
  state.isAvoided = true;
  state.nextProbeAtMs = nowMs + state.avoidMs;
  startSeries(state, probesBeforeReturn);
}
