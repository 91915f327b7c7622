/**
 * Decides whether this member steps down because it limps, and when it returns. It does no I/O, and takes `nowMs` as an argument.
 *
 * - It steps down if a majority votes it out (`limp-vote.ts`). That verdict may never arrive over a bad link, so it also steps down if its
 *   heartbeats to a quorum time out, unless a busy CPU on either side explains that. A peer that votes against it does not count toward
 *   that quorum.
 * - It returns after a probation without such signs and with a responsive quorum. The probation doubles with each relapse, because a node
 *   without clients may only seem to have recovered.
 * - It does not step down, and returns at once, if it is not redundant, that is, if the others have no healthy quorum without it.
 */

import type { NodeId } from '../../core/config.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import type { CpuMeter, CpuReading } from '../../ports/cpu-meter.ts';
import type { Observer } from '../../ports/observer.ts';
import type { LagReport } from '../../protocol/messages.ts';
import { isRedundant, castVote, countVotes, type IsQuorum, type MemberLag } from './limp-vote.ts';

/** The first probation, and the longest. */
const probationMs = { min: 3_000, max: 300_000 };
/** A step-down this long after the last return is no relapse. */
const relapseWindowMs = 600_000;
/**
 * A process is busy in a heartbeat interval if its event loop is blocked or saturated, and it uses CPU time. A process that is kept from
 * running is blocked too, but uses little. The share of CPU time is low, because a loaded process may have to share its core.
 */
const busyShare = { active: 0.9, cpu: 0.2 };
/** A busy interval is reported for this many heartbeats, so that the probes of every peer see it. */
const busyHeartbeats = 2;
/** A process is throttled if it is blocked, but not busy, in this many heartbeat intervals in a row. */
const throttledHeartbeats = 2;

const reasons = {
  votedOut: 'this node is limping: most of its peers get late replies from it, but not from each other',
  outOfTouch:
    'this node is limping: its heartbeats to a quorum are late or time out, although its peers are up',
} as const;

export interface LimpView {
  readonly self: Pick<MemberLag, 'id' | 'node' | 'canTakeOver'>;
  /** All other members. */
  readonly peers: readonly MemberLag[];
  readonly isQuorum: IsQuorum;
  /** How long a late round trip counts against a peer. */
  readonly lagWindowMs: number;
}

export class LimpWatchdog {
  readonly #cpuMeter: CpuMeter;
  readonly #observer: Pick<Observer, 'log' | 'count'>;
  #lastCpu: (CpuReading & { readonly atMs: number }) | undefined;
  #heartbeatsSinceBusy = Infinity;
  #blockedHeartbeats = 0;
  #report: LagReport = { isBusy: false, hasResponsiveQuorum: true, isLimping: false };
  /** The peers that are presumed dead: they were down while a quorum still responded, so this member's own link is not the cause. */
  #deadPeers: readonly NodeId[] = [];
  #votedOutNode: NodeId | undefined;
  #reason: string | undefined;
  #stalePeers: readonly NodeId[] = [];
  #probationMs = probationMs.min;
  #probationStartMs = -Infinity;
  #returnedAtMs = -Infinity;
  #isInOutage = false;
  #outageEndMs = -Infinity;

  constructor(options: { readonly cpuMeter: CpuMeter; readonly observer: Pick<Observer, 'log' | 'count'> }) {
    this.#cpuMeter = options.cpuMeter;
    this.#observer = options.observer;
  }

  /** What this member tells its peers. */
  get report(): LagReport {
    return this.#report;
  }

  /** The node that a majority has voted out, if it is redundant. It gets no clients, whatever it has last reported of itself. */
  get votedOutNode(): NodeId | undefined {
    return this.#votedOutNode;
  }

  /**
   * The peers that this member votes against, and that answer no heartbeat. Their own requests may keep them up, but their reports are
   * stale, so this member sends them no clients. It cannot wait for a majority, because a voter whose connection broke early casts no vote.
   */
  get stalePeers(): readonly NodeId[] {
    return this.#stalePeers;
  }

  /** Why this member has stepped down; undefined if it has not. */
  get reason(): string | undefined {
    return this.#reason;
  }

