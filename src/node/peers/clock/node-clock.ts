/**
 * The node's hybrid logical clock. It follows the cluster time (member-clocks.ts), and stays monotonic across restarts.
 *
 * A restart continues from a bound that is persisted on disk. The clock itself may pass that bound: neither `mint` nor `observe` waits for
 * the disk. It is the caller that must not *send* a new timestamp until `reserve` allows it. See rules B1 to B4 in
 * docs/internals/clocks-and-rebuilds.md.
 *
 * The bound is set one second ahead (its *lead*), and is extended in the background after half a second. So a busy node rarely waits for the
 * disk. On a slow disk the lead is longer. Otherwise writes would wait for this disk, even when faster replicas could complete them. After
 * a crash, a member waits out that lead (clock-start.ts).
 *
 * Another persisted bound limits the Paxos ballots that this node may promise in memory, without a disk write (`Store.promiseInMemory`, F5 in
 * docs/internals/consensus.md). After a crash, all ballots up to this bound count as promised. So the bound advances only while the node
 * makes such promises.
 *
 * A timestamp that is ahead of the cluster time by more than the allowed skew is neither accepted nor minted. The exception is when all
 * members' clocks ran ahead together and were then set back. Stored versions then have future timestamps, which new versions must exceed.
 * So the clock continues from the highest of them, at half the speed of real time, until real time has caught up.
 *
 * A timestamp is *confirmed* if this node has checked it against a majority of the clocks, and found it not too far ahead. The latest
 * confirmed timestamp is saved with the bound, and heartbeats carry it while it is in the future. A member adopts it from any single peer,
 * so new members and nodes with empty disks learn it too. A timestamp that a node took only from its own clock is never spread this way.
 */

import { defaultTiming, type NodeConfig, type NodeId, type Timing } from '../../../core/config.ts';
import { assert, errorCodeOf, errorMessageOf, type ErrorCode } from '../../../core/errors.ts';
import { formatDuration } from '../../../core/text/format-duration.ts';
import { HybridLogicalClock, type HlcTime } from '../../../core/clock/hybrid-logical-clock.ts';
import { owningMembers, type PlacementTable } from '../../../core/ring/placement.ts';
import type { TimeBounds } from '../../../core/clock/time-bounds.ts';
import type { Clock } from '../../../ports/clock.ts';
import { sleep } from '../../../ports/clock.ts';
import type { Observer } from '../../../ports/observer.ts';
import {
  boundWaitMsMax,
  futureRate,
  leadMsMax,
  leadMsMin,
  planClockStart,
  shortWaitMsMax,
} from './clock-start.ts';
import { FreezeDetector } from './freeze-detector.ts';
import { MajorityClock } from './majority-clock.ts';
import { MemberClocks } from './member-clocks.ts';
import { heartbeatsPerRotation } from '../liveness/probe-schedule.ts';

/** The bound's lead, as a multiple of the duration of the last save. */
const leadPerSaveFactor = 4;
/** After a slow save, the lead shrinks by this fraction of the elapsed time. It is below `futureRate`, so the bound still advances. */
const leadDecayRate = 1 / 3;
/**
 * How far members' timestamps may differ while they are in the future. They can differ because each member persists its own bound, and
 * because a member may have been cut off from the others for a while.
 */
const futureSpreadMs = 60_000;

/** The parts of the cluster record that the clock depends on. */
export interface ClockConfig {
  readonly config: Pick<NodeConfig, 'id' | 'members'>;
  readonly placement: PlacementTable;
  /** Removed members. Heartbeats probe them too, which lengthens the interval between clock readings. */
  readonly removed?: readonly NodeId[];
  readonly hasRegions?: boolean;
}

export interface ClockProblem {
  readonly ok: false;
  readonly code: ErrorCode;
  readonly message: string;
}

