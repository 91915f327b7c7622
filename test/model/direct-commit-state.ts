/** The state of the model of direct commits (direct-commit-model.ts): three nodes, the keys x and y, and one sequential client. */

import { dotAfter, type AcceptorState } from '../../src/core/consensus/acceptor.ts';
import type { Dot } from '../../src/core/record/dot.ts';
import { Fingerprint } from './search.ts';

export type Key = 0 | 1;
export const keys = [0, 1] as const;
export const nodes = [0, 1, 2] as const;

/** Versions are interned, so `id` stands for all other fields. */
export interface Version {
  readonly id: number;
  readonly ballot: number;
  readonly dot: Dot;
  readonly isConsensus: boolean;
  readonly isIntent: boolean;
  /** The names of its writers since the last `SET`. In an intent, this is the before image. */
  readonly value: string;
  /** `lastDirectCommit`; 0 if there is none. */
  readonly tag: number;
}

export interface Replica {
  readonly stored: readonly [Version, Version];
  readonly promised: readonly [number, number];
  /** A bit mask of the peers with which a replica that has lost its disk has yet to be compared. */
  readonly sourcesToCopy: number;
}

export interface Attempt {
  readonly ballot: number;
  /** By key; undefined for a key that is only read. */
  readonly versions: readonly (Version | undefined)[];
  readonly isCommit: boolean;
  /** A bit mask of the peers to which the attempt can no longer be delivered, because its request has expired. */
  readonly expiredAt: number;
}

/** The coordinator of one transaction. It runs on the node with the same index. */
export interface Coordinator {
  /** `chosen`: both peers have accepted, so it votes again. `finished`: its entry has left the log. */
  readonly stage: 'new' | 'held' | 'chosen' | 'finished';
  /** Whether it holds the grant of the other coordinator. `in flight` is a reply that has yet to arrive. */
  readonly grant: 'none' | 'in flight' | 'held';
  readonly bases: readonly Version[];
  readonly attempts: readonly Attempt[];
  /** A bit mask of the peers that are known to have accepted the last attempt. */
  readonly acceptedBy: number;
  /** The attempt whose versions it is storing; -1 if it has adopted none. */
  readonly adopted: number;
  /** The recovery in progress: its ballot, the peers that it has fenced, and the latest attempt of which they had a trace. */
  readonly inquiry: { readonly ballot: number; readonly fenced: number; readonly trace: number };
  /** The number of the client's operations that had ended when the transaction began. */
  readonly afterCount: number;
  /** A bit mask of the transactions that had been answered by then. */
  readonly afterTransactions: number;
  readonly answer: 'awaited' | 'committed' | 'aborted' | 'unknown';
}

/** `FORGET` rewrites a key without its tag, as a cache or a migration into a key group may. `MULTI` writes an intent. */
export type Command = 'GET' | 'APPEND' | 'SET' | 'MULTI' | 'FORGET';

export interface Operation {
  readonly command: Command;
  readonly key: Key;
  /** A bit mask of the transactions that had been answered when the operation began. */
  readonly afterTransactions: number;
  /** The value that it has read; undefined if it has no answer. */
  readonly answer: string | undefined;
}

export interface RunningOperation extends Operation {
  readonly ballot: number;
  /** Bit masks of the replicas that have answered the first phase, and that have accepted. */
  readonly asked: number;
  readonly acceptedBy: number;
  /** The newest version among the answers. */
  readonly newest: Version;
  /** The version that it writes, once the first phase is over. */
  readonly proposed: Version | undefined;
  readonly sawIntent: boolean;
}

export interface State {
  readonly replicas: readonly Replica[];
  readonly coordinators: readonly Coordinator[];
  readonly history: readonly Operation[];
  readonly running: RunningOperation | undefined;
  readonly lastClientBallot: number;
  /** The transaction record of the client's `MULTI`. */
  readonly ledger: 'none' | 'committed' | 'aborted';
  readonly mayLackTraces: boolean;
  /** The faults and repairs that may still happen. */
  readonly budget: { readonly crashes: number; readonly lostDisks: number; readonly repairs: number };
}

const dots: Dot[] = [];

export function toDot(ballot: number): Dot {
  return (dots[ballot] ??= { wallMs: ballot + 1, counter: 0, actor: 'n' });
}

