/**
 * A model of the timestamp query on one key: rules Q1 to Q3 in docs/internals/consensus.md. It runs the production code of the query's tally
 * and of the acceptor.
 *
 * A coordinator's clock is arbitrary: a write may take any unused timestamp above those that its query has found. A message may be late or
 * lost, so a client may stop at any step. A replica that has lost its disk still stores writes, but reports no version until it is rebuilt.
 *
 * The invariant is the query's purpose: an acknowledged write supersedes every version that was acknowledged or read before it began.
 */

import type { NodeId, QuorumSettings } from '../../src/core/config.ts';
import {
  checkAccept,
  checkPlainWrite,
  checkPrepare,
  type AcceptorState,
} from '../../src/core/consensus/acceptor.ts';
import { Fingerprints } from '../../src/core/record/fingerprint.ts';
import { quorumSizes } from '../../src/node/quorum/quorum-sizes.ts';
import { TimestampTally } from '../../src/node/coordinator/timestamp-tally.ts';
import { toMask } from './linearizable.ts';
import { Fingerprint, type Model, type Step } from './search.ts';
import { dotAt } from './timestamps.ts';

export type QueryRule =
  | 'Q1 query'
  | 'Q1 quorum'
  | 'Q1 refusal'
  | 'Q2 skip'
  | 'Q2 round'
  | 'Q3 intact'
  | 'Q3 count'
  | 'Q3 clock';

export interface QueryConfiguration {
  readonly quorum: QuorumSettings;
  /** The coordinator of a `SET+round` takes the key to be under consensus, so that the write goes straight to Paxos. */
  readonly commands: readonly ('SET' | 'SET+round' | 'GET')[];
  readonly lostDisks: number;
  /** The number of replicas that are being rebuilt from the start. They have lost no version of the key. */
  readonly rebuilding: number;
}

/** Versions are identified by their timestamps. 0 means no version, and no promise. */
interface Replica {
  readonly time: number;
  readonly isConsensus: boolean;
  readonly promised: number;
  /** Defined while the replica is being rebuilt: a bit mask of the clients that were running when it lost its disk. */
  readonly lostDuring: number | undefined;
}

interface Client {
  readonly command: QueryConfiguration['commands'][number];
  readonly phase:
    | 'idle'
    | 'query'
    | 'write'
    | 'prepare'
    | 'accept'
    | 'read'
    | 'write back'
    | 'answered'
    | 'ended';
  /** The latest timestamp that had been acknowledged or read when the request began. */
  readonly floor: number;
  /** The latest timestamp in the replies so far, and later the write's own timestamp. */
  readonly time: number;
  /** Bit masks: the replicas that have replied in this phase, and those of them that were intact (query) or held `time` (read). */
  readonly replied: number;
  readonly counted: number;
}

interface State {
  readonly replicas: readonly Replica[];
  readonly clients: readonly Client[];
  /** A bit mask of the timestamps that have been issued. */
  readonly issued: number;
  readonly lostDisks: number;
}

const emptyReplica: Replica = { time: 0, isConsensus: false, promised: 0, lostDuring: undefined };
const noReplies = { replied: 0, counted: 0 } as const;
const ended = { phase: 'ended', floor: 0, time: 0, ...noReplies } as const;

export function timestampQueryModel(configuration: QueryConfiguration, removed?: QueryRule): Model<State> {
  const { quorum, commands, lostDisks, rebuilding } = configuration;
  return {
    initial: {
      replicas: Array.from({ length: quorum.n }, (_, at) =>
        at < rebuilding ? { ...emptyReplica, lostDuring: 0 } : emptyReplica,
      ),
      clients: commands.map((command) => ({ ...ended, command, phase: 'idle' })),
      issued: 0,
      lostDisks,
    },
    steps: (state) => [
      ...state.clients.flatMap((client, at) =>
        new ClientSteps({ state, client, at, configuration, removed }).all(),
      ),
      ...state.replicas.flatMap((replica, at) => diskSteps(state, replica, at)),
    ],
    fingerprint,
    violation,
  };
}

interface Context {
  readonly state: State;
  readonly client: Client;
  readonly at: number;
  readonly configuration: QueryConfiguration;
  readonly removed: QueryRule | undefined;
}

class ClientSteps {
  readonly #context: Context;
  readonly #steps: Step<State>[] = [];

  constructor(context: Context) {
    this.#context = context;
  }

