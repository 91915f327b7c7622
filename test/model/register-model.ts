/**
 * The register model: a single key with Paxos, the fast path, plain (last-write-wins) writes, hints, reads, repair and cache eviction. See
 * docs/internals/consensus.md. An actor is the coordinator of a client's command, or the holder of a hint.
 *
 * A step (state transition) delivers one message to one replica, and delivers the reply. Every step is optional, so any message may be
 * lost, and any actor may crash or time out at any point. The following reductions keep the state space small without hiding violations:
 *
 * - Refusals are not modelled as steps. They change no state, and an actor can always continue as if it had been refused.
 * - A promise whose reply is lost is omitted, since a higher promise only makes a replica refuse more requests.
 * - A command begins when its first message is delivered, and completes with its last message. This is the shortest possible interval, so
 *   it gives the strictest linearizability check.
 * - A hint is stored when its write begins, and deleted as soon as that is allowed. The holder may still run its Paxos round after the
 *   deletion.
 */

import type { Dot } from '../../src/core/record/dot.ts';
import { getBase } from '../../src/core/record/history.ts';
import { createInvariantChecker, valueAfter } from './register-invariants.ts';
import { rules as allRules, type Quorums, type Rules } from './register-rules.ts';
import {
  fingerprint,
  type Actor,
  type Client,
  type Configuration,
  type Message,
  type Replica,
  type State,
} from './register-state.ts';
import type { Model, Step } from './search.ts';
import { at, Draft, hasFilterBit } from './state-draft.ts';
import { cutoffName, dotAt, firstTime, nameFor, timesAbove } from './timestamps.ts';
import { plainVersion, update, withHistory, type Round, type Version } from './versions.ts';

export function registerModel(configuration: Configuration, overrides: Partial<Rules> = {}): Model<State> {
  const rules = { ...allRules, ...overrides };
  const setup = { configuration, rules, quorums: rules.quorums(configuration.replicas) };
  return {
    initial: initialState(configuration),
    steps: (state) => new Steps(setup, state).all(),
    fingerprint,
    violation: createInvariantChecker(configuration, rules),
  };
}

const names = 'abcdefg';

interface Setup {
  readonly configuration: Configuration;
  readonly rules: Rules;
  readonly quorums: Quorums;
}

function initialState({ replicas, initial, clients }: Configuration): State {
  const first = { ballot: dotAt(firstTime), base: undefined, cutoffMs: 0 };
  const stored = {
    nothing: undefined,
    plain: plainVersion(firstTime, '0'),
    consensus: update(first, { value: '0', isExpiryOnly: false }),
  }[initial];
  const promises = { promised: undefined, promisedOnDisk: undefined, assumePromisedUpToMs: 0 };
  const replica = { stored, ...promises, floorMs: 0, cutoffMs: 0, granted: 0, took: 0, evicted: 0, hosts: 0 };
  const actor = (name: string, { command, rounds, isFast = false }: Client, writerIndex?: number): Actor => ({
    name,
    command,
    rounds,
    isFast,
    writerIndex,
    phase: 'idle',
    ballot: undefined,
    base: undefined,
    cutoffMs: 0,
    attempts: [],
    outcome: undefined,
    write: undefined,
    holdsHint: false,
    after: undefined,
    answer: undefined,
    isAcknowledged: false,
  });
  const coordinators = clients.map((client, at) => actor(names.charAt(at), client));
  const holders = clients.flatMap(({ command, holderRounds: rounds }, at) =>
    rounds === undefined ? [] : actor(`${names.charAt(at)}'s holder`, { command, rounds }, at),
  );
  return {
    replicas: Array.from({ length: replicas }, (): Replica => replica),
    actors: [...coordinators, ...holders],
    messages: [],
    times: stored === undefined ? [] : [firstTime],
    cutoffMs: 0,
    observedAt: stored?.changedAt ?? 0,
  };
}

class Steps {
  readonly #rules: Rules;
  readonly #quorums: Quorums;
  readonly #configuration: Configuration;
  readonly #state: State;
  readonly #steps: Step<State>[] = [];

  constructor({ rules, quorums, configuration }: Setup, state: State) {
    this.#rules = rules;
    this.#quorums = quorums;
    this.#configuration = configuration;
    this.#state = state;
  }