export interface NodeClockOptions extends Partial<Pick<Timing, 'heartbeatMs' | 'peerDownAfterMs'>> {
  readonly clock: Clock;
  readonly observer?: Observer;
  readonly clockSkewMsMax: number;
  /** The cluster size, including this node, to assume until `applyConfig` is called. */
  readonly memberCount?: number;
  readonly boundAtStartMs: number;
  /** The upper bound on the timestamps of ballots that this node may have promised before the restart. */
  readonly promisedUntilMs?: number;
  /** The latest confirmed timestamp from before the restart. */
  readonly confirmedMs?: number;
  /** Persists both bounds and the confirmed timestamp. Never called concurrently. */
  readonly saveBound: (wallMs: number, promisedUntilMs: number, confirmedMs: number) => Promise<void>;
  /** Waits for a save on behalf of `reserve`, and may reject before the save ends. */
  readonly awaitSave: (save: Promise<void>) => Promise<void>;
}

export class NodeClock {
  readonly freezeDetector: FreezeDetector;
  readonly #clock: Clock;
  readonly #observer: Observer | undefined;
  readonly #hybridClock: HybridLogicalClock;
  #jumpCount = 0;
  /** The cluster time minus the monotonic time, as of the last `countJumps`. */
  #lastOffsetMs = Infinity;
  readonly #memberClocks: MemberClocks;
  readonly #majorityClock: MajorityClock;
  readonly #clockSkewMsMax: number;
  /** True in a single-node cluster, where there are no other clocks to compare with. */
  #isSingleNode: boolean;
  #hasRegions = false;
  readonly #saveBound: NodeClockOptions['saveBound'];
  readonly #awaitSave: NodeClockOptions['awaitSave'];
  /** The bound from before the restart, if the node waits for it while it serves. */
  #futureBoundMs: number | undefined;
  #boundMs: number;
  #leadMs = leadMsMin;
  /** When `#leadMs` was last computed, in monotonic time. */
  #leadSetAtMs = 0;
  /**
   * The reference point from which the clock advances while it is in the future: a timestamp, and the monotonic time at which the clock had
   * that value.
   */
  #anchor = { readingMs: 0, sinceMs: 0 };
  #confirmedMs: number;
  readonly #confirmedAtStartMs: number;
  #isConfigured = false;
  #promisedUntilMs: number;
  /** True if a ballot has been promised in memory since the bound was last extended. */
  #hasPromisedSinceSave = false;
  #hasEverPromised = false;
  #pendingExtension: Promise<void> | undefined;
  #boundError: unknown;
  /** The highest wall time that this machine has reported to peers. They may have derived timestamps from that time. */
  #reportedWallMs = 0;

