/**
 * A model of direct commits (rules D1 to D9 in docs/internals/consensus.md), on the production code of the acceptor and of the recovery's
 * table. One or two nodes each coordinate a transaction on x and y, beside the rounds, reads, plain writes and intents of one client
 * (direct-commit-client.ts).
 *
 * The messages of a commit may be lost, late or repeated, and so may their replies. A coordinator may begin its recovery at any time. It may
 * crash, any node may lose its disk, and repair may copy any version.
 */

import * as acceptor from '../../src/core/consensus/acceptor.ts';
import { toAncestor } from '../../src/core/record/history.ts';
import { planRecovery } from '../../src/node/transactions/direct/recovery-plan.ts';
import { clientSteps, resolveIntent, type Cluster } from './direct-commit-client.ts';
import { findViolation } from './direct-commit-invariants.ts';
import {
  answeredTransactions,
  at,
  ballotAbove,
  fingerprint,
  hasEntry,
  highestBallot,
  initialVersion,
  keys,
  nodes,
  toAcceptorState,
  toDot,
  toVersion,
  withPromise,
  withVersion,
  type Attempt,
  type Command,
  type Coordinator,
  type Key,
  type Replica,
  type State,
  type Version,
} from './direct-commit-state.ts';
import type { Model, Step } from './search.ts';
import type { TransactionClient } from './transaction-model.ts';

export type DirectCommitRule =
  | 'D1 grant'
  | 'D1 crossed grants'
  | 'D2'
  | 'D3 votes'
  | 'D3 reads'
  | 'D3 read set'
  | 'D4 whole'
  | 'D4 read set'
  | 'D5 answer'
  | 'D5 reads'
  | 'D5 whole'
  | 'D6'
  | 'D7 fence'
  | 'D7 own promise'
  | 'D7 lost traces'
  | 'D8 rewrite'
  | 'D8 whole'
  | 'D8 intents'
  | 'D9 rebuild'
  | 'D9 backup';

export interface DirectCommitConfiguration {
  /** The transaction of n1, and optionally that of n2. */
  readonly transactions: readonly TransactionClient[];
  /** The client's commands, in order. Each may use either key. */
  readonly commands: readonly Command[];
  readonly budget: State['budget'];
  /** The number of rewrites that each recovery may attempt. */
  readonly rewritesMax: number;
}

const noInquiry = { ballot: 0, fenced: 0, trace: -1 };

export function directCommitModel(
  configuration: DirectCommitConfiguration,
  removed?: DirectCommitRule,
): Model<State> {
  const protocol = new Protocol(configuration, removed);
  const replica: Replica = { stored: [initialVersion, initialVersion], promised: [0, 0], sourcesToCopy: 0 };
  const coordinator: Coordinator = {
    ...{ stage: 'new', grant: 'none', bases: [], attempts: [], acceptedBy: 0, adopted: -1 },
    ...{ inquiry: noInquiry, afterCount: 0, afterTransactions: 0, answer: 'awaited' },
  };
  return {
    initial: {
      replicas: nodes.map(() => replica),
      coordinators: configuration.transactions.map(() => coordinator),
      ...{ history: [], running: undefined, lastClientBallot: 0, ledger: 'none', mayLackTraces: false },
      budget: configuration.budget,
    },
    steps: (state) => protocol.steps(state),
    fingerprint,
    violation: (state) => findViolation(state, configuration.transactions, removed !== 'D9 backup'),
  };
}

class Protocol implements Cluster {
  readonly commands: readonly Command[];
  readonly inheritsTags: boolean;
  readonly #configuration: DirectCommitConfiguration;
  readonly #removed: DirectCommitRule | undefined;
  #steps: Step<State>[] = [];

  constructor(configuration: DirectCommitConfiguration, removed: DirectCommitRule | undefined) {
    this.#configuration = configuration;
    this.#removed = removed;
    this.commands = configuration.commands;
    this.inheritsTags = removed !== 'D6';
  }

  steps(state: State): readonly Step<State>[] {
    this.#steps = [];
    for (const [node, coordinator] of state.coordinators.entries()) {
      if (coordinator.stage === 'new') this.#begin(state, node, coordinator);
      for (const attempt of coordinator.attempts)
        for (const peer of nodes) this.#deliver(state, node, attempt, peer);
      if (hasEntry(coordinator)) this.#finish(state, node, coordinator);
      if (coordinator.stage === 'held' && coordinator.adopted < 0) this.#recover(state, node, coordinator);
      if (hasEntry(coordinator)) this.#crash(state, node, coordinator);
    }
    this.#repair(state);
    for (const node of nodes) this.#rebuild(state, node);
    clientSteps(state, this);
    return this.#steps;
  }

  add(next: State, text: string): void {
    this.#steps.push({ next, describe: () => text });
  }

