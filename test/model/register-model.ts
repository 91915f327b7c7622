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
import { baseOf } from '../../src/core/record/history.ts';
import { invariantsOf, valueAfter } from './register-invariants.ts';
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
import { at, Draft, has } from './state-draft.ts';
import { cutoffName, dotAt, firstTime, nameFor, timesAbove } from './timestamps.ts';
import { plainVersion, update, withHistory, type Round, type Version } from './versions.ts';

export function registerModel(configuration: Configuration, replaced: Partial<Rules> = {}): Model<State> {
  const rules = { ...allRules, ...replaced };
  const setup = { configuration, rules, quorums: rules.quorums(configuration.replicas) };
  return {
    initial: initialState(configuration),
    steps: (state) => new Steps(setup, state).all(),
    fingerprint,
    violation: invariantsOf(configuration, rules),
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
  const promises = { promised: undefined, promisedOnDisk: undefined, lostPromisesMs: 0 };
  const replica = { stored, ...promises, floorMs: 0, cutoffMs: 0, granted: 0, took: 0, evicted: 0, hosts: 0 };
  const actor = (name: string, { command, rounds, isFast = false }: Client, holdsFor?: number): Actor => ({
    name,
    command,
    rounds,
    isFast,
    holdsFor,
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
    shownAt: stored?.changedAt ?? 0,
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
      for (let who = 0; who < actors.length; who++) this.#act(who, to);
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

  #act(who: number, to: number): void {
    const { phase, command, isFast, rounds, holdsFor, write } = at(this.#state.actors, who);
    if (phase === 'prepare') this.#prepare(this.#draft(), who, to);
    else if (phase === 'read' || (phase === 'idle' && command === 'GET')) this.#read(who, to);
    else if (phase === 'idle' && holdsFor !== undefined) {
      if (write !== undefined && rounds > 0) this.#beginRound(who, to);
    } else if (phase === 'idle' && (command === 'SET' || command === 'DEL')) this.#beginPlainWrite(who, to);
    else if (phase === 'idle' && isFast === true && this.#rules.mayUseFastPath(this.#quorums))
      this.#beginFast(who, to);
    else if (phase !== 'done' && rounds > 0) this.#beginRound(who, to);
  }

  /**
   * Issues the actor's next timestamp. Returns one draft state for each position that the timestamp can have among the existing timestamps.
   * An actor's own timestamps always increase.
   */
  #mint(who: number, aboveMs: number): readonly { readonly draft: Draft; readonly ballot: Dot }[] {
    const { times, cutoffMs, actors } = this.#state;
    const actor = at(actors, who);
    const name = nameFor(who, actor.phase === 'idle' ? 0 : actor.rounds);
    return timesAbove(times, Math.max(aboveMs, actor.ballot?.wallMs ?? 0, cutoffMs), name).map((time) => {
      const draft = this.#draft().addTime(time).begin(who);
      const ballot = dotAt(time);
      return { draft: draft.setActor(who, { ballot }), ballot };
    });
  }

  #beginRound(who: number, to: number): void {
    const { rounds, write } = at(this.#state.actors, who);
    for (const { draft } of this.#mint(who, this.#rules.observesHint ? (write?.wallMs ?? 0) : 0)) {
      draft
        .setActor(who, { phase: 'prepare', rounds: rounds - 1, outcome: undefined })
        .forget('granted', who);
      this.#prepare(draft, who, to);
    }
  }

  #prepare(draft: Draft, who: number, to: number): void {
    const replica = at(draft.replicas, to);
    const actor = at(draft.actors, who);
    const { ballot, name } = actor;
    if (ballot === undefined || has(replica.granted, who) || this.#rules.judgePrepare(replica, ballot))
      return;
    const { stored } = replica;
    const base = this.#higher(actor.base, stored);
    const cutoffMs = Math.max(actor.cutoffMs, replica.cutoffMs);
    draft.setReplica(to, { promised: ballot, promisedOnDisk: ballot, granted: replica.granted | (1 << who) });
    draft.say(
      (show) => `R${to + 1} promises ${show.time(ballot)} to ${name}, and holds ${show.version(stored)}`,
    );
    if (draft.count('granted', who) < this.#quorums.prepare) draft.setActor(who, { base, cutoffMs });
    else {
      const isEvicted = base !== undefined && this.#rules.isEvicted(base, cutoffMs);
      draft.forget('granted', who).setActor(who, { base: undefined, cutoffMs: 0 });
      this.#propose(draft, who, { ballot, base: isEvicted ? undefined : base, cutoffMs });
    }
    this.#steps.push(draft.step());
  }

  #higher(known: Version | undefined, held: Version | undefined): Version | undefined {
    return held !== undefined && (known === undefined || this.#rules.isHigher(held, known)) ? held : known;
  }

  /** Decides which version to write, once the proposer has a quorum of promises. */
  #propose(draft: Draft, who: number, round: Round): void {
    const rules = this.#rules;
    const actor = at(draft.actors, who);
    const { write, holdsFor, command, attempts } = actor;
    const seen = round.base?.value ?? '';
    const value = valueAfter(actor, seen);
    const fates = attempts.map(({ dot, answer }) => ({ answer, fate: rules.fateOf(dot, round) }));
    if (write !== undefined) fates.push({ answer: '', fate: rules.fateOfPlainWrite(write, round) });
    const earlier = fates.find(({ fate }) => fate === 'took-effect');
    let version: Version;
    let outcome = earlier?.answer;
    if (holdsFor !== undefined && write !== undefined) {
      version = rules.rewrite({ ...round, base: rules.adopt(round, write) });
      if (!rules.keepsHintUntilAccepted) draft.deleteHint(who);
    } else if (fates.some(({ fate }) => fate !== 'never')) version = rules.rewrite(round);
    else if (write === undefined && value === seen) {
      version = rules.rewrite(round);
      outcome = seen;
      if (!rules.acceptsRewrites) return draft.answer(who, outcome, version);
    } else {
      version = rules.update(round, { value, isExpiryOnly: command === 'EXPIRE' });
      outcome = write === undefined ? seen : '';
      draft.setActor(who, { attempts: [...attempts, { dot: round.ballot, answer: outcome }] });
    }
    if (this.#configuration.forgetsHistory === true)
      version = withHistory(version, { ancestors: [], isComplete: false });
    draft.setActor(who, { phase: 'accept', outcome }).send('accept', version, who);
  }

  #beginFast(who: number, own: number): void {
    const rules = this.#rules;
    const replica = at(this.#state.replicas, own);
    const actor = at(this.#state.actors, who);
    const { stored: base } = replica;
    const seen = base?.value ?? '';
    const value = valueAfter(actor, seen);
    const isRewrite = actor.command === 'REWRITE';
    // An update that changes nothing is confirmed by a read instead of a write. `GET` models that read.
    const isWritten = isRewrite ? rules.mayRewriteFast(base) : value !== seen;
    if (!isWritten || !rules.mayProposeFast(replica, base)) return;
    for (const { draft, ballot } of this.#mint(who, Math.max(base?.wallMs ?? 0, replica.lostPromisesMs))) {
      const round = { ballot, base, cutoffMs: replica.cutoffMs };
      const version = isRewrite
        ? rules.rewrite(round)
        : rules.update(round, { value, isExpiryOnly: actor.command === 'EXPIRE' });
      const attempts = isRewrite ? [] : [{ dot: ballot, answer: seen }];
      const isOnDisk = rules.promisesOnDisk(base);
      draft.mark('hosts', who, own);
      if (rules.promisesToItself)
        draft.setReplica(own, isOnDisk ? { promised: ballot, promisedOnDisk: ballot } : { promised: ballot });
      draft.say(
        (show) => `R${own + 1} promises ${show.time(ballot)} to itself ${isOnDisk ? 'on disk' : 'in memory'}`,
      );
      draft.setActor(who, { phase: 'fast', outcome: seen, attempts }).send('fast', version, who);
      if (!rules.storesOwnCopyLast) draft.store(own, version);
      this.#steps.push(draft.step());
    }
  }

  #deliverAccept({ path, version, sender: who }: Message, to: number): void {
    const { replicas, actors } = this.#state;
    const replica = at(replicas, to);
    const { phase, ballot, outcome, holdsFor, rounds } = at(actors, who);
    const isAwaited = phase === path && ballot?.wallMs === version.wallMs && !has(replica.granted, who);
    if (!isAwaited && version.wallMs <= (replica.stored?.wallMs ?? 0)) return;
    // The proposer stores its own copy once another replica has the version.
    const isOwn = path === 'fast' && has(replica.hosts, who);
    if (isOwn && !(isAwaited && replicas.some(({ granted }) => has(granted, who)))) return;
    const nack =
      path === 'fast'
        ? this.#rules.judgeFastAccept(replica, { ballot: version.dot, base: baseOf(version) })
        : this.#rules.judgeAccept(replica, version.dot);
    if (nack !== undefined || version.wallMs <= replica.cutoffMs) return;
    const draft = this.#draft().store(to, version);
    draft.say((show) => `R${to + 1} accepts ${show.version(version)}`);
    if (isAwaited && draft.count('granted', who) + 1 >= this.#quorums.accept) {
      if (rounds > 0) this.#steps.push(draft.stepWithoutReply());
      if (holdsFor === undefined) draft.answer(who, outcome, version);
      else draft.deleteHint(who).end(who);
    } else if (isAwaited) draft.mark('granted', who, to);
    this.#steps.push(draft.step());
  }

  #beginPlainWrite(who: number, to: number): void {
    const { actors } = this.#state;
    const actor = at(actors, who);
    const holder = actors.findIndex(({ holdsFor }) => holdsFor === who);
    // The first step does not depend on the target replica, so generate it only once.
    if (to > 0) return;
    // If the initial version is a plain write, skip timestamps below it: a write with such a timestamp would simply lose.
    const aboveMs = this.#configuration.initial === 'plain' ? firstTime : 0;
    for (const { draft, ballot } of this.#mint(who, aboveMs)) {
      const write = plainVersion(ballot.wallMs, valueAfter(actor, ''));
      draft.setActor(who, { phase: 'plain', write }).send('plain', write, who);
      if (holder >= 0 && this.#rules.hintsBeforeAcknowledging) {
        draft.setActor(holder, { write, holdsHint: true }).setActor(who, { isAcknowledged: true });
        draft.say(() => 'a hint acknowledges it');
        if (this.#configuration.sharesHintSlot === true) draft.keepLatestHint();
      }
      this.#steps.push(draft.step());
    }
  }

  /** Delivers a plain write, either sent by its coordinator or replayed from a hint. */
  #deliverPlainWrite({ version, sender: who }: Message, to: number): void {
    const { replicas, actors } = this.#state;
    const replica = at(replicas, to);
    const { phase, rounds } = at(actors, who);
    const holder = actors.findIndex(({ holdsFor, holdsHint }) => holdsFor === who && holdsHint);
    const isAwaited = (phase === 'plain' || holder >= 0) && !has(replica.took | replica.evicted, who);
    if (!isAwaited && version.wallMs <= Math.max(replica.stored?.wallMs ?? 0, replica.cutoffMs)) return;
    if (this.#rules.judgePlainWrite(replica) !== undefined) return;
    const draft = this.#draft();
    if (this.#rules.isStale(version, replica.cutoffMs)) {
      draft.mark('evicted', who, to).say((show) => `R${to + 1} refuses ${show.version(version)} as evicted`);
    } else {
      draft.store(to, version).say((show) => `R${to + 1} takes the plain write ${show.version(version)}`);
      if (isAwaited) draft.mark('took', who, to);
      if (!this.#rules.hintsBeforeAcknowledging)
        draft.setActor(who, { isAcknowledged: true }).say(() => 'w=1 acknowledges it');
    }
    const took = draft.count('took', who);
    const hasQuorum = took >= this.#quorums.plain;
    if (holder >= 0 && (hasQuorum || took + draft.count('evicted', who) === replicas.length))
      draft.deleteHint(holder);
    if (hasQuorum && phase === 'plain') {
      draft.forget('took', who);
      if (rounds > 0) this.#steps.push(draft.stepWithoutReply());
      draft.answer(who, '', version);
    }
    this.#steps.push(draft.step());
  }

  /** Delivers a version by read repair, by anti-entropy, or from the hint of a consensus version. */
  #repair(version: Version, to: number): void {
    const replica = at(this.#state.replicas, to);
    if (version.wallMs <= Math.max(replica.stored?.wallMs ?? 0, replica.cutoffMs)) return;
    if (this.#rules.judgeRepair(replica, version) !== undefined) return;
    const draft = this.#draft().store(to, version);
    this.#steps.push(draft.say((show) => `repair brings ${show.version(version)} to R${to + 1}`).step());
  }

  /** One step of a quorum read. The read completes once a quorum stores the highest version that the read has seen. */
  #read(who: number, to: number): void {
    const replica = at(this.#state.replicas, to);
    const { base: known, name } = at(this.#state.actors, who);
    const { stored } = replica;
    const draft = this.#draft().begin(who);
    let base = known;
    if (draft.count('granted', who) < this.#quorums.read) {
      if (has(replica.granted, who)) return;
      base = this.#higher(known, stored);
      if (base !== known) draft.forget('took', who);
      draft
        .setActor(who, { phase: 'read', base })
        .say((show) => `${name} reads ${show.version(stored)} at R${to + 1}`);
      draft.mark('granted', who, to);
      if (stored === base) draft.mark('took', who, to);
    } else {
      if (known === undefined || has(replica.took, who) || this.#rules.judgeWriteBack(replica, known)) return;
      draft.store(to, known).mark('took', who, to);
      draft.say((show) => `${name} writes ${show.version(known)} back to R${to + 1}`);
    }
    if (draft.count(this.#rules.writesBack ? 'took' : 'granted', who) >= this.#quorums.read)
      draft.forget('took', who).answer(who, base?.value ?? '', base);
    this.#steps.push(draft.step());
  }

  /** Crashes a replica. This loses its in-memory promise and stops the fast-path proposers that run on it; nothing else is affected. */
  #crash(to: number): void {
    const { promised, promisedOnDisk, hosts } = at(this.#state.replicas, to);
    if (promised === undefined || promised === promisedOnDisk) return;
    const draft = this.#draft().setReplica(to, { promised: promisedOnDisk, lostPromisesMs: promised.wallMs });
    for (const who of draft.actors.keys()) if (has(hosts, who)) draft.end(who);
    this.#steps.push(draft.say(() => `R${to + 1} crashes, and loses its promise`).step());
  }

  /** A replica learns the eviction cutoff. The cutoff is several seconds in the past, so requests that began before it have timed out. */
  #evict(to: number): void {
    const { replicas, times, cutoffMs: known, actors } = this.#state;
    const { stored, cutoffMs: own } = at(replicas, to);
    if (own > 0) return;
    for (const cutoffMs of known > 0 ? [known] : timesAbove(times, this.#initialMs, cutoffName)) {
      const draft = this.#draft().setReplica(to, {
        cutoffMs,
        stored: stored && stored.wallMs > cutoffMs ? stored : undefined,
      });
      if (known === 0) {
        draft.addTime(cutoffMs).cutoffMs = cutoffMs;
        for (const [who, { holdsFor, write, attempts, ballot }] of actors.entries()) {
          const first = holdsFor === undefined ? (write ?? attempts[0]?.dot ?? ballot) : ballot;
          if (first !== undefined && first.wallMs < cutoffMs) draft.end(who);
        }
      }
      this.#steps.push(draft.say((show) => `R${to + 1} evicts up to ${show.time(dotAt(cutoffMs))}`).step());
    }
  }

  /** Lets the hint of a consensus version replace the hint of a plain write. Runs only if `keepsHintOverConsensusHint` is disabled. */
  #replaceHints(): void {
    for (const [who, { holdsHint, write }] of this.#state.actors.entries()) {
      const later = this.#state.messages.find(
        ({ version, wasStored }) => version.isConsensus && wasStored && version.wallMs > (write?.wallMs ?? 0),
      );
      if (!holdsHint || later === undefined) continue;
      this.#steps.push(
        this.#draft()
          .say((show) => `a hint for ${show.version(later.version)} needs the slot`)
          .deleteHint(who)
          .step(),
      );
    }
  }
}