  all(): readonly Step<State>[] {
    const { actors, replicas, messages } = this.#state;
    for (let to = 0; to < replicas.length; to++) {
      for (let actorIndex = 0; actorIndex < actors.length; actorIndex++) this.#act(actorIndex, to);
      for (const message of messages) {
        if (message.path === 'plain') this.#deliverPlainWrite(message, to);
        else this.#deliverAccept(message, to);
        if (message.wasStored) this.#repair(message.version, to);
      }
      if (this.#configuration.crashes === true) this.#crash(to);
      if (this.#configuration.evicts === true) this.#evict(to);
    }
    if (!this.#rules.keepsHintOverConsensusHint) this.#replaceHints();
    return this.#steps;
  }

  get #initialMs(): number {
    return this.#configuration.initial === 'nothing' ? 0 : firstTime;
  }

  #draft(): Draft {
    return new Draft(this.#state);
  }

  #act(actorIndex: number, to: number): void {
    const { phase, command, isFast, rounds, writerIndex, write } = at(this.#state.actors, actorIndex);
    if (phase === 'prepare') this.#prepare(this.#draft(), actorIndex, to);
    else if (phase === 'read' || (phase === 'idle' && command === 'GET')) this.#read(actorIndex, to);
    else if (phase === 'idle' && writerIndex !== undefined) {
      if (write !== undefined && rounds > 0) this.#beginRound(actorIndex, to);
    } else if (phase === 'idle' && (command === 'SET' || command === 'DEL'))
      this.#beginPlainWrite(actorIndex, to);
    else if (phase === 'idle' && isFast === true && this.#rules.mayUseFastPath(this.#quorums))
      this.#beginFast(actorIndex, to);
    else if (phase !== 'done' && rounds > 0) this.#beginRound(actorIndex, to);
  }

  /**
   * Issues the actor's next timestamp. Returns one draft state for each position that the timestamp can have among the existing timestamps.
   * An actor's own timestamps always increase.
   */
  #issueTimestamp(
    actorIndex: number,
    aboveMs: number,
  ): readonly { readonly draft: Draft; readonly ballot: Dot }[] {
    const { times, cutoffMs, actors } = this.#state;
    const actor = at(actors, actorIndex);
    const name = nameFor(actorIndex, actor.phase === 'idle' ? 0 : actor.rounds);
    return timesAbove(times, Math.max(aboveMs, actor.ballot?.wallMs ?? 0, cutoffMs), name).map((time) => {
      const draft = this.#draft().addTime(time).begin(actorIndex);
      const ballot = dotAt(time);
      return { draft: draft.setActor(actorIndex, { ballot }), ballot };
    });
  }

  #beginRound(actorIndex: number, to: number): void {
    const { rounds, write } = at(this.#state.actors, actorIndex);
    for (const { draft } of this.#issueTimestamp(
      actorIndex,
      this.#rules.observesHint ? (write?.wallMs ?? 0) : 0,
    )) {
      draft
        .setActor(actorIndex, { phase: 'prepare', rounds: rounds - 1, outcome: undefined })
        .clearMark('granted', actorIndex);
      this.#prepare(draft, actorIndex, to);
    }
  }

  #prepare(draft: Draft, actorIndex: number, to: number): void {
    const replica = at(draft.replicas, to);
    const actor = at(draft.actors, actorIndex);
    const { ballot, name } = actor;
    if (
      ballot === undefined ||
      hasFilterBit(replica.granted, actorIndex) ||
      this.#rules.judgePrepare(replica, ballot)
    )
      return;
    const { stored } = replica;
    const base = this.#higher(actor.base, stored);
    const cutoffMs = Math.max(actor.cutoffMs, replica.cutoffMs);
    draft.setReplica(to, {
      promised: ballot,
      promisedOnDisk: ballot,
      granted: replica.granted | (1 << actorIndex),
    });
    draft.describe(
      (format) =>
        `R${to + 1} promises ${format.time(ballot)} to ${name}, and holds ${format.version(stored)}`,
    );
    if (draft.count('granted', actorIndex) < this.#quorums.prepare)
      draft.setActor(actorIndex, { base, cutoffMs });
    else {
      const isEvicted = base !== undefined && this.#rules.isEvicted(base, cutoffMs);
      draft.clearMark('granted', actorIndex).setActor(actorIndex, { base: undefined, cutoffMs: 0 });
      this.#propose(draft, actorIndex, { ballot, base: isEvicted ? undefined : base, cutoffMs });
    }
    this.#steps.push(draft.step());
  }

  #higher(known: Version | undefined, held: Version | undefined): Version | undefined {
    return held !== undefined && (known === undefined || this.#rules.isHigher(held, known)) ? held : known;
  }

  /** Decides which version to write, once the proposer has a quorum of promises. */
  #propose(draft: Draft, actorIndex: number, round: Round): void {
    const rules = this.#rules;
    const actor = at(draft.actors, actorIndex);
    const { write, writerIndex, command, attempts } = actor;
    const seen = round.base?.value ?? '';
    const value = valueAfter(actor, seen);
    const fates = attempts.map(({ dot, answer }) => ({ answer, fate: rules.fateOf(dot, round) }));
    if (write !== undefined) fates.push({ answer: '', fate: rules.fateOfPlainWrite(write, round) });
    const earlier = fates.find(({ fate }) => fate === 'took-effect');
    let version: Version;
    let outcome = earlier?.answer;
    if (writerIndex !== undefined && write !== undefined) {
      version = rules.rewrite({ ...round, base: rules.adopt(round, write) });
      if (!rules.keepsHintUntilAccepted) draft.deleteHint(actorIndex);
    } else if (fates.some(({ fate }) => fate !== 'never')) version = rules.rewrite(round);
    else if (write === undefined && value === seen) {
      version = rules.rewrite(round);
      outcome = seen;
      if (!rules.acceptsRewrites) return draft.answer(actorIndex, outcome, version);
    } else {
      version = rules.update(round, { value, isExpiryOnly: command === 'EXPIRE' });
      outcome = write === undefined ? seen : '';
      draft.setActor(actorIndex, { attempts: [...attempts, { dot: round.ballot, answer: outcome }] });
    }
    if (this.#configuration.forgetsHistory === true)
      version = withHistory(version, { ancestors: [], isComplete: false });
    draft.setActor(actorIndex, { phase: 'accept', outcome }).send('accept', version, actorIndex);
  }

  #beginFast(actorIndex: number, localIndex: number): void {
    const rules = this.#rules;
    const replica = at(this.#state.replicas, localIndex);
    const actor = at(this.#state.actors, actorIndex);
    const { stored: base } = replica;
    const seen = base?.value ?? '';
    const value = valueAfter(actor, seen);
    const isRewrite = actor.command === 'REWRITE';
    // An update that changes nothing is confirmed by a read instead of a write. `GET` models that read.
    const isWritten = isRewrite ? rules.mayRewriteFast(base) : value !== seen;
    if (!isWritten || !rules.mayProposeFast(replica, base)) return;
    for (const { draft, ballot } of this.#issueTimestamp(
      actorIndex,
      Math.max(base?.wallMs ?? 0, replica.assumePromisedUpToMs),
    )) {
      const round = { ballot, base, cutoffMs: replica.cutoffMs };
      const version = isRewrite
        ? rules.rewrite(round)
        : rules.update(round, { value, isExpiryOnly: actor.command === 'EXPIRE' });
      const attempts = isRewrite ? [] : [{ dot: ballot, answer: seen }];
      const isOnDisk = rules.promisesOnDisk(base);
      draft.mark('hosts', actorIndex, localIndex);
      if (rules.promisesToItself)
        draft.setReplica(
          localIndex,
          isOnDisk ? { promised: ballot, promisedOnDisk: ballot } : { promised: ballot },
        );
      draft.describe(
        (format) =>
          `R${localIndex + 1} promises ${format.time(ballot)} to itself ${isOnDisk ? 'on disk' : 'in memory'}`,
      );
      draft
        .setActor(actorIndex, { phase: 'fast', outcome: seen, attempts })
        .send('fast', version, actorIndex);
      if (!rules.storesOwnCopyLast) draft.store(localIndex, version);
      this.#steps.push(draft.step());
    }
  }

  #deliverAccept({ path, version, sender: actorIndex }: Message, to: number): void {
    const { replicas, actors } = this.#state;
    const replica = at(replicas, to);
    const { phase, ballot, outcome, writerIndex, rounds } = at(actors, actorIndex);
    const isAwaited =
      phase === path && ballot?.wallMs === version.wallMs && !hasFilterBit(replica.granted, actorIndex);
    if (!isAwaited && version.wallMs <= (replica.stored?.wallMs ?? 0)) return;
    // The proposer stores its own copy once another replica has the version.
    const isOwn = path === 'fast' && hasFilterBit(replica.hosts, actorIndex);
    if (isOwn && !(isAwaited && replicas.some(({ granted }) => hasFilterBit(granted, actorIndex)))) return;
    const nack =
      path === 'fast'
        ? this.#rules.judgeFastAccept(replica, { ballot: version.dot, base: getBase(version) })
        : this.#rules.judgeAccept(replica, version.dot);
    if (nack !== undefined || version.wallMs <= replica.cutoffMs) return;
    const draft = this.#draft().store(to, version);
    draft.describe((format) => `R${to + 1} accepts ${format.version(version)}`);
    if (isAwaited && draft.count('granted', actorIndex) + 1 >= this.#quorums.accept) {
      if (rounds > 0) this.#steps.push(draft.stepWithoutReply());
      if (writerIndex === undefined) draft.answer(actorIndex, outcome, version);
      else draft.deleteHint(actorIndex).end(actorIndex);
    } else if (isAwaited) draft.mark('granted', actorIndex, to);
    this.#steps.push(draft.step());
  }

