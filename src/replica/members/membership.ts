/**
 * Consensus on the cluster record (members, partition owners and shared settings), and this node's switch to each new version.
 *
 * Any member may propose the next version. Each version is chosen by single-decree Paxos among the members that own partitions. Votes are
 * persisted before they are sent (core/ring/ballot.ts). There is neither a leader nor a log. When a peer mentions a later version, a member
 * fetches the record from that peer.
 *
 * A rebalance completes automatically: once all new owners have fetched their data, a member proposes a version without the former owners.
 * A later version drops the members that have left.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { errorMessageOf, StoreError } from '../../core/errors.ts';
import {
  acceptedIn,
  isBelow,
  isEntitled,
  isMajority,
  promisedTo,
  type Ballot,
  type Proposal,
  type Vote,
  type Voter,
} from '../../core/ring/ballot.ts';
import {
  awaitedNoMore,
  canDecide,
  gaining,
  finished,
  hasLeft,
  left,
  placementOfRecord,
  votersOf,
  withDisks,
  withFormerNodes,
  withNextVersion,
  type ClusterRecord,
} from '../../core/ring/cluster-record.ts';
import { recordText } from '../../core/ring/cluster-record-text.ts';
import { sleep, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type { NodeCondition } from '../../protocol/messages.ts';
import type { RecordReply, RecordRequest, RecordStep } from '../../protocol/record-messages.ts';
import { keeping, type ClusterFile, type ClusterState } from '../../storage/node-files/cluster-file.ts';
import { retainAuthority } from '../partition-authority.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { RemoteCalls } from '../peers/rpc/remote-calls.ts';
import { LevelRise, type LevelRiseOptions } from './level-rise.ts';

export interface MembershipOptions {
  readonly config: NodeConfig;
  readonly file: ClusterFile;
  /** The initial cluster record, derived from the nodes file. It applies until the members choose a new version. */
  readonly founded: ClusterRecord;
  /** This node's identity in Paxos votes. */
  readonly voter: Voter & { readonly incarnation: number };
  readonly clock: Clock;
  readonly random: Random;
  readonly observer: Observer;
  readonly calls: () => Pick<RemoteCalls, 'askOne'>;
  readonly isUp: (node: NodeId) => boolean;
  /** The generation (random id) of a peer's disk, as reported in its handshake. */
  readonly diskOf: (peer: NodeId) => string | undefined;
  readonly conditionOf: (node: NodeId) => NodeCondition | undefined;
  readonly spokenBy: LevelRiseOptions['spokenBy'];
  readonly isNew: LevelRiseOptions['isNew'];
  readonly adoptedId: LevelRiseOptions['adoptedId'];
  /** The key groups listed in the nodes file. */
  readonly groups?: readonly string[] | undefined;
  /** The software version, reported to operators. */
  readonly program?: string | undefined;
  /** Switches the node to a new cluster record. `save` must resolve before the node serves requests under that record. */
  readonly serve: (record: ClusterRecord, save: () => Promise<void>) => Promise<void>;
  /** Returns the pending multi-region edit, if any: an edit triggered by another region, or by keys moving to a new home region. */
  readonly editOfRegions?: (record: ClusterRecord) => RecordEdit | undefined;
  /** Resets all tombstone GC watermarks; see `Store.forgetFloors`. */
  readonly forgetFloors?: () => Promise<void>;
  /** Called when this node has left the cluster, or was removed. */
  readonly onGone: (reason: string) => void;
}

/** Staggers automatic changes: before proposing one, each live member waits this many heartbeats longer than the previous live member. */
const heartbeatsBetweenMembers = 8;

/**
 * The maximum time to retry a change that keeps losing to other members' changes. This is less than the 30-second timeout of CLI commands.
 */
const changeMsMax = 25_000;

/** Derives the next version of the cluster record from the current version. Throws if the change is not allowed. */
export type RecordEdit = (record: ClusterRecord) => ClusterRecord;