/** Each of at most eight actors has its own ballots. Returns the actor's lowest ballot above `floor`. */
export function ballotAbove(floor: number, actor: number): number {
  return floor + ((actor - floor - 1) & 7) + 1;
}

const versions = new Map<string, Version>();

export function toVersion(fields: Omit<Version, 'id' | 'dot'>): Version {
  const { ballot, isConsensus, isIntent, value, tag } = fields;
  const name = `${ballot} ${isConsensus} ${isIntent} ${value} ${tag}`;
  const known = versions.get(name);
  if (known !== undefined) return known;
  const version = { id: versions.size, ballot, dot: toDot(ballot), isConsensus, isIntent, value, tag };
  versions.set(name, version);
  return version;
}

export const initialVersion = toVersion({
  ballot: 0,
  isConsensus: false,
  isIntent: false,
  value: '',
  tag: 0,
});

export function toAcceptorState({ stored, promised }: Replica, key: Key, heldBy?: Dot): AcceptorState {
  const version = stored[key];
  const isOutstanding = promised[key] > version.ballot;
  const recoveryPromise = version.isIntent ? dotAfter(version.dot) : undefined;
  return {
    stored: version,
    promised: isOutstanding ? toDot(promised[key]) : recoveryPromise,
    assumePromisedUpToMs: 0,
    floorMs: 0,
    cutoffMs: 0,
    heldBy,
  };
}

/** Keeps the later version, as the store does. */
export function withVersion(replica: Replica, key: Key, version: Version): Replica {
  if (version.ballot <= replica.stored[key].ballot) return replica;
  const [x, y] = replica.stored;
  const stored = key === 0 ? ([version, y] as const) : ([x, version] as const);
  return { ...withPromise(replica, key, version.ballot), stored };
}

export function withPromise(replica: Replica, key: Key, ballot: number): Replica {
  const [x, y] = replica.promised;
  return { ...replica, promised: key === 0 ? [Math.max(x, ballot), y] : [x, Math.max(y, ballot)] };
}

export function at<Item>(items: readonly Item[], index: number): Item {
  const item = items.at(index);
  if (item === undefined) throw new Error(`there is no item ${index}`);
  return item;
}

export function answeredTransactions({ coordinators }: State): number {
  return coordinators.reduce((mask, { answer }, node) => mask | (Number(answer === 'committed') << node), 0);
}

export function hasEntry(coordinator: Coordinator | undefined): boolean {
  return coordinator?.stage === 'held' || coordinator?.stage === 'chosen';
}

export function highestBallot({ replicas }: State): number {
  return Math.max(...replicas.flatMap(({ promised }) => promised));
}

export function fingerprint(state: State): number {
  const hash = new Fingerprint();
  for (const { stored, promised, sourcesToCopy } of state.replicas)
    hash.add(stored[0].id).add(stored[1].id).add(promised[0]).add(promised[1]).add(sourcesToCopy);
  for (const coordinator of state.coordinators) {
    const { stage, grant, bases, attempts, acceptedBy, adopted, inquiry, answer } = coordinator;
    hash.add(stage.charCodeAt(0)).add(grant.charCodeAt(0)).add(answer.charCodeAt(1));
    hash.add(acceptedBy).add(adopted).add(inquiry.ballot).add(inquiry.fenced).add(inquiry.trace);
    hash.add(coordinator.afterCount).add(coordinator.afterTransactions).add(attempts.length);
    for (const { id } of bases) hash.add(id);
    for (const { versions, isCommit, expiredAt } of attempts)
      hash
        .add(versions[0]?.id ?? -1)
        .add(versions[1]?.id ?? -1)
        .add(Number(isCommit))
        .add(expiredAt);
  }
  const { history, running, budget } = state;
  for (const { command, key, afterTransactions, answer = '?' } of running ? [...history, running] : history)
    hash.add(command.charCodeAt(0)).add(key).add(afterTransactions).addText(answer);
  if (running !== undefined) {
    hash.add(running.ballot).add(running.asked).add(running.acceptedBy).add(running.newest.id);
    hash.add(running.proposed?.id ?? -1).add(Number(running.sawIntent));
  }
  hash
    .add(history.length)
    .add(state.lastClientBallot)
    .add(state.ledger.length)
    .add(Number(state.mayLackTraces));
  return hash.add(budget.crashes).add(budget.lostDisks).add(budget.repairs).value;
}
