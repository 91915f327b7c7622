/**
 * The state of the register model: one key, its replicas, the versions in flight, and a few actors (coordinators and hint holders). A plain
 * write is a last-write-wins write that bypasses Paxos.
 *
 * Everything that refers to a replica is stored in that replica, so the fingerprint can ignore replica order (symmetry reduction).
 */

import type { AcceptorState } from '../../src/core/consensus/acceptor.ts';
import type { Dot } from '../../src/core/record/dot.ts';
import { Fingerprint } from './search.ts';
import { cutoffName, endOfTime, firstTime, nameOf } from './timestamps.ts';
import type { Version } from './versions.ts';

/**
 * A client's command. `INCR` and `EXPIRE` append the client's name to the value, so the value shows which commands were applied. `REWRITE`
 * is a Paxos round that leaves the value unchanged: a failed conditional write, a recovery, or the renewal of a cached value.
 */
export type Command = 'SET' | 'DEL' | 'INCR' | 'EXPIRE' | 'REWRITE' | 'GET';

export interface Client {
  readonly command: Command;
  /** The number of full Paxos rounds that the client may run: first attempts, retries, or rounds that complete a refused plain write. */
  readonly rounds: number;
  /** The client starts on the fast path, at any replica. */
  readonly isFast?: boolean;
  /** If set, a hint is stored for the client's plain write, and the hint's holder may run this many rounds. */
  readonly holderRounds?: number;
}

export interface Configuration {
  readonly replicas: number;
  /** The kind of version that every replica stores initially. */
  readonly initial: 'nothing' | 'plain' | 'consensus';
  readonly clients: readonly Client[];
  /** Whether a replica may crash and lose an in-memory promise. Actors may crash at any point, regardless of this flag. */
  readonly crashes?: boolean;
  /** Whether the key is in a cache. The cache's eviction cutoff advances once. */
  readonly evicts?: boolean;
  /** Whether all hints have the same holder and target replica, so that a later hint replaces an earlier one. */
  readonly sharesHintSlot?: boolean;
  /** Whether versions omit their ancestors, as if many updates had occurred between any two versions. */
  readonly forgetsHistory?: boolean;
}

export interface Replica extends AcceptorState {
  readonly stored: Version | undefined;
  /** The promise that survives a crash. `promised` is higher while a fast-path promise is in memory. */
  readonly promisedOnDisk: Dot | undefined;
  /** The actors whose current prepare, accept or read this replica has granted. This field and the next three are bit masks. */
  readonly granted: number;
  /** The actors whose plain write this replica has accepted, or whose read result it stores. */
  readonly took: number;
  /** The actors whose plain write this replica has refused for being below its eviction cutoff. */
  readonly evicted: number;
  /** The actors that ran the fast path with this replica as the proposer. */
  readonly hosts: number;
}

export type Mark = 'granted' | 'took' | 'evicted' | 'hosts';

/** A version that was sent. It may arrive at any replica, at any later time, any number of times or never. */
export interface Message {
  readonly path: 'plain' | 'accept' | 'fast';
  readonly version: Version;
  readonly sender: number;
  /** Whether any replica has stored the version. If so, repair may also deliver it. */
  readonly wasStored: boolean;
}

/** A version that a client has proposed, and the reply that the client receives if that version takes effect. */
export interface Attempt {
  readonly dot: Dot;
  readonly answer: string;
}

/** The coordinator of a client's command, or the holder of a hint. */
export interface Actor extends Client {
  readonly name: string;
  /** For a hint's holder, the index of the actor that issued the write. */
  readonly writerIndex: number | undefined;
  readonly phase: 'idle' | 'plain' | 'read' | 'prepare' | 'accept' | 'fast' | 'done';
  /** The actor's latest timestamp. */
  readonly ballot: Dot | undefined;
  /** The highest version in the replies so far. `cutoffMs` is the highest eviction cutoff in those replies. */
  readonly base: Version | undefined;
  readonly cutoffMs: number;
  readonly attempts: readonly Attempt[];
  /** The reply to send once the current accept phase succeeds; undefined if the outcome is unknown. */
  readonly outcome: string | undefined;
  /** The plain write that this actor coordinates, or for which it was given a hint. */
  readonly write: Version | undefined;
  readonly holdsHint: boolean;
  /** See `Operation.after`. Undefined until the command begins. */
  readonly after: number | undefined;
  /**
   * The client's reply: the value that an update or read saw. For a plain write, it is '' once a quorum has stored the write or a Paxos
   * round has applied it.
   */
  readonly answer: string | undefined;
  /** Whether the plain write was acknowledged to the client, possibly only because its hint was stored. */
  readonly isAcknowledged: boolean;
}