export class Membership {
  readonly levelRise: LevelRise;
  readonly #options: MembershipOptions;
  #record: ClusterRecord;
  /** The latest version of the record that this node knows of. The node may not have switched to it yet. */
  #latest: ClusterRecord;
  #taking: Promise<void> | undefined;
  /** This node's proposals run sequentially, since concurrent proposals would preempt each other's ballots. */
  #proposing: Promise<unknown> = Promise.resolve();
  /** Aborted as soon as this node switches to another version of the record. */
  #superseded = new AbortController();
  /** When this node switched to the current version, in monotonic time. */
  #servedSinceMs = Number.NEGATIVE_INFINITY;
  /** The highest ballot number that this process has used or seen. */
  #round = 0;
  readonly #asking = new Set<NodeId>();
  #isFinishing = false;
  /** The number of consecutive heartbeats at which an automatic change was due. */
  #heartbeatsDue = 0;
  /** When peers first rejected this node as a non-member, in monotonic time. Cleared once this node reaches a majority. */
  #strangerSinceMs: number | undefined;
  /**
   * For each removed member, when the wait for its return began, in monotonic time: at the last contact with it, or else at the start of
   * this process.
   */
  readonly #awaitedSinceMs = new Map<NodeId, number>();
  readonly #stopping = new AbortController();

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#record = this.#latest = options.file.state?.record ?? options.founded;
    this.levelRise = new LevelRise({
      ...options,
      askAll: () => this.askAll(),
      change: (edit) => this.change(edit),
    });
  }

  get record(): ClusterRecord {
    return this.#record;
  }

  stop(): void {
    this.#stopping.abort();
    this.#superseded.abort();
  }

  /** Handles a member's request about the cluster record. Rejects if a vote can't be persisted. */
  async answer(request: RecordStep): Promise<RecordReply> {
    const { config, voter, isUp, program } = this.#options;
    const { disk, isFirstDisk } = voter;
    const hears = this.#record.members.map(({ id }) => id).filter((id) => id !== voter.id && isUp(id));
    const upgrade = config.upgrade === 'manual' ? { awaitsOperator: true } : {};
    const reply = { kind: 'record', disk, isFirstDisk, hears, program, ...upgrade, isTaken: false } as const;
    switch (request.step) {
      case 'ask':
        return { ...reply, record: this.#record };
      case 'tell':
        void this.#learn(request.record);
        return { ...reply, isTaken: true };
      case 'prepare':
      case 'accept': {
        const { step, version, ballot } = request;
        if (version <= this.#record.version) return { ...reply, record: this.#record };
        const { isTaken, before } = await this.#vote(version, (vote) =>
          step === 'prepare' ? promisedTo(vote, ballot) : acceptedIn(vote, request),
        );
        return {
          ...reply,
          isTaken,
          ...(before === undefined ? {} : { promised: before.promised }),
          ...(before?.accepted === undefined ? {} : { accepted: before.accepted }),
        };
      }
    }
  }

  /** Fetches the cluster record from a peer that uses a later version. */
  hearOfLater(peer: NodeId): void {
    if (this.#asking.has(peer)) return;
    this.#asking.add(peer);
    void this.#ask(peer, { step: 'ask' })
      .then((reply) => (reply?.record === undefined ? undefined : this.#learn(reply.record)))
      .finally(() => this.#asking.delete(peer));
  }

  /**
   * Handles a peer that rejects this node as a non-member. If the peer's record (`recordVersion`) is newer, this node was removed while it
   * was unreachable. This node then exits. It keeps running only if it still reaches a majority of its known members. In that case the peer
   * changed the membership without a majority, and now belongs to a different cluster.
   */
  unknownTo(peer: NodeId, recordVersion: number): void {
    if (recordVersion <= this.#latest.version) return;
    this.#endUnlessTogether(
      `${this.#options.config.id} is no longer a member of the cluster: it was removed while it was cut off, according to ${peer}, ` +
        `which has version ${recordVersion} of the cluster record`,
    );
  }

  /**
   * Called when another region (`region`) has removed this node's region. If a majority of the members is up, they shut down their whole
   * region through a new version of the record (`RegionPeers.dueEdit`). Otherwise this node exits on its own.
   */
  givenUpBy(region: string): void {
    this.#endUnlessTogether(this.#endOfRegion(region));
  }

  #endOfRegion(by: string): string {
    const { here = '' } = this.#record.regions ?? {};
    return `${this.#options.config.id} is exiting: region ${by} has removed this node's region (${here}) from the cluster`;
  }

  /** Shuts this node down after a grace period, unless a majority of the members is up. */
  #endUnlessTogether(reason: string): void {
    const { clock, onGone } = this.#options;
    if (this.#stopping.signal.aborted || this.#hasMajority()) return;
    const nowMs = clock.monotonicNow();
    this.#strangerSinceMs ??= nowMs;
    if (nowMs - this.#strangerSinceMs < replicaLimits.rejectionGraceMs) return;
    this.#stopping.abort();
    onGone(reason);
  }

  /** True if a majority of the voters is up. If so, this node still belongs to the cluster, and any pending shutdown is cancelled. */
  #hasMajority(): boolean {
    const hasMajority = canDecide(this.#record, this.#options.isUp);
    if (hasMajority) this.#strangerSinceMs = undefined;
    return hasMajority;
  }

  /**
   * Proposes the record that `edit` derives from the current record, and resolves once this node has switched to the new record. Runs
   * `edit` again if another change won. Rejects with `NO_MAJORITY`, or with any error that `edit` throws.
   */
  async change(edit: RecordEdit): Promise<ClusterRecord> {
    const { config, clock, random } = this.#options;
    const startedAtMs = clock.monotonicNow();
    const isLate = (): boolean => {
      const { recordRoundsMsMax } = replicaLimits;
      // A successful competing change shows that a majority is available, so it restarts the timeout.
      const aliveMs = Math.max(startedAtMs, this.#servedSinceMs);
      return clock.monotonicNow() >= Math.min(aliveMs + recordRoundsMsMax, startedAtMs + changeMsMax);
    };
    // The records proposed so far. A proposal with an unknown outcome may still be chosen in a later round, by any member.
    const tried = new Set<string>();
    for (let failures = 0; ; failures++) {
      let [startMs, { signal }] = [startedAtMs, this.#superseded];
      const attempt = this.#proposing.then(async () => {
        [startMs, { signal }] = [clock.monotonicNow(), this.#superseded];
        return isLate() ? undefined : await this.#propose(edit, tried);
      });
      this.#proposing = attempt.catch(() => undefined);
      const record = await attempt;
      if (record !== undefined) return record;
      if (this.#stopping.signal.aborted) throw this.#stoppedEarly();
      if (isLate()) throw this.#withoutMajority(this.#record);
      if (signal.aborted) failures = 0;
      // Back off. A competing proposer needs about as long as this attempt took, and retrying sooner with a higher ballot would preempt
      // that proposer.
      const attemptMs = 1 + clock.monotonicNow() - startMs;
      const pauseMs = Math.min(
        config.timing.requestTimeoutMs,
        Math.ceil(attemptMs) * 2 ** Math.min(failures, 10),
      );
      await sleep(clock, attemptMs + random.below(pauseMs), signal);
    }
  }

  /** Makes one attempt at a change. Returns undefined if the attempt failed or its outcome is unknown. */
  async #propose(edit: RecordEdit, tried: Set<string>): Promise<ClusterRecord | undefined> {
    const { diskOf, voter } = this.#options;
    await this.#taking;
    const base = this.#record;
    // Another member has already completed one of this node's earlier proposals.
    if (tried.has(recordText(base))) return base;
    const wanted = edit(base);
    if (wanted === base) return base;
    const named = withDisks(wanted, (id) => (id === voter.id ? voter.disk : diskOf(id)));
    const proposed = withFormerNodes(base, named);
    tried.add(recordText(proposed));
    const decided = await this.#decide(base, proposed);
    if (decided === undefined) return undefined;
    await this.#spread(base, decided);
    const isServed = this.#record.version >= decided.version;
    return isServed && tried.has(recordText(decided)) ? this.#record : undefined;
  }

  /** Makes all reachable members switch to a record, without a vote. */
  async impose(record: ClusterRecord): Promise<ClusterRecord> {
    await this.#spread(this.#record, withFormerNodes(this.#record, record));
    return this.#record;
  }

  #stoppedEarly(): StoreError {
    const message = `${this.#options.config.id} is stopping, but the change may still be applied; check its status on another node`;
    return new StoreError('STOPPING', message);
  }

  /** Asks each live peer for its state. An entry is undefined if the peer did not reply. */
  async askAll(): Promise<ReadonlyMap<NodeId, RecordReply | undefined>> {
    const { voter, isUp } = this.#options;
    const others = this.#record.members.map(({ id }) => id).filter((id) => id !== voter.id && isUp(id));
    const replies = await Promise.all(others.map((id) => this.#ask(id, { step: 'ask' })));
    return new Map(others.map((id, index) => [id, replies[index]]));
  }

  /** Called at each heartbeat. Completes a finished rebalance, and raises the compatibility level when that is possible. */
  onHeartbeat(): void {
    const { config, observer, isUp } = this.#options;
    if (this.#strangerSinceMs !== undefined) this.#hasMajority();
    const step = this.#isFinishing ? undefined : this.#dueStep();
    if (step === undefined) {
      this.#heartbeatsDue = 0;
      return;
    }
    // Members try one after another, so their ballots hardly ever collide.
    const rank = votersOf(this.#record).filter(isUp).indexOf(config.id);
    if (this.#heartbeatsDue++ < rank * heartbeatsBetweenMembers) return;
    this.#isFinishing = true;
    void step()
      .catch((error: unknown) => {
        // Harmless: either another member has made the change, or a later heartbeat will retry it.
        observer.log('info', 'members.not-finished', errorMessageOf(error));
      })
      .finally(() => {
        this.#isFinishing = false;
      });
  }

  /** Adopts `record` if it is newer. Resolves once this node has switched to the latest known version. */
  #learn(record: ClusterRecord): Promise<void> {
    if (record.version > this.#latest.version) this.#latest = record;
    this.#taking ??= this.#take()
      .catch((error: unknown) => {
        // Ignore a failed save during shutdown: the node learns the record again after it restarts.
        if (!this.#stopping.signal.aborted) throw error;
      })
      .finally(() => {
        this.#taking = undefined;
      });
    return this.#taking;
  }

  async #take(): Promise<void> {
    const { config, file, clock, observer, serve, onGone, forgetFloors } = this.#options;
    while (this.#latest.version > this.#record.version && !this.#stopping.signal.aborted) {
      const record = this.#latest;
      const isIn = (members: ClusterRecord['removed']): boolean =>
        members?.some(({ id }) => id === config.id) === true;
      const { givenUpBy } = record.regions ?? {};
      if (givenUpBy !== undefined) {
        this.#stopping.abort();
        onGone(this.#endOfRegion(givenUpBy));
        return;
      }
      const wasRemoved = isIn(this.#record.removed);
      if (!isIn(record.members) && !isIn(record.removed)) {
        this.#stopping.abort();
        const why = wasRemoved
          ? ': it was removed while it was cut off, and has handed over its data'
          : `, as of version ${record.version} of the cluster record`;
        onGone(`${config.id} is no longer a member of the cluster${why}`);
        return;
      }
      if (isIn(record.removed) && !wasRemoved) {
        const message = `${config.id} was removed while it was cut off; it will hand over any data that the other nodes lack, and then exit`;
        observer.count('members.came-back');
        observer.log('warn', 'members.removed', message);
      }
      const placement = placementOfRecord(record, config.quorum.n);
      // A region that starts empty must fetch all its data.
      const isFilled = record.regions?.beganEmpty === true && this.#record.regions === undefined;
      const next = ({ vouched }: ClusterState): ClusterState => ({
        ...keeping(record),
        vouched: isFilled ? new Set() : retainAuthority(vouched, placement, config.id),
      });
      const save = async (): Promise<void> => {
        if (isFilled) await forgetFloors?.();
        await file.update(next);
      };
      await serve(record, () => this.#insist(save));
      this.#record = record;
      for (const id of this.#awaitedSinceMs.keys()) {
        if (record.removed?.some((member) => member.id === id) !== true) this.#awaitedSinceMs.delete(id);
      }
      this.#servedSinceMs = clock.monotonicNow();
      this.#superseded.abort();
      this.#superseded = new AbortController();
      observer.count('members.records');
      const members = record.members.map(({ id }) => id).join(', ');
      const { version, level, id } = record;
      const message = `switched to version ${version} of the cluster record, at compatibility level ${level}; members: ${members}`;
      observer.log('info', 'members.changed', message, { version, level, ...(id && { clusterId: id }) });
    }
  }

  /** Retries `save` until it succeeds. Requests are blocked until the record is on disk. */
  async #insist(save: () => Promise<void>): Promise<void> {
    const { clock, observer, config } = this.#options;
    for (;;) {
      try {
        await save();
        return;
      } catch (error) {
        if (this.#stopping.signal.aborted) throw error;
        const message = `failed to save the cluster record; requests are blocked until a retry succeeds: ${errorMessageOf(error)}`;
        observer.log('error', 'members.not-saved', message);
        await sleep(clock, config.timing.heartbeatMs, this.#stopping.signal);
      }
    }
  }

  /**
   * Runs prepare and accept. Resolves to the chosen record, which may be another member's proposal. Undefined if too few voters replied, or
   * a higher ballot won.
   */
  async #decide(base: ClusterRecord, proposed: ClusterRecord): Promise<ClusterRecord | undefined> {
    const { id: node, incarnation } = this.#options.voter;
    const ballot: Ballot = { round: ++this.#round, node, incarnation };
    const { version } = proposed;
    const promises = await this.#askVoters(base, { step: 'prepare', version, ballot });
    if (promises === undefined) return undefined;
    let accepted: Proposal | undefined;
    for (const promise of promises) {
      const other = promise.accepted;
      if (other !== undefined && (accepted === undefined || isBelow(accepted.ballot, other.ballot)))
        accepted = other;
    }
    const record = accepted?.record ?? proposed;
    const votes = await this.#askVoters(base, { step: 'accept', version, ballot, record });
    return votes === undefined ? undefined : record;
  }

  /**
   * Sends a prepare or accept to all voters. Resolves to the positive replies once they form a majority, or to undefined if they never do.
   */
  async #askVoters(base: ClusterRecord, step: RecordStep): Promise<readonly RecordReply[] | undefined> {
    const voters = votersOf(base);
    const taken: (RecordReply & Voter)[] = [];
    let waiting = voters.length;
    return await new Promise((resolve) => {
      const onReply = (id: NodeId, reply: RecordReply | undefined): void => {
        waiting--;
        if (reply?.record !== undefined) void this.#learn(reply.record);
        if (reply?.promised !== undefined) this.#round = Math.max(this.#round, reply.promised.round);
        if (reply?.isTaken === true) taken.push({ ...reply, id });
        if (isMajority(base, voters, taken)) resolve([...taken]);
        else if (waiting === 0) resolve(undefined);
      };
      for (const id of voters) void this.#ask(id, step).then((reply) => onReply(id, reply));
    });
  }

  async #ask(id: NodeId, step: RecordStep): Promise<RecordReply | undefined> {
    const { config, calls, voter } = this.#options;
    const { requestTimeoutMs: timeoutMs } = config.timing;
    if (id === voter.id) return await this.answer(step).catch(() => undefined);
    const request: RecordRequest = { ...step, kind: 'record', timeoutMs };
    const reply = await calls().askOne(id, request, timeoutMs);
    return reply.kind === 'record' ? reply : undefined;
  }

  /**
   * Sends the record to all old and new members, and to removed members that are up. Resolves once this node has switched to the record.
   */
  async #spread(base: ClusterRecord, record: ClusterRecord): Promise<void> {
    const awaited = (base.removed ?? []).filter(({ id }) => this.#options.isUp(id));
    const ids = new Set([...base.members, ...awaited, ...record.members].map(({ id }) => id));
    ids.delete(this.#options.voter.id);
    const told = [...ids].map((id) => this.#ask(id, { step: 'tell', record }));
    // Switching cancels this node's in-flight RPCs, so notify the other members first.
    await Promise.race([Promise.all(told), sleep(this.#options.clock, replicaLimits.recordBroadcastWaitMs)]);
    await this.#learn(record);
  }

  async #vote(
    version: number,
    change: (vote: Vote | undefined) => Vote | undefined,
  ): Promise<{ readonly isTaken: boolean; readonly before: Vote | undefined }> {
    const { file, founded } = this.#options;
    let isTaken = false;
    let before: Vote | undefined;
    await file.update((state) => {
      before = state.vote;
      // Only a node that knows the preceding version may vote.
      if ((state.record ?? state.head ?? founded).version !== version - 1) return state;
      const vote = change(before);
      if (vote === undefined) return state;
      isTaken = true;
      return { ...state, vote };
    });
    return { isTaken, before };
  }

  /** The next automatic change that this node can make for the cluster; undefined if there is none. */
  #dueStep(): (() => Promise<unknown>) | undefined {
    const edit = this.#dueEdit();
    if (edit !== undefined) return () => this.change(edit);
    const mayRise = this.#record.next === undefined && this.levelRise.isDue(this.#record);
    return mayRise ? () => this.levelRise.try() : undefined;
  }

  /** The next automatic edit of the record; undefined if none is needed, or its preconditions are not met yet. */
  #dueEdit(): RecordEdit | undefined {
    const record = this.#record;
    const { version, next } = record;
    const { conditionOf, isUp, voter } = this.#options;
    const here = (make: RecordEdit): RecordEdit => {
      return (present) => (present.version === version ? make(present) : present);
    };
    const ofRegions = this.#options.editOfRegions?.(record);
    if (ofRegions !== undefined) return here(ofRegions);
    if (next === undefined) {
      if (this.levelRise.isIdDue(record)) return here((present) => this.levelRise.identified(present));
      const gone = record.members.find((member) => {
        const condition = conditionOf(member.id);
        return hasLeft(record, member) && condition?.epoch === version && condition.toHandOver === 0;
      });
      if (gone !== undefined) return here((present) => left(present, gone.id));
      const done = record.removed?.find(({ id }) => this.#isAwaitedNoMore(id));
      if (done !== undefined) return here((present) => awaitedNoMore(present, done.id));
      // A member whose disk was replaced can't vote until the record contains the new disk's id. Every new version of the record updates
      // the disk ids. So propose a new version, unless the record is still derived from the nodes file.
      const isMember = record.members.some(({ id }) => id === voter.id);
      const lacksVote = !record.followsFile && isMember && !isEntitled(record, voter);
      return lacksVote ? here(withNextVersion) : undefined;
    }
    const areDone = gaining(record, next).every((id) => {
      const condition = conditionOf(id);
      return condition?.epoch === version && condition.toFetch === 0;
    });
    // The members of the new placement must have a live majority, so that they can decide on later changes.
    return areDone && canDecide(next, isUp) ? here(finished) : undefined;
  }

  /**
   * True once the cluster can stop waiting for a removed member: the member has returned and handed over its data, or has been unreachable
   * for `awaitRemovedMs`.
   */
  #isAwaitedNoMore(id: NodeId): boolean {
    const { config, clock, conditionOf, isUp } = this.#options;
    const nowMs = clock.monotonicNow();
    const sinceMs = this.#awaitedSinceMs.get(id);
    if (sinceMs === undefined || isUp(id)) this.#awaitedSinceMs.set(id, nowMs);
    else if (nowMs - sinceMs >= config.timing.awaitRemovedMs) return true;
    const condition = conditionOf(id);
    return isUp(id) && condition?.epoch === this.#record.version && condition.toHandOver === 0;
  }

  #withoutMajority(base: ClusterRecord): StoreError {
    const voters = votersOf(base);
    const silent = voters.filter((id) => !this.#options.isUp(id));
    const who =
      silent.length === 0
        ? '(competing changes from other members kept preempting it)'
        : `(unreachable: ${silent.join(', ')}): start those nodes, or see "mini-dynamo remove --help" if they are permanently lost`;
    return new StoreError(
      'NO_MAJORITY',
      `the cluster change was not confirmed by a majority of ${voters.join(', ')} ${who}`,
      { retryable: true },
    );
  }
}