  /** Undefined for a replica that has lost its disk, and so can't vote. */
  acceptorOf(state: State, node: number, key: Key): acceptor.AcceptorState | undefined {
    const replica = at(state.replicas, node);
    if (replica.sourcesToCopy !== 0) return undefined;
    const coordinator = state.coordinators[node];
    if (coordinator?.stage !== 'held' || this.#removed === 'D3 votes') return toAcceptorState(replica, key);
    const { reads, writes } = at(this.#configuration.transactions, node);
    const isHeld = (this.#removed === 'D3 read set' ? writes : reads).includes(key);
    return toAcceptorState(replica, key, isHeld ? toDot(at(coordinator.attempts, 0).ballot) : undefined);
  }

  answersRead(state: State, node: number, key: Key): boolean {
    if (at(state.replicas, node).sourcesToCopy !== 0) return false;
    const coordinator = state.coordinators[node];
    if (!hasEntry(coordinator) || this.#removed === 'D3 reads') return true;
    if (coordinator?.stage === 'chosen' && this.#removed === 'D5 reads') return true;
    return !at(this.#configuration.transactions, node).writes.includes(key);
  }

  /** D1 and D2. The third node never coordinates, so its grant is left out. */
  #begin(state: State, node: number, { grant }: Coordinator): void {
    const rival = state.coordinators[1 - node];
    if (rival !== undefined && grant === 'none' && !hasEntry(rival)) {
      const keepsReply = rival.grant === 'in flight' && this.#removed === 'D1 crossed grants';
      const yielded = keepsReply ? state : update(state, 1 - node, { grant: 'none' });
      this.add(update(yielded, node, { grant: 'in flight' }), `n${2 - node} grants`);
    }
    if (grant === 'in flight')
      this.add(update(state, node, { grant: 'held' }), `n${node + 1} gets the grant`);
    if (rival !== undefined && grant !== 'held' && this.#removed !== 'D1 grant') return;
    const { reads, writes } = at(this.#configuration.transactions, node);
    const { stored } = at(state.replicas, node);
    const isUsable = (key: Key): boolean => {
      const own = this.acceptorOf(state, node, key);
      const isUndecided = stored[key].isIntent && state.ledger === 'none';
      return own !== undefined && !isUndecided && acceptor.canProposeFast(own, stored[key].dot);
    };
    if (!reads.every(isUsable)) return;
    const bases = keys.map((key) => resolveIntent(state, stored[key]));
    const floors = [Math.max(...reads.map((key) => stored[key].ballot)), highestBallot(state) + 8];
    for (const ballot of floors.map((floor) => ballotAbove(floor, 1 + node))) {
      const versions = keys.map((key) =>
        writes.includes(key) ? tagged(`${at(bases, key).value}${'TU'.charAt(node)}`, ballot) : undefined,
      );
      const attempts = [{ ballot, versions, isCommit: true, expiredAt: 1 << node }];
      const afterTransactions = answeredTransactions(state);
      const fields = { bases, attempts, afterCount: state.history.length, afterTransactions };
      this.add(
        update(state, node, { ...fields, stage: 'held', grant: 'none' }),
        `n${node + 1} logs its transaction at ${ballot}`,
      );
    }
  }

  /** D4 and D8. */
  #deliver(state: State, node: number, attempt: Attempt, peer: number): void {
    if ((attempt.expiredAt & (1 << peer)) !== 0) return;
    const coordinator = at(state.coordinators, node);
    const isRewrite = attempt !== coordinator.attempts[0];
    const fits = (key: Key): boolean => {
      const own = this.acceptorOf(state, peer, key);
      const [version, base] = [attempt.versions[key], at(coordinator.bases, key).dot];
      if (own === undefined) return false;
      if (version === undefined)
        return isRewrite || this.#removed === 'D4 read set' || acceptor.confirmsRead(own, base);
      if (isRewrite) return acceptor.checkAccept(own, version.dot) === undefined;
      return acceptor.checkFastAccept(own, { ballot: version.dot, base: toAncestor(base) }) === undefined;
    };
    const { reads } = at(this.#configuration.transactions, node);
    const text = `n${peer + 1} accepts attempt ${attempt.ballot}`;
    if (this.#removed === (isRewrite ? 'D8 whole' : 'D4 whole'))
      for (const key of reads.filter(fits))
        this.add(store(state, peer, attempt, [key]), `${text} for ${'xy'.charAt(key)}`);
    if (!reads.every(fits)) return;
    const accepted = store(state, peer, attempt, keys);
    this.add(accepted, `${text}, and its reply is lost`);
    const isAwaited = coordinator.stage === 'held' && attempt === coordinator.attempts.at(-1);
    if (!isAwaited || coordinator.inquiry !== noInquiry) return;
    const heard = {
      acceptedBy: coordinator.acceptedBy | (1 << peer),
      adopted: coordinator.attempts.length - 1,
    };
    this.add(update(accepted, node, heard), text);
  }

  /** D5. One log batch replaces the entry with the versions. */
  #finish(state: State, node: number, { stage, attempts, adopted, acceptedBy, answer }: Coordinator): void {
    const attempt = attempts[adopted];
    if (attempt === undefined) return;
    const outcome = attempt.isCommit ? 'committed' : 'aborted';
    const stored = store(state, node, attempt, keys);
    this.add(finish(stored, node, outcome), `n${node + 1} stores attempt ${attempt.ballot}`);
    if (this.#removed === 'D5 whole') this.add(store(state, node, attempt, [0]), `n${node + 1} stores x`);
    const answered = update(state, node, { answer: answer === 'awaited' ? outcome : answer });
    if (this.#removed === 'D5 answer') this.add(answered, `n${node + 1} answers`);
    if (stage === 'held' && (acceptedBy | (1 << node)) === 7)
      this.add(update(answered, node, { stage: 'chosen' }), `n${node + 1} answers, and votes again`);
  }

  /** D7. Asks one more peer, and then either acts on the evidence, or goes on waiting. */
  #recover(state: State, node: number, coordinator: Coordinator): void {
    const { attempts, inquiry } = coordinator;
    const { writes } = at(this.#configuration.transactions, node);
    const ballot =
      inquiry.ballot || ballotAbove(Math.max(highestBallot(state), at(attempts, -1).ballot), 4 + node);
    const findTrace = (replica: number): number =>
      attempts.findLastIndex((attempt) =>
        writes.some((key) => at(state.replicas, replica).stored[key].tag === attempt.ballot),
      );
    const ownKeys = this.#removed === 'D7 own promise' ? [] : writes;
    const own = ownKeys.reduce((next, key) => withPromise(next, key, ballot), at(state.replicas, node));
    for (const peer of nodes) {
      if (peer === node || (inquiry.fenced & (1 << peer)) !== 0) continue;
      const promised = writes.filter((key) => {
        const theirs = this.acceptorOf(state, peer, key);
        return theirs !== undefined && acceptor.checkPrepare(theirs, toDot(ballot)) === undefined;
      });
      // A replica that refuses has a higher ballot, or can't vote.
      const fenced = inquiry.fenced | (1 << peer);
      const trace = Math.max(inquiry.trace, findTrace(peer));
      const kept = this.#removed === 'D7 fence' ? [] : promised;
      const replica = kept.reduce((next, key) => withPromise(next, key, ballot), at(state.replicas, peer));
      const asked = { ...state, replicas: state.replicas.with(peer, replica).with(node, own) };
      const text = `n${node + 1} prepares ${ballot} at n${peer + 1}`;
      const step = planRecovery({
        trace: trace < 0 ? 'none' : trace === attempts.length - 1 ? 'last attempt' : 'earlier attempt',
        areAllFenced: (fenced | (1 << node)) === 7 || this.#removed === 'D8 rewrite',
        hasQuorum: promised.length === writes.length,
        mayLackTraces: state.mayLackTraces && this.#removed !== 'D7 lost traces',
      });
      if (step === 'adopt')
        this.add(update(asked, node, { adopted: trace, inquiry: noInquiry }), `${text}, and finds a trace`);
      else if (step === 'discard')
        this.add(finish(asked, node, 'aborted'), `${text}, and discards its transaction`);
      else this.add(update(asked, node, { inquiry: { ballot, fenced, trace } }), text);
      if (step === 'rewrite' && attempts.length <= this.#configuration.rewritesMax)
        this.add(
          this.#rewrite(asked, node, { peer, ballot, traced: attempts[trace] }),
          `${text}, and logs a rewrite`,
        );
    }
  }

  /** D8. */
  #rewrite(
    state: State,
    node: number,
    {
      peer,
      ballot,
      traced,
    }: { readonly peer: number; readonly ballot: number; readonly traced: Attempt | undefined },
  ): State {
    const { writes } = at(this.#configuration.transactions, node);
    const copiesOf = (key: Key): readonly Version[] => [
      ...[node, peer].map((each) => at(state.replicas, each).stored[key]),
      traced?.versions[key] ?? initialVersion,
    ];
    const abortsIntent =
      this.#removed !== 'D8 intents' && writes.flatMap(copiesOf).some(({ isIntent }) => isIntent);
    const resolved: State = abortsIntent && state.ledger === 'none' ? { ...state, ledger: 'aborted' } : state;
    const versions = keys.map((key) => {
      const base = copiesOf(key).reduce((left, right) => (right.ballot > left.ballot ? right : left));
      return writes.includes(key) ? tagged(resolveIntent(resolved, base).value, ballot) : undefined;
    });
    const attempt = { ballot, versions, isCommit: traced?.isCommit === true, expiredAt: 1 << node };
    return update(resolved, node, {
      attempts: [...at(state.coordinators, node).attempts, attempt],
      inquiry: noInquiry,
    });
  }

  /** After a restart, the entry holds its keys again. */
  #crash(state: State, node: number, { answer, attempts }: Coordinator): void {
    if (state.budget.crashes === 0) return;
    const budget = { ...state.budget, crashes: state.budget.crashes - 1 };
    const forgotten = {
      acceptedBy: 0,
      adopted: -1,
      inquiry: noInquiry,
      answer: answer === 'awaited' ? 'unknown' : answer,
    } as const;
    const next = update({ ...state, budget }, node, {
      ...forgotten,
      stage: this.#removed === 'D2' ? 'finished' : 'held',
    });
    // Without D2, the fast path's promises remain (F5, F6).
    const own = keys.reduce(
      (each, key) => withPromise(each, key, at(attempts, 0).ballot),
      at(state.replicas, node),
    );
    this.add(
      this.#removed === 'D2' ? { ...next, replicas: next.replicas.with(node, own) } : next,
      `n${node + 1} restarts`,
    );
  }

  #repair(state: State): void {
    if (state.budget.repairs === 0) return;
    const budget = { ...state.budget, repairs: state.budget.repairs - 1 };
    for (const [target, replica] of state.replicas.entries()) {
      for (const key of keys) {
        const own = this.acceptorOf(state, target, key);
        for (const { stored } of state.replicas) {
          const version = stored[key];
          if (own === undefined || version.ballot <= replica.stored[key].ballot) continue;
          if (acceptor.checkRepair(own, version) !== undefined) continue;
          const replicas = state.replicas.with(target, withVersion(replica, key, version));
          this.add(
            { ...state, replicas, budget },
            `repair copies ${'xy'.charAt(key)} at ${version.ballot} to n${target + 1}`,
          );
        }
      }
    }
  }

  /** A rebuild begins once the requests from before the loss have expired (R1). Its sources hold no keys (D9). */
  #rebuild(state: State, node: number): void {
    const replica = at(state.replicas, node);
    if (state.budget.lostDisks > 0) this.#loseDisk(state, node);
    if (state.running !== undefined) return;
    for (const source of nodes) {
      const isHolder = hasEntry(state.coordinators[source]) && this.#removed !== 'D9 rebuild';
      if ((replica.sourcesToCopy & (1 << source)) === 0 || isHolder) continue;
      const copied = keys.reduce(
        (next, key) => withVersion(next, key, at(state.replicas, source).stored[key]),
        replica,
      );
      const replicas = state.replicas.with(node, {
        ...copied,
        sourcesToCopy: replica.sourcesToCopy ^ (1 << source),
      });
      const coordinators = state.coordinators.map((coordinator, index) => {
        const expiredAt = index === node ? 7 : 1 << node;
        const attempts = coordinator.attempts.map((attempt) => ({
          ...attempt,
          expiredAt: attempt.expiredAt | expiredAt,
        }));
        return { ...coordinator, attempts };
      });
      this.add({ ...state, replicas, coordinators }, `n${node + 1} copies from n${source + 1}`);
    }
  }

  #loseDisk(state: State, node: number): void {
    const empty: Replica = {
      stored: [initialVersion, initialVersion],
      promised: [0, 0],
      sourcesToCopy: 7 ^ (1 << node),
    };
    const budget = { ...state.budget, lostDisks: state.budget.lostDisks - 1 };
    let next: State = { ...state, replicas: state.replicas.with(node, empty), budget };
    const coordinator = state.coordinators[node];
    if (coordinator?.stage === 'new') next = update(next, node, { grant: 'none' });
    else if (coordinator !== undefined) next = finish(next, node, 'unknown');
    this.add(next, `n${node + 1} loses its disk`);
  }
}

function tagged(value: string, ballot: number): Version {
  return toVersion({ ballot, isConsensus: true, isIntent: false, value, tag: ballot });
}

function update(state: State, node: number, fields: Partial<Coordinator>): State {
  return {
    ...state,
    coordinators: state.coordinators.with(node, { ...at(state.coordinators, node), ...fields }),
  };
}

function finish(state: State, node: number, outcome: Coordinator['answer']): State {
  const { answer } = at(state.coordinators, node);
  const fields = {
    acceptedBy: 0,
    adopted: -1,
    inquiry: noInquiry,
    answer: answer === 'awaited' ? outcome : answer,
  };
  return update(state, node, { ...fields, stage: 'finished' });
}

function store(state: State, node: number, { versions }: Attempt, storedKeys: readonly Key[]): State {
  const replica = storedKeys.reduce(
    (next, key) => withVersion(next, key, versions[key] ?? initialVersion),
    at(state.replicas, node),
  );
  return { ...state, replicas: state.replicas.with(node, replica) };
}
