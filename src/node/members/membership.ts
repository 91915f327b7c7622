/**
 * Consensus on the cluster record (members, partition owners and shared settings), and this node's switch to each new version.
 *
 * Any member may propose the next version. Each version is chosen by single-decree Paxos among the members that own partitions. Votes are
 * persisted before they are sent (core/cluster/ballot.ts). There is neither a leader nor a log. When a peer mentions a later version, a member
 * fetches the record from that peer.
 *
 * A rebalance completes automatically: once all new owners have fetched their data, a member proposes a version without the former owners.
 * A later version drops the members that have left.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import { errorMessageOf, StoreError } from '../../core/errors.ts';
import {
  applyAccept,
  isLowerBallot,
  isEligibleVoter,
  isVoteQuorum,
  applyPromise,
  type Ballot,
  type Proposal,
  type Vote,
  type Voter,
} from '../../core/cluster/ballot.ts';
import {
  addMembers,
  forgetRemovedMember,
  hasVoterMajority,
  findGainingMembers,
  finishRebalance,
  hasLeft,
  isUnfounded,
  dropDepartedMember,
  toPlacement,
  listVoters,
  withDisks,
  withFormerNodes,
  withNextVersion,
  type ClusterMember,
  type ClusterRecord,
} from '../../core/cluster/cluster-record.ts';
import { checkInvariants } from '../../core/cluster/cluster-record-invariants.ts';
import { serializeClusterRecord } from '../../core/cluster/cluster-record-json.ts';
import { describeLowN, findLowestN } from '../../core/cluster/replication-factor.ts';
import { sleep, type Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import type { Random } from '../../ports/random.ts';
import type { NodeStatus } from '../../protocol/messages.ts';
import type {
  ClusterRecordReply,
  ClusterRecordRequest,
  ClusterRecordAction,
} from '../../protocol/cluster-record-messages.ts';
import {
  toStoredFields,
  type ClusterFile,
  type ClusterState,
} from '../../storage/node-files/cluster-file.ts';
import { retainAuthority } from '../replica/partition-authority.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { RemoteCalls } from '../peers/rpc/remote-calls.ts';
import { LevelUpgrade, type LevelUpgradeOptions } from './level-upgrade.ts';

export interface MembershipOptions {
  readonly config: NodeConfig;
  readonly file: ClusterFile;
  /** The initial cluster record, derived from the nodes file. It applies until the members choose a new version. */
  readonly initialRecord: ClusterRecord;
  /** The addresses that the cluster record should have for this node; undefined to leave them as they are. */
  readonly ownAddresses?: Pick<ClusterMember, 'address' | 'clients'> | undefined;
  /** This node's identity in Paxos votes. */
  readonly voter: Voter & { readonly incarnation: number };
  readonly clock: Clock;
  readonly random: Random;
  readonly observer: Observer;
  readonly rpc: () => Pick<RemoteCalls, 'callOne'>;
  readonly isUp: (node: NodeId) => boolean;
  /** The generation of a peer's disk, as reported in its handshake. */
  readonly diskIdOf: (peer: NodeId) => string | undefined;
  readonly statusOf: (node: NodeId) => NodeStatus | undefined;
  readonly commonLevel: LevelUpgradeOptions['commonLevel'];
  readonly isNew: LevelUpgradeOptions['isNew'];
  readonly adoptedClusterId: LevelUpgradeOptions['adoptedClusterId'];
  /** The key groups listed in the nodes file. */
  readonly groups?: readonly string[] | undefined;
  /** The software version, reported to operators. */
  readonly softwareVersion?: string | undefined;
  /** Switches the node to a new cluster record. `save` must resolve before the node serves requests under that record. */
  readonly switchTo: (record: ClusterRecord, save: () => Promise<void>) => Promise<void>;
  /** Returns the pending multi-region edit, if any: an edit triggered by another region, or by keys moving to a new home region. */
  readonly findRegionEdit: (record: ClusterRecord) => RecordEdit | undefined;
  /** Resets all tombstone floors; see `Store.resetFloors`. */
  readonly resetFloors: () => Promise<void>;
  /** Called when this node has left the cluster, or was removed. */
  readonly onRemoved: (reason: string) => void;
  /** Called when this node must exit, but remains a member. */
  readonly onFatal: (reason: string) => void;
}

