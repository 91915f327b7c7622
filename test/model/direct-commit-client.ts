/**
 * The client in the model of direct commits. It runs one command after another, each on either key, and asks the replicas one at a time. It
 * may give up at any step, and its last messages are then lost. The other key of its `MULTI` is outside the model.
 */

import * as acceptor from '../../src/core/consensus/acceptor.ts';
import {
  answeredTransactions,
  at,
  ballotAbove,
  highestBallot,
  initialVersion,
  keys,
  nodes,
  toDot,
  toVersion,
  withPromise,
  withVersion,
  type Command,
  type Key,
  type Replica,
  type RunningOperation,
  type State,
  type Version,
} from './direct-commit-state.ts';

/** The replicas as the client sees them. */
export interface Cluster {
  readonly commands: readonly Command[];
  readonly inheritsTags: boolean;
  acceptorOf(state: State, node: number, key: Key): acceptor.AcceptorState | undefined;
  answersRead(state: State, node: number, key: Key): boolean;
  add(next: State, text: string): void;
}

const clientActor = 3;

export function clientSteps(state: State, cluster: Cluster): void {
  const { running, history } = state;
  if (running === undefined) {
    const command = cluster.commands[history.length];
    if (command !== undefined) for (const key of keys) begin(state, cluster, command, key);
    return;
  }
  if (running.command !== 'GET') cluster.add(end(state, running, undefined), 'the client gives up');
  if (running.command === 'MULTI' && isQuorum(running.acceptedBy)) {
    const committed = end({ ...state, ledger: 'committed' }, running, running.newest.value);
    if (state.ledger === 'none') cluster.add(committed, 'the client commits');
    return;
  }
  for (const node of nodes) {
    if (running.proposed === undefined) ask(state, cluster, running, node);
    else write(state, cluster, { ...running, proposed: running.proposed }, node);
  }
}

/** The image of an intent that its transaction record selects, under the intent's ballot. */
export function resolveIntent({ ledger }: State, version: Version): Version {
  if (!version.isIntent) return version;
  return toVersion({
    ...version,
    isIntent: false,
    value: version.value + (ledger === 'committed' ? 'm' : ''),
  });
}

/** An operation begins with its first answer, since an earlier start would only allow more serial orders. */
function begin(state: State, cluster: Cluster, command: Command, key: Key): void {
  const isRound = command !== 'GET' && command !== 'SET';
  const ballot = isRound
    ? ballotAbove(Math.max(highestBallot(state), state.lastClientBallot), clientActor)
    : 0;
  const running: RunningOperation = {
    ...{ command, key, afterTransactions: answeredTransactions(state), answer: undefined },
    ...{ ballot, asked: 0, acceptedBy: 0, newest: initialVersion, proposed: undefined, sawIntent: false },
  };
  const begun = { ...state, lastClientBallot: Math.max(ballot, state.lastClientBallot) };
  for (const node of nodes) ask(begun, cluster, running, node);
}

/** The first phase: a read, a timestamp query (Q1) or a prepare. */
function ask(state: State, cluster: Cluster, running: RunningOperation, node: number): void {
  const { command, key, ballot } = running;
  const own = cluster.acceptorOf(state, node, key);
  const isAnswered =
    ballot === 0
      ? cluster.answersRead(state, node, key)
      : own !== undefined && acceptor.checkPrepare(own, toDot(ballot)) === undefined;
  if (!isAnswered || (running.asked & (1 << node)) !== 0) return;
  const replica = at(state.replicas, node);
  const stored = replica.stored[key];
  const asked = {
    ...running,
    asked: running.asked | (1 << node),
    newest: stored.ballot > running.newest.ballot ? stored : running.newest,
    sawIntent: running.sawIntent || stored.isIntent,
  };
  const next = withReplica(state, node, withPromise(replica, key, ballot));
  const text = `n${node + 1} answers ${command} ${'xy'.charAt(key)} with "${stored.value}"`;
  if (running.asked === 0) return cluster.add({ ...next, running: asked }, text);
  if (command !== 'GET') return cluster.add(propose(next, cluster, asked), text);
  if (stored === running.newest)
    return cluster.add(end(next, asked, resolveIntent(next, stored).value), text);
  const acceptedBy = stored === asked.newest ? 1 << node : running.asked;
  cluster.add({ ...next, running: { ...asked, asked: 0, acceptedBy, proposed: asked.newest } }, text);
}

function propose(state: State, cluster: Cluster, running: RunningOperation): State {
  const { command, ballot, newest, sawIntent } = running;
  const common = { ...running, asked: 0, sawIntent: false };
  if (command === 'SET') {
    const timestamp = ballotAbove(Math.max(newest.ballot, state.lastClientBallot), clientActor);
    const proposed = toVersion({
      ballot: timestamp,
      isConsensus: false,
      isIntent: false,
      value: 's',
      tag: 0,
    });
    return {
      ...state,
      lastClientBallot: timestamp,
      running: { ...common, newest: initialVersion, proposed },
    };
  }
  const resolved: State = sawIntent && state.ledger === 'none' ? { ...state, ledger: 'aborted' } : state;
  const base = resolveIntent(resolved, newest);
  const proposed = toVersion({
    ballot,
    isConsensus: true,
    isIntent: command === 'MULTI',
    value: base.value + (command === 'APPEND' ? 'a' : ''),
    tag: cluster.inheritsTags && command !== 'FORGET' ? base.tag : 0,
  });
  const mayLackTraces = state.mayLackTraces || command === 'FORGET';
  return { ...resolved, mayLackTraces, running: { ...common, newest: base, proposed } };
}

/** The second phase: a write-back, a plain write or an accept. */
function write(
  state: State,
  cluster: Cluster,
  running: RunningOperation & { readonly proposed: Version },
  node: number,
): void {
  const { command, key, proposed, newest } = running;
  const own = cluster.acceptorOf(state, node, key);
  if (own === undefined || (running.acceptedBy & (1 << node)) !== 0) return;
  const nack =
    command === 'GET'
      ? acceptor.checkWriteBack(own, proposed)
      : command === 'SET'
        ? acceptor.checkPlainWrite(own)
        : acceptor.checkAccept(own, proposed.dot);
  if (nack !== undefined) return;
  const next = withReplica(state, node, withVersion(at(state.replicas, node), key, proposed));
  const acceptedBy = running.acceptedBy | (1 << node);
  const text = `n${node + 1} stores ${'xy'.charAt(key)} = "${proposed.value}" at ${proposed.ballot}`;
  if (isQuorum(acceptedBy) && command !== 'MULTI')
    cluster.add(end(next, running, resolveIntent(next, newest).value), text);
  else cluster.add({ ...next, running: { ...running, acceptedBy } }, text);
}

function isQuorum(mask: number): boolean {
  return (mask & (mask - 1)) !== 0;
}

function withReplica(state: State, node: number, replica: Replica): State {
  return { ...state, replicas: state.replicas.with(node, replica) };
}

function end(
  state: State,
  { command, key, afterTransactions }: RunningOperation,
  answer: string | undefined,
): State {
  return {
    ...state,
    running: undefined,
    history: [...state.history, { command, key, afterTransactions, answer }],
  };
}