export interface State {
  readonly replicas: readonly Replica[];
  readonly actors: readonly Actor[];
  /** All versions sent so far, in timestamp order. */
  readonly messages: readonly Message[];
  /** All timestamps, in order. */
  readonly times: readonly number[];
  /** The cache's eviction cutoff, which replicas learn one by one; 0 until it is set. */
  readonly cutoffMs: number;
  /** The highest `changedAt` of any version returned to a client so far. */
  readonly observedAt: number;
}

const phaseNumbers = { idle: 0, plain: 1, read: 2, prepare: 3, accept: 4, fast: 5, done: 6 } as const;

/** Hashes a state. Omits the parts that can no longer have an effect: versions that no replica would store, and unreferenced timestamps. */
export function fingerprint({ replicas, actors, messages, times, observedAt }: State): number {
  const hash = new Fingerprint().add(nameOf(observedAt));
  let inUse = (1 << nameOf(observedAt)) | (1 << nameOf(firstTime)) | (1 << cutoffName);
  let lowestMs = endOfTime;
  // Add up the replicas' hashes, so that the result does not depend on replica order.
  let low = 0;
  let high = 0;
  for (const {
    stored,
    promised,
    promisedOnDisk,
    assumePromisedUpToMs,
    cutoffMs,
    granted,
    took,
    evicted,
    hosts,
  } of replicas) {
    const promise = nameOf(promised?.wallMs);
    const onDisk = nameOf(promisedOnDisk?.wallMs);
    const lost = nameOf(assumePromisedUpToMs);
    const replicaHash = new Fingerprint()
      .add(stored?.hash ?? 0)
      .add(promise | (onDisk << 5) | (lost << 10) | (nameOf(cutoffMs) << 15));
    replicaHash.add(granted | (took << 8) | (evicted << 16) | (hosts << 24)).add(0);
    low = (low + replicaHash.low) | 0;
    high = (high + replicaHash.high) | 0;
    inUse |= (stored?.timeNames ?? 0) | (1 << promise) | (1 << onDisk) | (1 << lost);
    lowestMs = Math.min(lowestMs, Math.max(stored?.wallMs ?? 0, cutoffMs));
  }
  hash.add(low).add(high);
  for (const { version, wasStored } of messages) {
    if (version.wallMs < lowestMs) continue;
    hash.add(wasStored ? version.hash : ~version.hash);
    inUse |= version.timeNames;
  }
  for (const {
    phase,
    rounds,
    ballot,
    base,
    cutoffMs,
    attempts,
    outcome,
    write,
    holdsHint,
    isAcknowledged,
    after,
    answer,
  } of actors) {
    hash
      .add(
        phaseNumbers[phase] | (Number(holdsHint) << 3) | (Number(isAcknowledged) << 4) | ((after ?? -1) << 5),
      )
      .addText(answer ?? '?');
    inUse |= write?.timeNames ?? 0;
    if (phase === 'done' || phase === 'idle') continue;
    hash
      .add(rounds | (nameOf(cutoffMs) << 2))
      .add(base?.hash ?? 0)
      .addText(outcome ?? '?');
    inUse |= (base?.timeNames ?? 0) | (1 << nameOf(ballot?.wallMs));
    for (const attempt of attempts) {
      hash.add(nameOf(attempt.dot.wallMs)).addText(attempt.answer);
      inUse |= 1 << nameOf(attempt.dot.wallMs);
    }
  }
  for (const time of times) if ((inUse & (1 << nameOf(time))) !== 0) hash.add(nameOf(time));
  return hash.value;
}