  /** Called every `heartbeatMs`. */
  measureCpu(nowMs: number): void {
    const [last, now] = [this.#lastCpu, this.#cpuMeter.read()];
    this.#lastCpu = { ...now, atMs: nowMs };
    const wasBlocked = last !== undefined && now.blockedMs > last.blockedMs;
    const isBusy =
      last !== undefined &&
      (wasBlocked || now.activeMs - last.activeMs > busyShare.active * (nowMs - last.atMs)) &&
      now.cpuMs - last.cpuMs > busyShare.cpu * (nowMs - last.atMs);
    this.#heartbeatsSinceBusy = isBusy ? 0 : this.#heartbeatsSinceBusy + 1;
    this.#blockedHeartbeats = wasBlocked && !isBusy ? this.#blockedHeartbeats + 1 : 0;
  }

  /** Called at each heartbeat, and whenever a peer has replied or gone down. */
  judge({ self, peers, isQuorum, lagWindowMs }: LimpView, nowMs: number): void {
    const isBusy = this.#heartbeatsSinceBusy < busyHeartbeats;
    const own = {
      ...self,
      isUp: true,
      isConnected: true,
      isLagging: false,
      isResponsive: true,
      isTimingOut: false,
      isDeaf: false,
      wasBusy: isBusy,
    };
    const observed = [{ ...own, report: undefined }, ...peers];
    const hasLiveQuorum = isQuorum(observed.filter(({ isUp }) => isUp));
    // An outage starts with silence. A closed connection causes no late round trips, and must not protect a node that limps.
    this.#isInOutage ||= !hasLiveQuorum && peers.some(isSilent);
    if (this.#isInOutage) this.#outageEndMs = nowMs;
    if (hasLiveQuorum) this.#isInOutage = false;
    // After an outage, the links recover one by one, and the peer behind the last one only seems to lag.
    const mayVote = nowMs - this.#outageEndMs >= lagWindowMs;
    const laggingNode = mayVote ? castVote(self.node, observed, isQuorum) : undefined;
    const hasResponsiveQuorum = isQuorum(observed.filter(({ isUp, isResponsive }) => isUp && isResponsive));
    const report = { isBusy, hasResponsiveQuorum, isLimping: false, ...(laggingNode && { laggingNode }) };
    // A peer's death may be what has just ended the responsive quorum.
    const isLinkSound = hasResponsiveQuorum || this.#report.hasResponsiveQuorum;
    // When a flapping link fails again, one peer goes down before the other. So a limping member trusts its link only after a probation.
    const trustsLink = this.#reason === undefined || nowMs - this.#probationStartMs >= probationMs.min;
    this.#deadPeers = peers.flatMap(({ id, isUp }) =>
      !isUp && ((isLinkSound && trustsLink) || this.#deadPeers.includes(id)) ? [id] : [],
    );

    const members = [{ ...own, report }, ...peers];
    const liveMembers = members.filter(({ isUp }) => isUp);
    const votedOut = countVotes(members);
    this.#votedOutNode =
      votedOut !== undefined && isRedundant(votedOut, liveMembers, isQuorum) ? votedOut : undefined;
    this.#stalePeers = peers.flatMap(({ id, node, isDeaf }) =>
      isDeaf && node === laggingNode && isRedundant(node, liveMembers, isQuorum) ? [id] : [],
    );
    const isInTouch = (peer: MemberLag): boolean =>
      (!peer.isTimingOut || peer.wasBusy) && peer.report?.laggingNode !== self.node;
    const isOutOfTouch = !isBusy && !isQuorum(liveMembers.filter(isInTouch));
    // A peer cannot learn of a long computation until it has ended, and may have voted by then.
    const isVotedOut = !isBusy && votedOut === self.node;
    const sign = isVotedOut ? reasons.votedOut : isOutOfTouch ? reasons.outOfTouch : undefined;
    if (sign !== undefined || !(hasResponsiveQuorum || isBusy)) this.#probationStartMs = nowMs;

    // A member without a quorum is unhealthy anyway, and knows nothing of the others.
    if ((sign ?? this.#reason) !== undefined && hasLiveQuorum) {
      // Over a bad link, a healthy peer may seem down. Then its last report counts.
      const maybeLive = members.filter(({ id }) => !this.#deadPeers.includes(id));
      const mayStepDown = isRedundant(self.node, maybeLive, isQuorum);
      if (!mayStepDown) this.#return('the other nodes have no healthy quorum without it', nowMs);
      else if (sign !== undefined) this.#stepDown(sign, nowMs);
      else if (nowMs - this.#probationStartMs >= this.#probationMs)
        this.#return('it responds promptly', nowMs);
    }
    const isThrottled = this.#blockedHeartbeats >= throttledHeartbeats;
    this.#report = { ...report, isLimping: this.#reason !== undefined, ...(isThrottled && { isThrottled }) };
  }

  #stepDown(reason: string, nowMs: number): void {
    if (this.#reason !== undefined) return;
    const isRelapse = nowMs - this.#returnedAtMs < relapseWindowMs;
    this.#probationMs = isRelapse ? Math.min(2 * this.#probationMs, probationMs.max) : probationMs.min;
    this.#reason = reason;
    this.#observer.count('node.limping');
    const consequence = `It sends its clients to other nodes until it has been responsive for ${formatDuration(this.#probationMs)}`;
    this.#observer.log('warn', 'node.limping', `${reason}. ${consequence}. Check its network and its CPU`);
  }

  #return(cause: string, nowMs: number): void {
    if (this.#reason === undefined) return;
    this.#reason = undefined;
    this.#returnedAtMs = nowMs;
    this.#observer.log('info', 'node.recovered', `this node accepts clients again, because ${cause}`);
  }
}

function isSilent({ isUp, isConnected, isResponsive }: MemberLag): boolean {
  return !isUp && isConnected && !isResponsive;
}
