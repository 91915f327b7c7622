/**
 * Decides whether this member steps down because it limps, and when it returns. It does no I/O, and takes `nowMs` as an argument.
 *
 * - It steps down if a majority names its node (`limp-vote.ts`). That verdict may never arrive over a bad link, so it also steps down if its
 *   heartbeats to a quorum time out, unless a busy CPU on either side explains that.
 * - It returns after a spell without such signs and with a prompt quorum. The spell doubles with each relapse, because a node without clients
 *   may only seem to have recovered.
 * - It does not step down, and returns at once, if the other nodes cannot spare it.
 */

import type { NodeId } from '../../core/config.ts';
import type { CpuMeter, CpuReading } from '../../ports/cpu-meter.ts';
import type { Observer } from '../../ports/observer.ts';
import type { LagReport } from '../../protocol/messages.ts';
import { canSpare, castVote, countVotes, type IsQuorum, type MemberLag } from './limp-vote.ts';

/** The first prompt spell, and the longest. */
const spellMs = { min: 3_000, max: 300_000 };
/** A step-down this long after the last return is no relapse. */
const relapseWindowMs = 600_000;
/**
 * A process is busy in a heartbeat interval if it reaches both shares. An event loop must be active for 200 of 500 ms to make a reply late.
 * A process that is kept from running is active too, but uses little CPU time. The second share is low, because a loaded process may have to
 * share its core.
 */
const busyShare = { active: 0.4, cpu: 0.2 };
/** A busy interval is reported for this many heartbeats, so that the probes of every peer see it. */
const busyHeartbeats = 2;

const reasons = {
  named: 'this node is limping: most of its peers get late replies from it, but not from each other',
  timingOut: 'this node is limping: its heartbeats time out, although its peers are up',
} as const;

export interface LimpView {
  readonly self: Pick<MemberLag, 'id' | 'node' | 'isFit'>;
  /** The peers that are up. */
  readonly peers: readonly MemberLag[];
  /** The number of nodes in the cluster, including those that are down. */
  readonly nodeCount: number;
  readonly isQuorum: IsQuorum;
}

export class LimpWatchdog {
  readonly #cpuMeter: CpuMeter;
  readonly #observer: Pick<Observer, 'log' | 'count'>;
  #lastCpu: (CpuReading & { readonly atMs: number }) | undefined;
  #heartbeatsSinceBusy = Infinity;
  #report: LagReport = { isBusy: false, hasPromptQuorum: true, isLimping: false };
  #namedNode: NodeId | undefined;
  #reason: string | undefined;
  #spellMs = spellMs.min;
  #spellStartMs = -Infinity;
  #returnedAtMs = -Infinity;

  constructor(options: { readonly cpuMeter: CpuMeter; readonly observer: Pick<Observer, 'log' | 'count'> }) {
    this.#cpuMeter = options.cpuMeter;
    this.#observer = options.observer;
  }

  /** What this member tells its peers. */
  get report(): LagReport {
    return this.#report;
  }

  /** The node that a majority names, if the others can spare it. It gets no clients, whatever it has last reported of itself. */
  get namedNode(): NodeId | undefined {
    return this.#namedNode;
  }

  /** Why this member has stepped down; undefined if it has not. */
  get reason(): string | undefined {
    return this.#reason;
  }

  /** Called every `heartbeatMs`. */
  measureCpu(nowMs: number): void {
    const [last, now] = [this.#lastCpu, this.#cpuMeter.read()];
    this.#lastCpu = { ...now, atMs: nowMs };
    const isBusy =
      last !== undefined &&
      now.activeMs - last.activeMs > busyShare.active * (nowMs - last.atMs) &&
      now.cpuMs - last.cpuMs > busyShare.cpu * (nowMs - last.atMs);
    this.#heartbeatsSinceBusy = isBusy ? 0 : this.#heartbeatsSinceBusy + 1;
  }

  /** Called at each heartbeat, and whenever a peer has replied or gone down. */
  judge({ self, peers, nodeCount, isQuorum }: LimpView, nowMs: number): void {
    const isBusy = this.#heartbeatsSinceBusy < busyHeartbeats;
    const own = { ...self, isLagging: false, isPrompt: true, isTimingOut: false, wasBusy: isBusy };
    const observed = [{ ...own, report: undefined }, ...peers];
    const laggingNode = castVote(self.node, observed, isQuorum);
    const hasPromptQuorum = isQuorum(observed.filter(({ isPrompt }) => isPrompt));
    const report = { isBusy, hasPromptQuorum, isLimping: false, ...(laggingNode && { laggingNode }) };

    const members = [{ ...own, report }, ...peers];
    const named = countVotes(members, nodeCount);
    this.#namedNode = named !== undefined && canSpare(named, members, isQuorum) ? named : undefined;
    const isTimingOut = !isBusy && !isQuorum(members.filter((peer) => !peer.isTimingOut || peer.wasBusy));
    const sign = named === self.node ? reasons.named : isTimingOut ? reasons.timingOut : undefined;
    if (sign !== undefined || !(hasPromptQuorum || isBusy)) this.#spellStartMs = nowMs;

    // A member without a quorum is unhealthy anyway, and knows nothing of the others.
    if ((sign ?? this.#reason) !== undefined && isQuorum(members)) {
      if (!canSpare(self.node, members, isQuorum)) this.#return('the other nodes cannot spare it', nowMs);
      else if (sign !== undefined) this.#stepDown(sign, nowMs);
      else if (nowMs - this.#spellStartMs >= this.#spellMs) this.#return('it responds promptly', nowMs);
    }
    this.#report = { ...report, isLimping: this.#reason !== undefined };
  }

  #stepDown(reason: string, nowMs: number): void {
    if (this.#reason !== undefined) return;
    const isRelapse = nowMs - this.#returnedAtMs < relapseWindowMs;
    this.#spellMs = isRelapse ? Math.min(2 * this.#spellMs, spellMs.max) : spellMs.min;
    this.#reason = reason;
    this.#observer.count('node.limping');
    const consequence = `It sends its clients to other nodes until it has been prompt for ${this.#spellMs / 1_000} s`;
    this.#observer.log('warn', 'node.limping', `${reason}. ${consequence}. Check its network and its CPU`);
  }

  #return(cause: string, nowMs: number): void {
    if (this.#reason === undefined) return;
    this.#reason = undefined;
    this.#returnedAtMs = nowMs;
    this.#observer.log('info', 'node.recovered', `this node accepts clients again, because ${cause}`);
  }
}