  constructor(options: NodeClockOptions) {
    this.#clock = options.clock;
    this.#observer = options.observer;
    this.#clockSkewMsMax = options.clockSkewMsMax;
    this.#saveBound = options.saveBound;
    this.#awaitSave = options.awaitSave;
    this.#boundMs = options.boundAtStartMs;
    this.#promisedUntilMs = options.promisedUntilMs ?? 0;
    this.#confirmedMs = this.#confirmedAtStartMs = options.confirmedMs ?? 0;
    this.#hybridClock = new HybridLogicalClock({ wallMs: options.boundAtStartMs, counter: 0 });
    const { memberCount = 1 } = options;
    this.#isSingleNode = memberCount === 1;
    // Half of the allowed skew is for this clock and half for a peer's, so two members never differ by more than the allowed skew.
    const toleranceMs = options.clockSkewMsMax / 2;
    this.#memberClocks = new MemberClocks({ memberCount, toleranceMs });
    this.#majorityClock = new MajorityClock({ ...defaultTiming, ...options });
    this.freezeDetector = new FreezeDetector(options.clockSkewMsMax);
    this.freezeDetector.subscribe(() => this.#majorityClock.forgetReadings());
    this.freezeDetector.subscribe(() => this.#jumpCount++);
  }

  /** Applies the members, partition owners and compatibility level of a new cluster record. */
  applyConfig({ config, placement, removed = [], hasRegions = false }: ClockConfig): void {
    // Confirm the current timestamp before the membership changes. The timestamp has been checked against the previous members' clocks, but
    // the new members do not know it yet.
    if (this.#isConfigured) this.#confirmTimestamp();
    this.#isConfigured = true;
    const peers = config.members.map(({ id }) => id).filter((id) => id !== config.id);
    this.#isSingleNode = peers.length === 0;
    this.#hasRegions = hasRegions;
    this.#memberClocks.setPeers(peers);
    this.#majorityClock.heartbeatsPerReading = heartbeatsPerRotation(peers.length + removed.length);
    const voters = owningMembers(placement);
    const votingPeers = voters.filter((id) => id !== config.id).sort();
    this.#majorityClock.setVoters(
      { peers: votingPeers, hasSelf: voters.includes(config.id) },
      this.monotonicNow,
    );
  }

  /** True once the clocks of a majority of the members are known, including this node's. */
  get hasMajorityReadings(): boolean {
    return this.#memberClocks.hasMajority;
  }

  /** True once a peer has reported its time, or if this node is the only member. */
  get hasPeerReading(): boolean {
    return this.#memberClocks.hasPeerReading;
  }

  /**
   * True if this node owns partitions, or has heard from a node that does. Until then, a new member may not know the cluster's latest
   * timestamp.
   */
  get hasVoterReading(): boolean {
    return this.#majorityClock.hasVoterReading;
  }

  /** The bounds on the current time that atomic updates use to set expiries and to decide whether a key has expired. */
  timeBounds(): TimeBounds {
    const [machineMs, monotonicMs] = [this.#clock.wallNow(), this.#clock.monotonicNow()];
    const clusterMs = this.#memberClocks.clusterTimeMs(machineMs, monotonicMs);
    return this.#majorityClock.bounds({ machineMs, clusterMs, monotonicMs });
  }

  /** The cluster time. It is this machine's own clock, unless most other members show a different time. */
  get wallNow(): number {
    return this.#memberClocks.clusterTimeMs(this.#clock.wallNow(), this.#clock.monotonicNow());
  }

  get monotonicNow(): number {
    return this.#clock.monotonicNow();
  }

  /**
   * Counts how often this node has found its time far behind: after a freeze, or because the cluster time has jumped forwards. An expiry that
   * was computed at a lower count must not be used.
   */
  countJumps(): number {
    const nowMs = this.#clock.monotonicNow();
    const offsetMs = this.#memberClocks.clusterTimeMs(this.#clock.wallNow(), nowMs) - nowMs;
    if (offsetMs > this.#lastOffsetMs + this.#clockSkewMsMax) this.#jumpCount++;
    this.#lastOffsetMs = offsetMs;
    return this.#jumpCount;
  }

  /** A lower bound on the next timestamp. */
  get nextMs(): number {
    return Math.max(this.wallNow, this.#hybridClock.lastMs);
  }

  /** The current time on the scale of new timestamps. It is ahead of `wallNow` after all clocks have been set back. */
  get timestampNow(): number {
    return this.isAheadOfMembers ? this.wallNow : this.nextMs;
  }

  get last(): HlcTime {
    return this.#hybridClock.last;
  }

  /**
   * The timestamp for the header of a message to a peer. If two members advertised their future bounds, both would mint from there. A later
   * write through a member that has not heard from them yet would then lose to their earlier writes, although all clocks are correct.
   */
  get advertisedTimestamp(): HlcTime {
    return this.isAwaitingBound ? { wallMs: this.wallNow, counter: 0 } : this.last;
  }

  /** True while the node serves after a crash, but the cluster time has yet to reach its bound. */
  get isAwaitingBound(): boolean {
    if (this.#hybridClock.lastMs !== this.#futureBoundMs) return false;
    const waitMs = this.#futureBoundMs - this.wallNow;
    return waitMs > 0 && waitMs <= boundWaitMsMax;
  }

  /** Explains `isAwaitingBound`, as a sentence without its subject; undefined if there is no wait. */
  get boundWaitReason(): string | undefined {
    if (!this.isAwaitingBound) return undefined;
    const seconds = Math.ceil((this.#hybridClock.lastMs - this.wallNow) / 1_000);
    return `restarted with its saved clock bound ahead, as after a crash on a stalled disk, and can issue timestamps again in ${seconds} s`;
  }

  /** Why this node can't mint timestamps; undefined if it can. */
  get mintProblem(): ClockProblem | undefined {
    if (this.#boundError !== undefined) {
      const message = `this node cannot timestamp writes, because the upper bound of its clock cannot be saved to disk: ${errorMessageOf(this.#boundError)}`;
      return { ok: false, code: errorCodeOf(this.#boundError), message };
    }
    if (!this.isAheadOfMembers) return undefined;
    const reason =
      this.boundWaitReason ??
      'has issued timestamps far ahead of the clocks of the other members, so they would reject its writes';
    const message = `this node ${reason}; see docs/operations/troubleshooting.md, "Clocks"`;
    return { ok: false, code: 'CLOCK_AHEAD', message };
  }

  /** Like `mintProblem`, but also reports a wrong machine clock that the other members have outvoted. */
  get problem(): ClockProblem | undefined {
    const wallMs = this.#clock.wallNow();
    const skewMs = wallMs - this.#memberClocks.clusterTimeMs(wallMs, this.#clock.monotonicNow());
    if (skewMs === 0) return this.mintProblem;
    const difference = `${formatDuration(Math.abs(skewMs), { isRough: true })} ${skewMs > 0 ? 'ahead of' : 'behind'}`;
    const message = `the clock of this machine is ${difference} the clocks of most members, so the node uses their time instead; check NTP`;
    return this.mintProblem ?? { ok: false, code: skewMs > 0 ? 'CLOCK_AHEAD' : 'CLOCK_BEHIND', message };
  }

  /**
   * Waits for the bound from before the restart, which usually takes at most a second. In a single-node cluster, the node then extends the
   * bound immediately. Otherwise it defers this until it needs a timestamp, because its clock may be wrong and no peer has checked it yet.
   */
  async start(): Promise<void> {
    const behindMs = this.#boundMs - this.#clock.wallNow();
    if (behindMs > 0 && behindMs <= shortWaitMsMax) await sleep(this.#clock, behindMs);
    if (!this.#isSingleNode || this.#hasRegions) await this.#awaitLongLead();
    if (this.#isSingleNode) await this.#extendBound();
  }

  /** Keeps a bound with a long lead from the peers until their timestamps have reached it (B3). */
  async #awaitLongLead(): Promise<void> {
    const plan = planClockStart({
      boundMs: this.#boundMs,
      confirmedMs: this.#confirmedMs,
      wallMs: this.#clock.wallNow(),
      clockSkewMsMax: this.#clockSkewMsMax,
    });
    switch (plan.kind) {
      case 'continue':
        return;
      case 'hide-bound':
        this.#futureBoundMs = this.#boundMs;
        if (plan.waitMs > 0) await sleep(this.#clock, plan.waitMs);
        return;
      case 'delay-start': {
        const message =
          `this node starts in ${Math.ceil(plan.waitMs / 1_000)} s, because its saved clock bound is ahead of this machine's clock; ` +
          'see docs/operations/troubleshooting.md, "Clocks"';
        this.#observer?.log('warn', 'clock.start-delayed', message);
        await sleep(this.#clock, plan.waitMs);
      }
    }
  }

  /**
   * Extends the persisted bound if the clock is close to it. Returns a `Promise` that must be awaited before a new timestamp is
   * sent (B1), or undefined if no wait is needed. The timestamp may be minted during the wait, since saves repeat until the bound is above the
   * clock. The `Promise` rejects if the bound can't be saved (a full or hung disk). Set `forPromises` to also extend the bound on ballots
   * promised in memory.
   */
  reserve(forPromises = false): Promise<void> | undefined {
    this.#hasPromisedSinceSave ||= forPromises;
    this.#hasEverPromised ||= forPromises;
    const untilMs = forPromises ? Math.min(this.#boundMs, this.#promisedUntilMs) : this.#boundMs;
    const remainingMs = untilMs - Math.max(this.#hybridClock.lastMs, this.wallNow);
    // Save as often with a long lead, because a restart judges by the saved confirmed timestamp whether the clocks were set back.
    if (remainingMs > this.#leadMs - leadMsMin / 2) return undefined;
    const extension = this.#extendBound();
    if (remainingMs <= 1) return this.#awaitSave(extension);
    // Ignore a failure for now: a later call reports it, once the clock reaches the bound.
    extension.catch(() => undefined);
    return undefined;
  }

  /** True if this ballot may be promised in memory. */
  canPromise({ wallMs }: HlcTime): boolean {
    return wallMs <= this.#promisedUntilMs;
  }

  /**
   * Called at each heartbeat. Retries a failed save of the bound, so that the problem clears once its cause is gone. On a slow disk it also
   * keeps the bound ahead while no client writes; otherwise each write after a pause would wait for a save.
   */
  onHeartbeat(): void {
    if (this.#boundError !== undefined) this.#extendBound().catch(() => undefined);
    else if (this.#leadMs > leadMsMin) this.reserve(this.#hasEverPromised)?.catch(() => undefined);
    this.#advanceFutureTime();
    this.timeBounds();
  }

  /**
   * While the clock is in the future, advances it at half the speed of real time, until real time has caught up. Without this, only its
   * logical counter would grow, and caches could not tell from a timestamp how long ago a value was written. All members follow the highest
   * timestamp. A peer's timestamp replaces `#anchor` only if it is ahead of the value extrapolated from `#anchor`, so that members don't
   * speed each other up.
   */
  #advanceFutureTime(): void {
    const { lastMs } = this.#hybridClock;
    const nowMs = this.monotonicNow;
    const targetMs = this.#anchor.readingMs + Math.floor((nowMs - this.#anchor.sinceMs) * futureRate);
    const wallMs = this.wallNow;
    if (lastMs > targetMs || !this.#exceedsSkew(lastMs, wallMs) || this.isAheadOfMembers) {
      this.#anchor = { readingMs: lastMs, sinceMs: nowMs };
      return;
    }
    this.reserve()?.catch(() => undefined);
    const nextMs = Math.min(targetMs, this.#boundMs - 1);
    if (nextMs > lastMs) this.observe({ wallMs: nextMs, counter: 0 }, wallMs);
  }

  /**
   * Mints `count` timestamps that are later than all previous ones, and returns the first. The rest have consecutive counter values.
   * Returns undefined if most members would reject the timestamp (`CLOCK_AHEAD`). The result may exceed the saved bound; see `reserve`.
   */
  mint(count = 1): HlcTime | undefined {
    if (this.isAwaitingBound) return undefined;
    const wallMs = this.wallNow;
    return this.#hybridClock.issue(wallMs, this.#timestampMsMax(wallMs), count);
  }

  /**
   * Advances the clock past a received timestamp. Returns false if the timestamp is too far ahead. To observe many timestamps, read
   * `wallNow` once and pass it as `wallMs`.
   */
  observe(timestamp: HlcTime, wallMs = this.wallNow): boolean {
    if (!this.#hybridClock.observe(timestamp, this.#timestampMsMax(wallMs))) return false;
    // Persist a future timestamp immediately, because it could not be recovered from any wall clock after a restart.
    if (timestamp.wallMs > this.#boundMs && this.#exceedsSkew(timestamp.wallMs, wallMs)) {
      this.#extendBound().catch(() => undefined);
    }
    return true;
  }

  /** Like `observe`, for a peer's highest timestamp. */
  observePeer(peer: NodeId, timestamp: HlcTime): boolean {
    const wallMs = this.wallNow;
    if (this.#exceedsSkew(timestamp.wallMs, wallMs)) {
      this.#memberClocks.recordFutureTimestamp(peer, timestamp.wallMs);
      this.freezeDetector.onFutureTimestamp(peer, this.monotonicNow);
    }
    return this.observe(timestamp, wallMs);
  }

  /** Returns this machine's uncorrected wall time for a reply to a peer, and records that it was reported. */
  reportWallTime(): number {
    const wallMs = this.#clock.wallNow();
    this.#reportedWallMs = Math.max(this.#reportedWallMs, wallMs);
    return wallMs;
  }

  /** The latest confirmed timestamp, for a reply to a member. Returns an empty object unless the timestamp is in the future. */
  reportConfirmedTimestamp(): { readonly confirmedMs?: number } {
    const confirmedMs = this.#confirmTimestamp();
    return this.#exceedsSkew(confirmedMs, this.wallNow) ? { confirmedMs } : {};
  }

  /** Records a peer's machine time, and its confirmed timestamp if it sent one. The request was sent at `sentAtMs`, in monotonic time. */
  recordPeerTime(peer: NodeId, wallMs: number, sentAtMs: number, confirmedMs = 0): void {
    if (this.freezeDetector.isStaleProbe(sentAtMs)) return;
    const isBeyondLimit = this.isTooFarAhead({ wallMs: confirmedMs });
    this.#confirmedMs = Math.max(this.#confirmedMs, confirmedMs);
    // Use the next millisecond, which exceeds every timestamp in the confirmed millisecond, whatever its counter.
    if (isBeyondLimit) this.observe({ wallMs: confirmedMs + 1, counter: 0 });
    const [clusterMs, nowMs] = [this.wallNow, this.monotonicNow];
    if (this.#exceedsSkew(wallMs, clusterMs)) this.#memberClocks.recordFutureReading(peer, wallMs);
    this.freezeDetector.onPong(peer, { aheadMs: wallMs - clusterMs, sentAtMs, nowMs });
    this.#majorityClock.recordReading(
      peer,
      this.#memberClocks.recordReading(peer, wallMs, { sentAtMs, nowMs }),
    );
  }

  /** True if this node's clock is too far ahead of the other members, so `mint` would fail. */
  get isAheadOfMembers(): boolean {
    return this.isAwaitingBound || this.isTooFarAhead({ wallMs: this.#hybridClock.lastMs });
  }

  /** True if a peer's clock lags too far, judged by `timestamp`: a timestamp that the peer minted at most `ageMsMax` ago. */
  isTooFarBehind(timestamp: HlcTime, ageMsMax: number, wallMs = this.wallNow): boolean {
    return timestamp.wallMs < wallMs - this.#clockSkewMsMax - ageMsMax;
  }

  isTooFarAhead(timestamp: Pick<HlcTime, 'wallMs'>): boolean {
    return timestamp.wallMs > this.#timestampMsMax(this.wallNow);
  }

  /** Saves an exact bound on a clean stop, so that the next start need not wait. */
  async stop(): Promise<void> {
    await this.#pendingExtension?.catch(() => undefined);
    let boundMs: number;
    // A write in flight may still mint a timestamp during the save.
    do {
      boundMs = this.#hybridClock.lastMs + 1;
      await this.#saveBound(boundMs, Math.min(this.#promisedUntilMs, boundMs), this.#confirmedMsToSave());
    } while (this.#hybridClock.lastMs >= boundMs);
  }

  /**
   * Confirms the current timestamp, provided that a majority of the clocks is known and the timestamp is not too far ahead of them. Returns
   * the latest confirmed timestamp.
   */
  #confirmTimestamp(): number {
    if (this.#memberClocks.hasMajority && !this.isAheadOfMembers)
      this.#confirmedMs = Math.max(this.#confirmedMs, this.#hybridClock.lastMs);
    return this.#confirmedMs;
  }

  /**
   * The confirmed timestamp to persist. Once a majority of the clocks is known, the result is at least the current cluster time, to cover
   * timestamps minted just after the save.
   */
  #confirmedMsToSave(): number {
    const confirmedMs = Math.max(
      this.#confirmTimestamp(),
      this.#confirmedAtStartMs,
      this.#memberClocks.hasMajority ? this.wallNow : 0,
    );
    return confirmedMs;
  }

  #exceedsSkew(readingMs: number, wallMs: number): boolean {
    return readingMs > wallMs + this.#clockSkewMsMax;
  }

  /** The highest timestamp that most members currently accept. */
  #timestampMsMax(wallMs: number): number {
    // No clock has shown the awaited bound, so it must not second a peer's wrong clock.
    const lastMs = this.isAwaitingBound ? 0 : this.#hybridClock.lastMs;
    const acceptedFutureMs = Math.max(
      this.#memberClocks.acceptedFutureMs(Math.max(lastMs, this.#reportedWallMs), lastMs),
      this.#confirmedMs,
    );
    // Even with correct clocks, members' timestamps can get ahead of the cluster time by up to twice the allowed skew.
    const spreadMs = acceptedFutureMs > wallMs + 2 * this.#clockSkewMsMax ? futureSpreadMs : 0;
    return Math.max(wallMs + this.#clockSkewMsMax, acceptedFutureMs + spreadMs);
  }

  #extendBound(): Promise<void> {
    this.#pendingExtension ??= this.#saveNewBound().then(
      () => this.#onExtended(undefined),
      (error: unknown) => {
        this.#onExtended(error);
        throw error;
      },
    );
    return this.#pendingExtension;
  }

  async #saveNewBound(): Promise<void> {
    const nextMs = (): number => Math.max(this.#hybridClock.lastMs, this.wallNow);
    do {
      const startedAtMs = this.monotonicNow;
      // The leads of successive crashes must not add up.
      const boundMs = nextMs() + (this.isAwaitingBound ? leadMsMin : this.#leadMs);
      // After the clock has stepped back, a save for promises replaces a higher bound.
      this.#boundMs = Math.min(this.#boundMs, boundMs);
      const promisedUntilMs = this.#hasPromisedSinceSave ? boundMs : this.#promisedUntilMs;
      this.#promisedUntilMs = Math.min(this.#promisedUntilMs, promisedUntilMs);
      this.#hasPromisedSinceSave = false;
      assert(boundMs > this.#hybridClock.lastMs, 'a new bound must be above every timestamp so far');
      // A crash during the save may leave the old bounds or the new ones on disk.
      assert(this.#boundMs <= boundMs, 'the bound in use must not exceed the bound that is being saved');
      assert(
        this.#promisedUntilMs <= promisedUntilMs,
        'no ballot may be promised above the bound that is being saved',
      );
      await this.#saveBound(boundMs, promisedUntilMs, this.#confirmedMsToSave());
      this.#boundMs = Math.max(this.#boundMs, boundMs);
      this.#promisedUntilMs = promisedUntilMs;
      const targetLeadMs = Math.max(
        leadPerSaveFactor * (this.monotonicNow - startedAtMs),
        this.#leadMs - leadDecayRate * (this.monotonicNow - this.#leadSetAtMs),
        leadMsMin,
      );
      this.#leadMs = Math.min(Math.ceil(targetLeadMs), leadMsMax);
      this.#leadSetAtMs = this.monotonicNow;
    } while (this.#boundMs <= nextMs());
  }

  #onExtended(error: unknown): void {
    this.#pendingExtension = undefined;
    this.#boundError = error;
  }
}