  #beginPlainWrite(actorIndex: number, to: number): void {
    const { actors } = this.#state;
    const actor = at(actors, actorIndex);
    const holder = actors.findIndex(({ writerIndex }) => writerIndex === actorIndex);
    // The first step does not depend on the target replica, so generate it only once.
    if (to > 0) return;
    // If the initial version is a plain write, skip timestamps below it: a write with such a timestamp would simply lose.
    const aboveMs = this.#configuration.initial === 'plain' ? firstTime : 0;
    for (const { draft, ballot } of this.#issueTimestamp(actorIndex, aboveMs)) {
      const write = plainVersion(ballot.wallMs, valueAfter(actor, ''));
      draft.setActor(actorIndex, { phase: 'plain', write }).send('plain', write, actorIndex);
      if (holder >= 0 && this.#rules.hintsBeforeAcknowledging) {
        draft.setActor(holder, { write, holdsHint: true }).setActor(actorIndex, { isAcknowledged: true });
        draft.describe(() => 'a hint acknowledges it');
        if (this.#configuration.sharesHintSlot === true) draft.keepLatestHint();
      }
      this.#steps.push(draft.step());
    }
  }

  /** Delivers a plain write, either sent by its coordinator or replayed from a hint. */
  #deliverPlainWrite({ version, sender: actorIndex }: Message, to: number): void {
    const { replicas, actors } = this.#state;
    const replica = at(replicas, to);
    const { phase, rounds } = at(actors, actorIndex);
    const holder = actors.findIndex(({ writerIndex, holdsHint }) => writerIndex === actorIndex && holdsHint);
    const isAwaited =
      (phase === 'plain' || holder >= 0) && !hasFilterBit(replica.took | replica.evicted, actorIndex);
    if (!isAwaited && version.wallMs <= Math.max(replica.stored?.wallMs ?? 0, replica.cutoffMs)) return;
    if (this.#rules.judgePlainWrite(replica) !== undefined) return;
    const draft = this.#draft();
    if (this.#rules.isStale(version, replica.cutoffMs)) {
      draft
        .mark('evicted', actorIndex, to)
        .describe((format) => `R${to + 1} refuses ${format.version(version)} as evicted`);
    } else {
      draft
        .store(to, version)
        .describe((format) => `R${to + 1} takes the plain write ${format.version(version)}`);
      if (isAwaited) draft.mark('took', actorIndex, to);
      if (!this.#rules.hintsBeforeAcknowledging)
        draft.setActor(actorIndex, { isAcknowledged: true }).describe(() => 'w=1 acknowledges it');
    }
    const storedCount = draft.count('took', actorIndex);
    const hasQuorum = storedCount >= this.#quorums.plain;
    if (holder >= 0 && (hasQuorum || storedCount + draft.count('evicted', actorIndex) === replicas.length))
      draft.deleteHint(holder);
    if (hasQuorum && phase === 'plain') {
      draft.clearMark('took', actorIndex);
      if (rounds > 0) this.#steps.push(draft.stepWithoutReply());
      draft.answer(actorIndex, '', version);
    }
    this.#steps.push(draft.step());
  }

  /** Delivers a version by read repair, by anti-entropy, or from the hint of a consensus version. */
  #repair(version: Version, to: number): void {
    const replica = at(this.#state.replicas, to);
    if (version.wallMs <= Math.max(replica.stored?.wallMs ?? 0, replica.cutoffMs)) return;
    if (this.#rules.judgeRepair(replica, version) !== undefined) return;
    const draft = this.#draft().store(to, version);
    this.#steps.push(
      draft.describe((format) => `repair brings ${format.version(version)} to R${to + 1}`).step(),
    );
  }

  /** One step of a quorum read. The read completes once a quorum stores the highest version that the read has seen. */
  #read(actorIndex: number, to: number): void {
    const replica = at(this.#state.replicas, to);
    const { base: known, name } = at(this.#state.actors, actorIndex);
    const { stored } = replica;
    const draft = this.#draft().begin(actorIndex);
    let base = known;
    if (draft.count('granted', actorIndex) < this.#quorums.read) {
      if (hasFilterBit(replica.granted, actorIndex)) return;
      base = this.#higher(known, stored);
      if (base !== known) draft.clearMark('took', actorIndex);
      draft
        .setActor(actorIndex, { phase: 'read', base })
        .describe((format) => `${name} reads ${format.version(stored)} at R${to + 1}`);
      draft.mark('granted', actorIndex, to);
      if (stored === base) draft.mark('took', actorIndex, to);
    } else {
      if (
        known === undefined ||
        hasFilterBit(replica.took, actorIndex) ||
        this.#rules.judgeWriteBack(replica, known)
      )
        return;
      draft.store(to, known).mark('took', actorIndex, to);
      draft.describe((format) => `${name} writes ${format.version(known)} back to R${to + 1}`);
    }
    if (draft.count(this.#rules.writesBack ? 'took' : 'granted', actorIndex) >= this.#quorums.read)
      draft.clearMark('took', actorIndex).answer(actorIndex, base?.value ?? '', base);
    this.#steps.push(draft.step());
  }

  /** Crashes a replica. This loses its in-memory promise and stops the fast-path proposers that run on it; nothing else is affected. */
  #crash(to: number): void {
    const { promised, promisedOnDisk, hosts } = at(this.#state.replicas, to);
    if (promised === undefined || promised === promisedOnDisk) return;
    const draft = this.#draft().setReplica(to, {
      promised: promisedOnDisk,
      assumePromisedUpToMs: promised.wallMs,
    });
    for (const actorIndex of draft.actors.keys()) if (hasFilterBit(hosts, actorIndex)) draft.end(actorIndex);
    this.#steps.push(draft.describe(() => `R${to + 1} crashes, and loses its promise`).step());
  }

  /** A replica learns the eviction cutoff. The cutoff is several seconds in the past, so requests that began before it have timed out. */
  #evict(to: number): void {
    const { replicas, times, cutoffMs: known, actors } = this.#state;
    const { stored, cutoffMs: localIndex } = at(replicas, to);
    if (localIndex > 0) return;
    for (const cutoffMs of known > 0 ? [known] : timesAbove(times, this.#initialMs, cutoffName)) {
      const draft = this.#draft().setReplica(to, {
        cutoffMs,
        stored: stored && stored.wallMs > cutoffMs ? stored : undefined,
      });
      if (known === 0) {
        draft.addTime(cutoffMs).cutoffMs = cutoffMs;
        for (const [actorIndex, { writerIndex, write, attempts, ballot }] of actors.entries()) {
          const first = writerIndex === undefined ? (write ?? attempts[0]?.dot ?? ballot) : ballot;
          if (first !== undefined && first.wallMs < cutoffMs) draft.end(actorIndex);
        }
      }
      this.#steps.push(
        draft.describe((format) => `R${to + 1} evicts up to ${format.time(dotAt(cutoffMs))}`).step(),
      );
    }
  }

  /** Lets the hint of a consensus version replace the hint of a plain write. Runs only if `keepsHintOverConsensusHint` is disabled. */
  #replaceHints(): void {
    for (const [actorIndex, { holdsHint, write }] of this.#state.actors.entries()) {
      const later = this.#state.messages.find(
        ({ version, wasStored }) => version.isConsensus && wasStored && version.wallMs > (write?.wallMs ?? 0),
      );
      if (!holdsHint || later === undefined) continue;
      this.#steps.push(
        this.#draft()
          .describe((format) => `a hint for ${format.version(later.version)} needs the slot`)
          .deleteHint(actorIndex)
          .step(),
      );
    }
  }
}