  all(): readonly Step<State>[] {
    const { state, client } = this.#context;
    if (client.phase === 'idle') this.#begin();
    if (!isRunning(client)) return this.#steps;
    for (const [at, replica] of state.replicas.entries())
      if (!has(client.replied, at)) this.#ask(replica, at);
    this.#endPhase();
    // Only a rebuild can tell a request that has timed out from one that is slow.
    if (state.replicas.some(({ lostDuring = 0 }) => has(lostDuring, this.#context.at)))
      this.#add('times out', ended);
    return this.#steps;
  }

  #begin(): void {
    const { state, client, removed } = this.#context;
    const floor = Math.max(0, ...state.clients.map(({ phase, time }) => (phase === 'answered' ? time : 0)));
    if (client.command === 'GET') return this.#add('begins', { phase: 'read', floor });
    // Q2: a round needs no query, because the replicas refuse a ballot below their versions (A1).
    const skipsQuery = client.command === 'SET' ? removed === 'Q1 query' : removed !== 'Q2 skip';
    if (skipsQuery) this.#takeTimestamp(floor);
    else this.#add('begins', { phase: 'query', floor });
  }

  #takeTimestamp(floor: number): void {
    const { state, client, removed } = this.#context;
    const writeCount = state.clients.filter(({ command }) => command !== 'GET').length;
    for (let time = client.time + 1; time <= writeCount; time++) {
      if (has(state.issued, time)) continue;
      const issued = { issued: state.issued | (1 << time) };
      const changes = { floor, time, ...noReplies };
      if (client.command === 'SET+round')
        this.#add(`takes the ballot ${time}`, { ...changes, phase: 'prepare' }, issued);
      if (client.command === 'SET' || removed === 'Q2 round')
        this.#add(`takes the timestamp ${time} for a plain write`, { ...changes, phase: 'write' }, issued);
    }
  }

  /** A request of the current phase reaches a replica, and the reply returns. A refusal is like a lost reply. */
  #ask(replica: Replica, at: number): void {
    const { state, client } = this.#context;
    const { phase, time } = client;
    const isIntact = replica.lostDuring === undefined;
    const acceptor = toAcceptorState(replica);
    const store = (verb: string, changes: Partial<Replica>): void =>
      this.#add(
        `has ${time} ${verb} by replica ${at + 1}`,
        { replied: client.replied | (1 << at) },
        { replicas: state.replicas.with(at, { ...replica, ...changes }) },
      );
    if (phase === 'query') this.#query(replica, at);
    else if (phase === 'read' && isIntact) this.#read(replica, at);
    else if ((phase === 'write' || phase === 'write back') && checkPlainWrite(acceptor) === undefined)
      store('stored', { time: Math.max(replica.time, time) });
    else if (phase === 'prepare' && isIntact && checkPrepare(acceptor, dotAt(time)) === undefined)
      store('promised', { promised: time });
    else if (phase === 'accept' && checkAccept(acceptor, dotAt(time)) === undefined)
      store('accepted', { time, isConsensus: true, promised: 0 });
  }

  #query(replica: Replica, at: number): void {
    const { client, removed } = this.#context;
    const replied = client.replied | (1 << at);
    const counted = client.counted | (1 << at);
    if (replica.lostDuring !== undefined) {
      // Q3: like every message, the reply carries its sender's clock, which has passed the versions stored since the loss.
      const time = removed === 'Q3 clock' ? client.time : Math.max(client.time, replica.time);
      const changes = removed === 'Q3 intact' ? { replied, time, counted } : { replied, time };
      return this.#add(`hears that replica ${at + 1} may have lost the key`, changes);
    }
    const text = `hears that replica ${at + 1} holds ${replica.time}`;
    this.#add(text, { replied, counted, time: Math.max(client.time, replica.time) });
    // Q1: with the rule, the write is refused here, and has no further step.
    if (removed === 'Q1 refusal' && replica.time > client.time)
      this.#add(`${text}, which its clock cannot pass`, { replied, counted });
  }

  #read({ time }: Replica, at: number): void {
    const { client } = this.#context;
    const holders = (time > client.time ? 0 : client.counted) | (time < client.time ? 0 : 1 << at);
    this.#add(`reads ${time} from replica ${at + 1}`, {
      replied: client.replied | (1 << at),
      counted: holders,
      time: Math.max(client.time, time),
    });
  }

  #endPhase(): void {
    const { client, configuration } = this.#context;
    const { r, w } = configuration.quorum;
    const { prepare, accept } = quorumSizes(configuration.quorum);
    const { phase, time } = client;
    const replyCount = countBits(client.replied);
    const quorums: Partial<Record<Client['phase'], number>> = { write: w, 'write back': r, accept };
    if (phase === 'query' && this.#isQueryComplete()) this.#takeTimestamp(client.floor);
    else if (phase === 'prepare' && replyCount >= prepare)
      this.#add('has its promises', { phase: 'accept', ...noReplies });
    else if (phase === 'read' && replyCount >= r)
      this.#add(`chooses ${time}`, { phase: 'write back', replied: client.counted, counted: 0 });
    else if (replyCount >= (quorums[phase] ?? Infinity))
      this.#add(phase === 'write back' ? `returns ${time}` : 'is acknowledged', {
        phase: 'answered',
        ...noReplies,
      });
  }

  #isQueryComplete(): boolean {
    const { state, client, configuration, removed } = this.#context;
    const { quorum } = configuration;
    const replyCount = countBits(client.replied);
    if (removed === 'Q1 quorum') return replyCount >= Math.min(quorum.r, quorum.w) - 1;
    if (removed === 'Q3 count') return countBits(client.counted) >= Math.min(quorum.r, quorum.w);
    const replicaIds = state.replicas.map((_, at) => `n${at + 1}` as NodeId);
    const tally = new TimestampTally(quorum, replicaIds);
    for (const [at, id] of replicaIds.entries()) {
      if (!has(client.replied, at)) continue;
      // The tally asks only whether an answer is authoritative.
      const answer = new Fingerprints();
      if (has(client.counted, at)) answer.addAbsent();
      else answer.addUnknown();
      tally.add(id, answer);
    }
    return tally.countMissing(0, quorum.w) === 0;
  }

  #add(text: string, changes: Partial<Client>, others: Partial<State> = {}): void {
    const { state, client, at } = this.#context;
    this.#steps.push({
      next: { ...state, ...others, clients: state.clients.with(at, { ...client, ...changes }) },
      describe: () => `${nameClient(client, at)} ${text}`,
    });
  }
}

