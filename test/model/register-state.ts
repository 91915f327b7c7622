/**
 * The state of the register model: one key, its replicas, the versions on the network, and a few actors.
 *
 * Everything that refers to a replica is stored in that replica, so the fingerprint can ignore replica order (symmetry reduction).
 */

import type { AcceptorState } from '../../src/core/consensus/acceptor.ts';
import type { Dot } from '../../src/core/record/dot.ts';
import { Fingerprint } from './search.ts';
import { cutoffName, endOfTime, firstTime, nameOf } from './timestamps.ts';
import type { Version } from './versions.ts';

/**
 * `INCR` and `EXPIRE` append their client's name to the value, so a value shows what was applied. `REWRITE` is a round that changes
 * nothing: a failed condition, a recovery, or the renewal of a cached value.
 */
export type Command = 'SET' | 'DEL' | 'INCR' | 'EXPIRE' | 'REWRITE' | 'GET';

export interface Client {
  readonly command: Command;
  /** The prepared rounds that the client may run: first tries, retries, or rounds that finish a refused plain write. */
  readonly rounds: number;
  /** The client starts on the fast path, at any replica. */
  readonly isFast?: boolean;
  /** The plain write is hinted, and the hint's holder may run this many rounds. */
  readonly holderRounds?: number;
}

export interface Configuration {
  readonly replicas: number;
  /** What every replica holds at first. */
  readonly initial: 'nothing' | 'plain' | 'consensus';
  readonly clients: readonly Client[];
  /** A replica may crash while it has a promise in memory. Actors may die anywhere, in every configuration. */
  readonly crashes?: boolean;
  /** The key is in a cache whose cutoff rises once. */
  readonly evicts?: boolean;
  /** All hints are for one target at one holder, so they share a slot. */
  readonly sharesHintSlot?: boolean;
  /** Versions have no space for ancestors, as if many updates lay between any two of them. */
  readonly forgetsHistory?: boolean;
}

export interface Replica extends AcceptorState {
  readonly held: Version | undefined;
  /** The promise that survives a crash. `promised` is higher while a fast-path promise is in memory. */
  readonly promisedOnDisk: Dot | undefined;
  /** This field and the next three are bit masks of actors. Actors whose current prepare, accept or read this replica has granted. */
  readonly granted: number;
  /** Actors whose plain write this replica has taken, or whose read result it holds. */
  readonly took: number;
  /** Actors whose plain write this replica has refused as below its cutoff. */
  readonly evicted: number;
  /** Actors that took the fast path from this replica. */
  readonly hosts: number;
}

export type Mark = 'granted' | 'took' | 'evicted' | 'hosts';

/** A version that was sent. It may arrive at any replica, at any later time, any number of times or never. */
export interface Message {
  readonly path: 'plain' | 'accept' | 'fast';
  readonly version: Version;
  readonly sender: number;
  /** Some replica has stored it. From then on repair may carry it too. */
  readonly wasStored: boolean;
}

/** A version that a client has proposed, and its answer if that version takes effect. */
export interface Attempt {
  readonly dot: Dot;
  readonly answer: string;
}

/** The coordinator of a client's command, or the holder of a hint. */
export interface Actor extends Client {
  readonly name: string;
  /** For a hint's holder, the position of the writer. */
  readonly holdsFor: number | undefined;
  readonly phase: 'idle' | 'plain' | 'read' | 'prepare' | 'accept' | 'fast' | 'done';
  /** The actor's latest timestamp. */
  readonly ballot: Dot | undefined;
  /** The highest version and cutoff in the replies so far. */
  readonly base: Version | undefined;
  readonly cutoffMs: number;
  readonly attempts: readonly Attempt[];
  /** The answer once the current accept succeeds; undefined for `unknown`. */
  readonly outcome: string | undefined;
  /** The plain write that it coordinates, or whose hint it was given. */
  readonly write: Version | undefined;
  readonly holdsHint: boolean;
  /** See `Operation.after`. Undefined until the command begins. */
  readonly after: number | undefined;
  /** The value that an update or a read saw. A plain write has '' once a quorum or a round has taken it. */
  readonly answer: string | undefined;
  /** Whether a plain write was acknowledged, possibly by its hint alone. */
  readonly isAcknowledged: boolean;
}

export interface State {
  readonly replicas: readonly Replica[];
  readonly actors: readonly Actor[];
  /** In the order of their timestamps. */
  readonly messages: readonly Message[];
  /** All timestamps, in order. */
  readonly times: readonly number[];
  /** The cache's cutoff, which replicas learn one by one; 0 before it is set. */
  readonly cutoffMs: number;
  /** The highest `changedAt` of any version returned to a client so far. */
  readonly shownAt: number;
}

const phaseNumbers = { idle: 0, plain: 1, read: 2, prepare: 3, accept: 4, fast: 5, done: 6 } as const;

/** Leaves out what has no effect any more: versions that no replica would store, and timestamps that nothing refers to. */
export function fingerprint({ replicas, actors, messages, times, shownAt }: State): number {
  const hash = new Fingerprint().add(nameOf(shownAt));
  let inUse = (1 << nameOf(shownAt)) | (1 << nameOf(firstTime)) | (1 << cutoffName);
  let lowestMs = endOfTime;
  // A sum does not depend on the order of the replicas.
  let low = 0;
  let high = 0;
  for (const {
    held,
    promised,
    promisedOnDisk,
    lostPromisesMs,
    cutoffMs,
    granted,
    took,
    evicted,
    hosts,
  } of replicas) {
    const promise = nameOf(promised?.wallMs);
    const onDisk = nameOf(promisedOnDisk?.wallMs);
    const lost = nameOf(lostPromisesMs);
    const own = new Fingerprint()
      .add(held?.hash ?? 0)
      .add(promise | (onDisk << 5) | (lost << 10) | (nameOf(cutoffMs) << 15));
    own.add(granted | (took << 8) | (evicted << 16) | (hosts << 24)).add(0);
    low = (low + own.low) | 0;
    high = (high + own.high) | 0;
    inUse |= (held?.timeNames ?? 0) | (1 << promise) | (1 << onDisk) | (1 << lost);
    lowestMs = Math.min(lowestMs, Math.max(held?.wallMs ?? 0, cutoffMs));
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