/** Staggers automatic changes: before proposing one, each live member waits this many heartbeats longer than the previous live member. */
const heartbeatsBetweenMembers = 8;

/**
 * The maximum time to retry a change that keeps losing to other members' changes. This is less than the 30-second timeout of CLI commands.
 */
const changeTimeoutMs = 25_000;

/** Derives the next version of the cluster record from the current version. Throws if the change is not allowed. */
export type RecordEdit = (record: ClusterRecord) => ClusterRecord;

export class Membership {
  readonly levelUpgrade: LevelUpgrade;
  readonly #options: MembershipOptions;
  #record: ClusterRecord;
  /** The latest version of the record that this node knows of. The node may not have switched to it yet. */
  #latestRecord: ClusterRecord;
  #pendingSwitch: Promise<void> | undefined;
  /** This node's proposals run sequentially, since concurrent proposals would preempt each other's ballots. */
  #proposalQueue: Promise<unknown> = Promise.resolve();
  /** Aborted as soon as this node switches to another version of the record. */
  #supersededController = new AbortController();
  /** When this node switched to the current version, in monotonic time. */
  #switchedAtMs = Number.NEGATIVE_INFINITY;
  /** The highest ballot number that this process has used or seen. */
  #highestRound = 0;
  readonly #fetchingPeerIds = new Set<NodeId>();
  #isAutoChangeRunning = false;
  /** The number of consecutive heartbeats at which an automatic change was due. */
  #heartbeatsWaited = 0;
  /** When peers first rejected this node as a non-member, in monotonic time. Cleared once this node reaches a majority. */
  #rejectedSinceMs: number | undefined;
  /**
   * For each removed member, when the wait for its return began, in monotonic time: at the last contact with it, or else at the start of
   * this process.
   */
  readonly #waitingSinceMs = new Map<NodeId, number>();
  readonly #stopController = new AbortController();
  readonly #startedAtMs: number;
  #loggedRefusal: string | undefined;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicNow();
    this.#record = this.#latestRecord = options.file.state?.record ?? options.initialRecord;
    this.levelUpgrade = new LevelUpgrade({
      ...options,
      queryPeers: () => this.queryPeers(),
      changeRecord: (edit) => this.#change(edit),
    });
  }

  get record(): ClusterRecord {
    return this.#record;
  }

  /** Why this node serves nothing: its disk was empty, and it has met neither all listed nodes nor a member of an existing cluster. */
  get foundingRefusal(): string | undefined {
    const { config, isNew, isUp } = this.#options;
    if (!isUnfounded(this.#record) || isNew(config.id) !== true) return undefined;
    const absentIds = this.#record.members.map(({ id }) => id).filter((id) => !isUp(id));
    if (absentIds.length === 0)
      return `${config.id} has an empty disk, and is still founding or joining its cluster`;
    return `${config.id} has an empty disk, and waits for ${absentIds.join(', ')}: a new cluster needs all listed nodes once`;
  }

  stop(): void {
    this.#stopController.abort();
    this.#supersededController.abort();
  }

  /** Handles a member's request about the cluster record. Rejects if a vote can't be persisted. */
  async handle(request: ClusterRecordAction): Promise<ClusterRecordReply> {
    const { config, voter, isUp, softwareVersion } = this.#options;
    const { disk, isFirstDisk } = voter;
    const reachablePeers = this.#record.members
      .map(({ id }) => id)
      .filter((id) => id !== voter.id && isUp(id));
    const upgradeFields = config.upgrade === 'manual' ? { awaitsOperator: true } : {};
    const reply = {
      kind: 'record',
      disk,
      isFirstDisk,
      hears: reachablePeers,
      program: softwareVersion,
      ...upgradeFields,
      isTaken: false,
    } as const;
    switch (request.step) {
      case 'ask':
        return { ...reply, record: this.#record, quorum: config.quorum };
      case 'tell':
        void this.#learn(request.record);
        return { ...reply, isTaken: true };
      case 'prepare':
      case 'accept': {
        const { step, version, ballot } = request;
        if (version <= this.#record.version) return { ...reply, record: this.#record };
        const { isAccepted, previousVote } = await this.#vote(version, (vote) =>
          step === 'prepare' ? applyPromise(vote, ballot) : applyAccept(vote, request),
        );
        return {
          ...reply,
          isTaken: isAccepted,
          ...(previousVote === undefined ? {} : { promised: previousVote.promised }),
          ...(previousVote?.accepted === undefined ? {} : { accepted: previousVote.accepted }),
        };
      }
    }
  }

  /** Fetches the cluster record from a peer that uses a later version. */
  onNewerEpoch(peer: NodeId): void {
    if (this.#fetchingPeerIds.has(peer)) return;
    this.#fetchingPeerIds.add(peer);
    void this.#call(peer, { step: 'ask' })
      .then((reply) => (reply?.record === undefined ? undefined : this.#learn(reply.record)))
      .finally(() => this.#fetchingPeerIds.delete(peer));
  }

  /**
   * Handles a peer that rejects this node as a non-member. If the peer's record (`recordVersion`) is newer, this node was removed while it
   * was unreachable. This node then exits. It keeps running only if it still reaches a majority of its known members. In that case the peer
   * changed the membership without a majority, and now belongs to a different cluster.
   */
  onRejectedBy(peer: NodeId, recordVersion: number): void {
    if (recordVersion <= this.#latestRecord.version) return;
    this.#exitUnlessMajority(
      `${this.#options.config.id} is no longer a member of the cluster: it was removed while it was cut off, according to ${peer}, ` +
        `which has version ${recordVersion} of the cluster record`,
    );
  }

  /**
   * Called when another region (`region`) has removed this node's region. If a majority of the members is up, they shut down their whole
   * region through a new version of the record (`RegionPeers.findAutoEdit`). Otherwise this node exits on its own.
   */
  onRegionRemoved(region: string): void {
    this.#exitUnlessMajority(this.#formatRegionRemoval(region));
  }

  #formatRegionRemoval(removingRegion: string): string {
    const { here: localRegion = '' } = this.#record.regions ?? {};
    return `${this.#options.config.id} is exiting: region ${removingRegion} has removed this node's region (${localRegion}) from the cluster`;
  }

  /** Shuts this node down after a grace period, unless a majority of the members is up. */
  #exitUnlessMajority(reason: string): void {
    const { clock, onRemoved } = this.#options;
    if (this.#stopController.signal.aborted || this.#checkMajority()) return;
    const nowMs = clock.monotonicNow();
    this.#rejectedSinceMs ??= nowMs;
    if (nowMs - this.#rejectedSinceMs < replicaLimits.rejectionGraceMs) return;
    this.#stopController.abort();
    onRemoved(reason);
  }

  /** True if a majority of the voters is up. If so, this node still belongs to the cluster, and any pending shutdown is cancelled. */
  #checkMajority(): boolean {
    const hasMajority = hasVoterMajority(this.#record, this.#options.isUp);
    if (hasMajority) this.#rejectedSinceMs = undefined;
    return hasMajority;
  }

  /**
   * Proposes the record that `edit` derives from the current record, and resolves once this node has switched to the new record. Runs
   * `edit` again if another change won. Rejects with `NOT_READY`, `NO_MAJORITY` or `RECORD_INVALID`, or with any error that `edit` throws.
   */
  async change(edit: RecordEdit): Promise<ClusterRecord> {
    await this.#awaitFounding();
    return await this.#change(edit);
  }

  /** Any other change would end the wait for all listed nodes. Rejects with `NOT_READY` unless the founding ends soon. */
  async #awaitFounding(): Promise<void> {
    if (this.foundingRefusal === undefined) return;
    await sleep(this.#options.clock, replicaLimits.clusterChangeMsMax, this.#supersededController.signal);
    const refusal = this.foundingRefusal;
    if (refusal !== undefined) throw new StoreError('NOT_READY', refusal, { retryable: true });
  }

  async #change(edit: RecordEdit): Promise<ClusterRecord> {
    const { config, clock, random } = this.#options;
    const startedAtMs = clock.monotonicNow();
    const isTimedOut = (): boolean => {
      const { clusterChangeMsMax } = replicaLimits;
      // A successful competing change shows that a majority is available, so it restarts the timeout.
      const lastProgressMs = Math.max(startedAtMs, this.#switchedAtMs);
      return (
        clock.monotonicNow() >= Math.min(lastProgressMs + clusterChangeMsMax, startedAtMs + changeTimeoutMs)
      );
    };
    // The records proposed so far. A proposal with an unknown outcome may still be chosen in a later round, by any member.
    const proposedRecords = new Set<string>();
    for (let failureCount = 0; ; failureCount++) {
      let [attemptStartMs, { signal }] = [startedAtMs, this.#supersededController];
      const attempt = this.#proposalQueue.then(async () => {
        [attemptStartMs, { signal }] = [clock.monotonicNow(), this.#supersededController];
        return isTimedOut() ? undefined : await this.#propose(edit, proposedRecords);
      });
      this.#proposalQueue = attempt.catch(() => undefined);
      const record = await attempt;
      if (record !== undefined) return record;
      if (this.#stopController.signal.aborted) throw this.#createStoppingError();
      if (isTimedOut()) throw this.#createNoMajorityError(this.#record);
      if (signal.aborted) failureCount = 0;
      // Back off. A competing proposer needs about as long as this attempt took, and retrying sooner with a higher ballot would preempt
      // that proposer.
      const attemptMs = 1 + clock.monotonicNow() - attemptStartMs;
      const jitterMsMax = Math.min(
        config.timing.requestTimeoutMs,
        Math.ceil(attemptMs) * 2 ** Math.min(failureCount, 10),
      );
      await sleep(clock, attemptMs + random.below(jitterMsMax), signal);
    }
  }

  /** Makes one attempt at a change. Returns undefined if the attempt failed or its outcome is unknown. */
  async #propose(edit: RecordEdit, proposedRecords: Set<string>): Promise<ClusterRecord | undefined> {
    const { diskIdOf, voter } = this.#options;
    await this.#pendingSwitch;
    const base = this.#record;
    // Another member has already completed one of this node's earlier proposals.
    if (proposedRecords.has(serializeClusterRecord(base))) return base;
    checkInvariants(base);
    const editedRecord = edit(base);
    if (editedRecord === base) return base;
    const recordWithDisks = withDisks(editedRecord, (id) => (id === voter.id ? voter.disk : diskIdOf(id)));
    const proposedRecord = withFormerNodes(base, recordWithDisks);
    checkInvariants(proposedRecord);
    proposedRecords.add(serializeClusterRecord(proposedRecord));
    const chosenRecord = await this.#runPaxos(base, proposedRecord);
    if (chosenRecord === undefined) return undefined;
    await this.#broadcast(base, chosenRecord);
    const hasSwitched = this.#record.version >= chosenRecord.version;
    return hasSwitched && proposedRecords.has(serializeClusterRecord(chosenRecord))
      ? this.#record
      : undefined;
  }

  /** Makes all reachable members switch to a record, without a vote. */
  async forceRecord(record: ClusterRecord): Promise<ClusterRecord> {
    const refusal = this.foundingRefusal;
    if (refusal !== undefined) throw new StoreError('NOT_READY', refusal, { retryable: true });
    checkInvariants(record);
    await this.#broadcast(this.#record, withFormerNodes(this.#record, record));
    return this.#record;
  }

  #createStoppingError(): StoreError {
    const message = `${this.#options.config.id} is stopping, but the change may still be applied; check its status on another node`;
    return new StoreError('STOPPING', message);
  }

  /** Asks each live peer for its state. An entry is undefined if the peer did not reply. */
  async queryPeers(): Promise<ReadonlyMap<NodeId, ClusterRecordReply | undefined>> {
    const { voter, isUp } = this.#options;
    const peers = this.#record.members.map(({ id }) => id).filter((id) => id !== voter.id && isUp(id));
    const replies = await Promise.all(peers.map((id) => this.#call(id, { step: 'ask' })));
    return new Map(peers.map((id, index) => [id, replies[index]]));
  }

  /** Called at each heartbeat. Founds the cluster, completes a finished rebalance, and raises the compatibility level when that is possible. */
  onHeartbeat(): void {
    const { config, observer, isUp } = this.#options;
    if (this.#rejectedSinceMs !== undefined) this.#checkMajority();
    this.#logFoundingWait();
    const autoChange = this.#isAutoChangeRunning ? undefined : this.#findAutoChange();
    if (autoChange === undefined) {
      this.#heartbeatsWaited = 0;
      return;
    }
    // Members try one after another, so their ballots hardly ever collide.
    const rank = listVoters(this.#record).filter(isUp).indexOf(config.id);
    if (this.#heartbeatsWaited++ < rank * heartbeatsBetweenMembers) return;
    this.#isAutoChangeRunning = true;
    void autoChange()
      .catch((error: unknown) => {
        // Harmless: either another member has made the change, or a later heartbeat will retry it.
        observer.log('info', 'members.not-finished', errorMessageOf(error));
      })
      .finally(() => {
        this.#isAutoChangeRunning = false;
      });
  }

  /** Logs the nodes that the founding waits for, whenever they change. An ordinary start logs nothing. */
  #logFoundingWait(): void {
    const { clock, observer } = this.#options;
    const refusal = this.foundingRefusal;
    if (refusal === undefined || refusal === this.#loggedRefusal) return;
    if (clock.monotonicNow() - this.#startedAtMs < replicaLimits.firstContactMsMax) return;
    this.#loggedRefusal = refusal;
    observer.log('warn', 'founding.waits', refusal);
  }

  /** Adopts `record` if it is newer. Resolves once this node has switched to the latest known version. */
  #learn(record: ClusterRecord): Promise<void> {
    if (record.version > this.#latestRecord.version) this.#latestRecord = record;
    this.#pendingSwitch ??= this.#switchToLatest()
      .catch((error: unknown) => {
        // Ignore a failed save during shutdown: the node learns the record again after it restarts.
        if (!this.#stopController.signal.aborted) throw error;
      })
      .finally(() => {
        this.#pendingSwitch = undefined;
      });
    return this.#pendingSwitch;
  }

  async #switchToLatest(): Promise<void> {
    const { config, file, clock, observer, switchTo, onRemoved } = this.#options;
    while (this.#latestRecord.version > this.#record.version && !this.#stopController.signal.aborted) {
      const record = this.#latestRecord;
      const includesSelf = (members: ClusterRecord['removed']): boolean =>
        members?.some(({ id }) => id === config.id) === true;
      const { givenUpBy: removedBy } = record.regions ?? {};
      if (removedBy !== undefined) {
        this.#stopController.abort();
        onRemoved(this.#formatRegionRemoval(removedBy));
        return;
      }
      const wasRemoved = includesSelf(this.#record.removed);
      if (!includesSelf(record.members) && !includesSelf(record.removed)) {
        this.#stopController.abort();
        const reason = wasRemoved
          ? ': it was removed while it was cut off, and has handed over its data'
          : `, as of version ${record.version} of the cluster record`;
        onRemoved(`${config.id} is no longer a member of the cluster${reason}`);
        return;
      }
      if (includesSelf(record.removed) && !wasRemoved) {
        const message = `${config.id} was removed while it was cut off; it will hand over any data that the other nodes lack, and then exit`;
        observer.count('members.came-back');
        observer.log('warn', 'members.removed', message);
      }
      if (this.#exitIfNIsLow(record)) return;
      const placement = toPlacement(record, config.quorum.n);
      // A new or restored region must fetch all its data. Only the floors of a restored one are valid for that data.
      const needsFullSync = record.regions?.beganEmpty === true && this.#record.regions?.beganEmpty !== true;
      const resetFloors = this.#record.regions === undefined ? this.#options.resetFloors : undefined;
      const toNextState = ({
        vouched: authoritativePartitions,
        lineage,
        dropped,
      }: ClusterState): ClusterState => ({
        ...toStoredFields(record),
        ...(lineage && { lineage }),
        ...(dropped && { dropped }),
        vouched: needsFullSync ? new Set() : retainAuthority(authoritativePartitions, placement, config.id),
      });
      const save = async (): Promise<void> => {
        if (needsFullSync) await resetFloors?.();
        await file.update(toNextState);
      };
      await switchTo(record, () => this.#saveWithRetry(save));
      this.#record = record;
      for (const id of this.#waitingSinceMs.keys()) {
        if (record.removed?.some((member) => member.id === id) !== true) this.#waitingSinceMs.delete(id);
      }
      this.#switchedAtMs = clock.monotonicNow();
      this.#supersededController.abort();
      this.#supersededController = new AbortController();
      observer.count('members.records');
      const members = record.members.map(({ id }) => id).join(', ');
      const { version, level, id } = record;
      const message = `switched to version ${version} of the cluster record, at compatibility level ${level}; members: ${members}`;
      observer.log('info', 'members.changed', message, { version, level, ...(id && { clusterId: id }) });
    }
  }

  /** Returns true if this node exits. An owner that stays on the former record is harmless, since the new owners must fetch from it. */
  #exitIfNIsLow(record: ClusterRecord): boolean {
    const { config, onFatal } = this.#options;
    const problem = describeLowN(config.quorum, findLowestN(record), `the settings of ${config.id}`);
    if (problem === undefined) return false;
    this.#stopController.abort();
    onFatal(problem);
    return true;
  }

  /** Retries `save` until it succeeds. Requests are blocked until the record is on disk. */
  async #saveWithRetry(save: () => Promise<void>): Promise<void> {
    const { clock, observer, config } = this.#options;
    for (;;) {
      try {
        await save();
        return;
      } catch (error) {
        if (this.#stopController.signal.aborted) throw error;
        const message = `failed to save the cluster record; requests are blocked until a retry succeeds: ${errorMessageOf(error)}`;
        observer.log('error', 'members.not-saved', message);
        await sleep(clock, config.timing.heartbeatMs, this.#stopController.signal);
      }
    }
  }

  /**
   * Runs prepare and accept. Resolves to the chosen record, which may be another member's proposal. Undefined if too few voters replied, or
   * a higher ballot won.
   */
  async #runPaxos(base: ClusterRecord, proposedRecord: ClusterRecord): Promise<ClusterRecord | undefined> {
    const { id: node, incarnation } = this.#options.voter;
    const ballot: Ballot = { round: ++this.#highestRound, node, incarnation };
    const { version } = proposedRecord;
    const promises = await this.#collectVotes(base, { step: 'prepare', version, ballot });
    if (promises === undefined) return undefined;
    let highestAccepted: Proposal | undefined;
    for (const promise of promises) {
      const proposal = promise.accepted;
      if (
        proposal !== undefined &&
        (highestAccepted === undefined || isLowerBallot(highestAccepted.ballot, proposal.ballot))
      )
        highestAccepted = proposal;
    }
    const record = withListedMembers(highestAccepted?.record ?? proposedRecord, base);
    const votes = await this.#collectVotes(base, { step: 'accept', version, ballot, record });
    return votes === undefined ? undefined : record;
  }

  /**
   * Sends a prepare or accept to all voters. Resolves to the positive replies once they form a majority, or to undefined if they never do.
   */
  async #collectVotes(
    base: ClusterRecord,
    action: ClusterRecordAction,
  ): Promise<readonly ClusterRecordReply[] | undefined> {
    const voters = listVoters(base);
    const votes: (ClusterRecordReply & Voter)[] = [];
    let pendingCount = voters.length;
    return await new Promise((resolve) => {
      const onReply = (id: NodeId, reply: ClusterRecordReply | undefined): void => {
        pendingCount--;
        if (reply?.record !== undefined) void this.#learn(reply.record);
        if (reply?.promised !== undefined)
          this.#highestRound = Math.max(this.#highestRound, reply.promised.round);
        if (reply?.isTaken === true) votes.push({ ...reply, id });
        if (isVoteQuorum(base, voters, votes)) resolve([...votes]);
        else if (pendingCount === 0) resolve(undefined);
      };
      for (const id of voters) void this.#call(id, action).then((reply) => onReply(id, reply));
    });
  }

  async #call(id: NodeId, action: ClusterRecordAction): Promise<ClusterRecordReply | undefined> {
    const { config, rpc, voter } = this.#options;
    const { requestTimeoutMs: timeoutMs } = config.timing;
    if (id === voter.id) return await this.handle(action).catch(() => undefined);
    const request: ClusterRecordRequest = { ...action, kind: 'record', timeoutMs };
    const reply = await rpc().callOne(id, request, timeoutMs);
    return reply.kind === 'record' ? reply : undefined;
  }

  /**
   * Sends the record to all old and new members, and to removed members that are up. Resolves once this node has switched to the record.
   */
  async #broadcast(base: ClusterRecord, record: ClusterRecord): Promise<void> {
    const liveRemovedMembers = (base.removed ?? []).filter(({ id }) => this.#options.isUp(id));
    const ids = new Set([...base.members, ...liveRemovedMembers, ...record.members].map(({ id }) => id));
    ids.delete(this.#options.voter.id);
    const pendingCalls = [...ids].map((id) => this.#call(id, { step: 'tell', record }));
    // Switching cancels this node's in-flight RPCs, so notify the other members first.
    await Promise.race([
      Promise.all(pendingCalls),
      sleep(this.#options.clock, replicaLimits.recordBroadcastWaitMs),
    ]);
    await this.#learn(record);
  }

  async #vote(
    version: number,
    updateVote: (vote: Vote | undefined) => Vote | undefined,
  ): Promise<{ readonly isAccepted: boolean; readonly previousVote: Vote | undefined }> {
    const { file, initialRecord } = this.#options;
    let isAccepted = false;
    let previousVote: Vote | undefined;
    await file.update((state) => {
      previousVote = state.vote;
      // Only a node that knows the preceding version may vote.
      if ((state.record ?? state.head ?? initialRecord).version !== version - 1) return state;
      const vote = updateVote(previousVote);
      if (vote === undefined) return state;
      isAccepted = true;
      return { ...state, vote };
    });
    return { isAccepted, previousVote };
  }

  /** The next automatic change that this node can make for the cluster; undefined if there is none. */
  #findAutoChange(): (() => Promise<unknown>) | undefined {
    const edit = this.#findAutoEdit();
    if (edit !== undefined) return () => this.change(edit);
    const isDue = this.#record.next === undefined && this.levelUpgrade.isDue(this.#record);
    return isDue ? () => this.levelUpgrade.advance(this.#record) : undefined;
  }

  /** The next automatic edit of the record; undefined if none is needed, or its preconditions are not met yet. */
  #findAutoEdit(): RecordEdit | undefined {
    const record = this.#record;
    const { version, next } = record;
    const { statusOf, isUp, voter } = this.#options;
    const ifUnchanged = (edit: RecordEdit): RecordEdit => {
      return (current) => (current.version === version ? edit(current) : current);
    };
    const regionEdit = this.#options.findRegionEdit(record);
    if (regionEdit !== undefined) return ifUnchanged(regionEdit);
    if (this.#withOwnAddresses(record) !== record && hasVoterMajority(record, isUp))
      return (current) => this.#withOwnAddresses(current);
    if (next === undefined) {
      if (this.levelUpgrade.canAssignClusterId(record))
        return ifUnchanged((current) => this.levelUpgrade.assignClusterId(current));
      const departedMember = record.members.find((member) => {
        const status = statusOf(member.id);
        return hasLeft(record, member) && status?.epoch === version && status.recordsToHandOff === 0;
      });
      if (departedMember !== undefined)
        return ifUnchanged((current) => dropDepartedMember(current, departedMember.id));
      const isMember = record.members.some(({ id }) => id === voter.id);
      // A removed member may have admitted a disk that the members refuse (awaited-disk.ts), so it ends no wait.
      const finishedMember = record.removed?.find(({ id }) => isMember && this.#canStopAwaiting(id));
      if (finishedMember !== undefined)
        return ifUnchanged((current) => forgetRemovedMember(current, finishedMember.id));
      // A member whose disk was replaced can't vote until the record contains the new disk's id. Every new version of the record updates
      // the disk ids. So propose a new version, unless the record is still derived from the nodes file.
      const lacksVote = !record.followsFile && isMember && !isEligibleVoter(record, voter);
      return lacksVote ? ifUnchanged(withNextVersion) : undefined;
    }
    const areAllFetched = findGainingMembers(record, next).every((id) => {
      const status = statusOf(id);
      return status?.epoch === version && status.partitionsToFetch === 0;
    });
    // The members of the new placement must have a live majority, so that they can decide on later changes.
    return areAllFetched && hasVoterMajority(next, isUp) ? ifUnchanged(finishRebalance) : undefined;
  }

  /** Updates this node's addresses, which members without its nodes file know only from the record. Returns `record` if they are current. */
  #withOwnAddresses(record: ClusterRecord): ClusterRecord {
    const { ownAddresses, voter } = this.#options;
    if (ownAddresses === undefined || record.followsFile) return record;
    const self = record.members.find(({ id }) => id === voter.id);
    return self === undefined ? record : addMembers(record, [{ ...self, ...ownAddresses }]);
  }

  /**
   * True once the cluster can stop waiting for a removed member: the member has returned and handed over its data, or has been unreachable
   * for `awaitRemovedMs`.
   */
  #canStopAwaiting(id: NodeId): boolean {
    const { config, clock, statusOf, isUp } = this.#options;
    const nowMs = clock.monotonicNow();
    const sinceMs = this.#waitingSinceMs.get(id);
    if (sinceMs === undefined || isUp(id)) this.#waitingSinceMs.set(id, nowMs);
    else if (nowMs - sinceMs >= config.timing.awaitRemovedMs) return true;
    const status = statusOf(id);
    return isUp(id) && status?.epoch === this.#record.version && status.recordsToHandOff === 0;
  }

  #createNoMajorityError(base: ClusterRecord): StoreError {
    const voters = listVoters(base);
    const unreachable = voters.filter((id) => !this.#options.isUp(id));
    const detail =
      unreachable.length === 0
        ? '(competing changes from other members kept preempting it)'
        : `(unreachable: ${unreachable.join(', ')}): start those nodes, or see "mini-dynamo remove --help" if they are permanently lost`;
    return new StoreError(
      'NO_MAJORITY',
      `the cluster change was not confirmed by a majority of ${voters.join(', ')} ${detail}`,
      { retryable: true },
    );
  }
}

/**
 * compat(level 6): while a record follows the nodes file, the members agree only on its header. A proposal that was accepted before an edit of that file
 * must not bring back the former members. If it changes the members itself, it is void: its owners lack the writes since the edit.
 */
function withListedMembers(proposal: ClusterRecord, base: ClusterRecord): ClusterRecord {
  if (!proposal.followsFile) return proposal.founding === base.founding ? proposal : withNextVersion(base);
  return { ...proposal, founding: base.founding, members: base.members, owners: base.owners };
}