/** A rebuild ends only after the request timeout, so no request that has counted the lost copy is still running. */
function diskSteps(state: State, replica: Replica, at: number): readonly Step<State>[] {
  const { replicas, clients, lostDisks } = state;
  const running = toMask(clients, isRunning);
  if (replica.lostDuring === undefined) {
    if (lostDisks === 0) return [];
    const lost = replicas.with(at, { ...emptyReplica, lostDuring: running });
    const describe = (): string => `replica ${at + 1} loses its disk`;
    return [{ next: { ...state, replicas: lost, lostDisks: lostDisks - 1 }, describe }];
  }
  if ((replica.lostDuring & running) !== 0) return [];
  const { time, isConsensus } = replicas.reduce((newest, each) => (each.time > newest.time ? each : newest));
  const rebuilt = replicas.with(at, { ...emptyReplica, time, isConsensus });
  return [
    { next: { ...state, replicas: rebuilt }, describe: () => `replica ${at + 1} is rebuilt with ${time}` },
  ];
}

function toAcceptorState({ time, isConsensus, promised }: Replica): AcceptorState {
  return {
    stored: time === 0 ? undefined : { dot: dotAt(time), isConsensus, isIntent: false },
    promised: promised === 0 ? undefined : dotAt(promised),
    assumePromisedUpToMs: 0,
    floorMs: 0,
    cutoffMs: 0,
  };
}

function violation({ clients }: State): string | undefined {
  for (const [at, client] of clients.entries()) {
    const { command, phase, time, floor } = client;
    if (phase !== 'answered' || time >= floor) continue;
    const effect = command === 'GET' ? 'is stale' : 'is lost';
    return `${nameClient(client, at)} ${effect}: ${floor} was acknowledged or read before it began`;
  }
  return undefined;
}

/** Replicas are interchangeable, so they are hashed in sorted order, each with the clients that have counted it. */
function fingerprint({ replicas, clients, issued, lostDisks }: State): number {
  const hash = new Fingerprint().add(issued).add(lostDisks);
  const running = toMask(clients, isRunning);
  for (const { phase, floor, time } of clients) hash.addText(phase).add(floor).add(time);
  const replicaHashes = replicas.map(({ time, isConsensus, promised, lostDuring }, at) => {
    const each = new Fingerprint().add(time).add(Number(isConsensus)).add(promised);
    each.add(lostDuring === undefined ? -1 : lostDuring & running);
    for (const { replied, counted } of clients)
      each.add(Number(has(replied, at))).add(Number(has(counted, at)));
    return each;
  });
  for (const { low, high } of replicaHashes.toSorted((left, right) => left.value - right.value))
    hash.add(low).add(high);
  return hash.value;
}

function isRunning({ phase }: Client): boolean {
  return phase !== 'idle' && phase !== 'answered' && phase !== 'ended';
}

function nameClient({ command }: Client, at: number): string {
  return `${command} ${String.fromCharCode(97 + at)}`;
}

function has(mask: number, bit: number): boolean {
  return (mask & (1 << bit)) !== 0;
}

function countBits(mask: number): number {
  return mask === 0 ? 0 : (mask & 1) + countBits(mask >>> 1);
}
