/**
 * Key watches for blocking commands: notifies a waiting client when a key gets a new version, whichever node coordinated the write.
 *
 * The client's node sends a long poll to every replica. The poll carries the last known version, and the replica replies as soon as it
 * holds a different version. Because polls compare versions, and an acknowledged write is on a quorum of replicas, no change is missed,
 * even if it happens between two polls or while a replica restarts. A key that does not change costs only an occasional repeated poll.
 */

import type { NodeId } from '../../core/config.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import { Fingerprints, pushToken } from '../../core/record/fingerprint.ts';
import type { VersionDigest } from '../../core/record/record.ts';
import { textOfToken, type Token } from '../../core/ring/token.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { Clock } from '../../ports/clock.ts';
import type { PeerIdentity, Transport } from '../../ports/transport.ts';
import { everyEpoch } from '../../protocol/channel-messages.ts';
import type { MessageHeader } from '../../protocol/message-frame.ts';
import type { FingerprintsReply, Reply } from '../../protocol/messages.ts';
import type { WatchRequest } from '../../protocol/watch-message.ts';
import { replicaLimits } from '../replica-limits.ts';
import { RemoteCalls, type CallResult } from '../peers/rpc/remote-calls.ts';

export interface KeyWatchOptions {
  readonly id: NodeId;
  readonly incarnation: number;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly partitioner: Partitioner;
  readonly clockReading: () => HlcTime;
  readonly peerIncarnation: (peer: NodeId) => number | undefined;
  readonly replicasOf: (token: Token) => readonly NodeId[];
  /**
   * Whether a peer supports watch requests; nodes at compatibility level 1 don't. Returns undefined until the peer's first heartbeat
   * arrives.
   */
  readonly takesQuestions: (peer: NodeId) => boolean | undefined;
  /** Returns the fingerprints of the versions that the local store holds for these tokens. */
  readonly fingerprints: (tokens: readonly number[]) => MaybePromise<Fingerprints>;
}

/** A key that clients of this node watch. */
interface Watched {
  readonly token: Token;
  readonly listeners: Set<() => void>;
  /** The replicas that have a pending poll, each with the version that its poll carries. */
  readonly asked: Map<NodeId, Fingerprints>;
}

/** A long poll that this node has received and not yet answered. */
interface WatchQuestion extends Pick<WatchRequest, 'token' | 'known'> {
  readonly answer: (held: Fingerprints) => void;
}

export class KeyWatch {
  readonly #options: KeyWatchOptions;
  readonly #calls: RemoteCalls;
  /** The watched keys, indexed by the text form of their tokens. */
  readonly #watched = new Map<string, Watched>();
  /** For each replica, the watched keys whose polls could not be delivered, each with its last known version. */
  readonly #missed = new Map<NodeId, Map<Watched, Fingerprints>>();
  /** The polls that this node has not yet answered, indexed by the lower half of the key's token. */
  readonly #questions = new Map<number, Set<WatchQuestion>>();

  constructor(options: KeyWatchOptions) {
    this.#options = options;
    this.#calls = new RemoteCalls({ ...options, epoch: everyEpoch });
  }

  /**
   * Calls `onNews` when a replica holds a version other than `known`, and again for each further version. Returns a function that cancels
   * the watch. See `NodeApi.watch` for usage.
   */
  watch(key: Uint8Array, known: VersionDigest | undefined, onNews: () => void): () => void {
    const token = this.#options.partitioner.tokenOf(key);
    const name = textOfToken(token);
    const watched: Watched = this.#watched.get(name) ?? { token, listeners: new Set(), asked: new Map() };
    this.#watched.set(name, watched);
    watched.listeners.add(onNews);
    const fingerprint = fingerprintOf(known);
    const isBehind = [...watched.asked.values()].some((told) => !told.isSame(0, fingerprint));
    this.#askOwners(watched, fingerprint);
    // A replica has already reported a version other than `known`, so notify the new listener now.
    if (isBehind) void Promise.resolve().then(() => watched.listeners.has(onNews) && onNews());
    return () => {
      watched.listeners.delete(onNews);
      this.#dropIfUnused(watched);
    };
  }

  /** The number of keys with listeners or pending polls. */
  get size(): number {
    return this.#watched.size;
  }

  /** Polls the new replicas after a placement change. */
  moveTo(): void {
    for (const watched of this.#watched.values()) {
      if (watched.listeners.size > 0) this.#askOwners(watched, fingerprintOf(undefined));
    }
  }

  /** Called when a peer is up again. Resends the polls that could not be delivered while it was down. */
  onPeerUp(peer: NodeId): void {
    const missed = this.#missed.get(peer) ?? [];
    this.#missed.delete(peer);
    for (const [watched, known] of missed) {
      if (watched.listeners.size > 0 && !watched.asked.has(peer)) this.#ask(watched, peer, known);
    }
  }

  onDisconnected(peer: PeerIdentity): void {
    this.#calls.onDisconnected(peer);
  }

  onReply(from: PeerIdentity, header: MessageHeader, reply: Reply): void {
    this.#calls.onReply(from, header, reply);
  }

  /** Called when this node stores a new version of a key. */
  onVersion(token: Token): void {
    if (this.#questions.size === 0) return;
    for (const question of this.#questions.get(token.low) ?? []) this.#look(question);
  }

  /** Serves a long poll. Resolves when the local version of the key differs from `known`, or when the poll times out. */
  answer({ timeoutMs, token, known }: WatchRequest): Promise<FingerprintsReply> {
    return new Promise((resolve) => {
      const ofToken = this.#questions.get(token.low) ?? new Set();
      this.#questions.set(token.low, ofToken);
      const question: WatchQuestion = {
        token,
        known,
        answer: (fingerprints) => {
          cancelTimer();
          ofToken.delete(question);
          if (ofToken.size === 0 && this.#questions.get(token.low) === ofToken) {
            this.#questions.delete(token.low);
          }
          resolve({ kind: 'fingerprints', fingerprints });
        },
      };
      const cancelTimer = this.#options.clock.startTimer(timeoutMs, () => question.answer(known));
      // Register the poll before reading the store, so that a version that arrives during the read is not missed.
      ofToken.add(question);
      this.#look(question);
    });
  }

  #look({ token, known, answer }: WatchQuestion): void {
    const tokens: number[] = [];
    pushToken(tokens, token);
    const compare = (held: Fingerprints): void => {
      if (!held.isSame(0, known)) answer(held);
    };
    const held = this.#options.fingerprints(tokens);
    if (held instanceof Promise) void held.catch(unsureFingerprint).then(compare);
    else compare(held);
  }

  #askOwners(watched: Watched, known: Fingerprints): void {
    for (const replicaId of this.#options.replicasOf(watched.token)) {
      // A pending poll already reports the replica's next change, so no second poll is needed.
      if (!watched.asked.has(replicaId)) this.#ask(watched, replicaId, known);
    }
  }

  /**
   * Sends a long poll to one replica, and repeats it while the key has listeners.
   *
   * A poll stays pending until it times out, even after its last listener has left. Most watches are short, so a long timeout would let
   * abandoned polls pile up. The timeout therefore starts short, and is raised only if the key stays unchanged.
   */
  #ask(
    watched: Watched,
    replicaId: NodeId,
    known: Fingerprints,
    timeoutMs: number = replicaLimits.watchMsMin,
  ): void {
    const { id, replicasOf, takesQuestions } = this.#options;
    const { token, asked, listeners } = watched;
    const onResult = (result: CallResult): void => {
      asked.delete(replicaId);
      if (listeners.size === 0 || !replicasOf(token).includes(replicaId)) return this.#dropIfUnused(watched);
      switch (result.kind) {
        case 'fingerprints':
          this.#ask(
            watched,
            replicaId,
            result.fingerprints,
            result.fingerprints.isSame(0, known) ? this.#longPollMs : undefined,
          );
          if (!result.fingerprints.isSame(0, known)) for (const onNews of [...listeners]) onNews();
          return;
        case 'timeout':
          return this.#ask(watched, replicaId, known, this.#longPollMs);
        default: {
          const missed = this.#missed.get(replicaId) ?? new Map<Watched, Fingerprints>();
          this.#missed.set(replicaId, missed.set(watched, known));
        }
      }
    };
    this.#missed.get(replicaId)?.delete(watched);
    asked.set(replicaId, known);
    const request = { kind: 'watch', timeoutMs, token, known } as const;
    if (replicaId === id) void this.answer(request).then(onResult);
    else if (takesQuestions(replicaId) === undefined) onResult({ kind: 'unreachable' });
    else if (takesQuestions(replicaId) === false) {
      this.#options.clock.startTimer(replicaLimits.watchPollMs, () => {
        for (const onNews of [...listeners]) onNews();
        onResult({ kind: 'timeout' });
      });
    } else {
      const waitMs = timeoutMs + replicaLimits.watchReplyTimeoutMs;
      this.#calls.ask([replicaId], request, waitMs, (_, result) => onResult(result));
    }
  }

  /** The timeout of a poll for a key that has stayed unchanged. It grows with the number of watched keys. */
  get #longPollMs(): number {
    const { watchMsMin, watchesPerSecond } = replicaLimits;
    return Math.max(watchMsMin, Math.ceil((1_000 * this.#watched.size) / watchesPerSecond));
  }

  /** Forgets a key that has no listeners and no pending polls. Pending polls are reused by the next client that watches the key. */
  #dropIfUnused(watched: Watched): void {
    const { token, listeners, asked } = watched;
    if (listeners.size > 0 || asked.size > 0) return;
    this.#watched.delete(textOfToken(token));
    for (const missed of this.#missed.values()) missed.delete(watched);
  }
}

function fingerprintOf(version: VersionDigest | undefined): Fingerprints {
  const fingerprints = new Fingerprints();
  if (version === undefined) fingerprints.addNothing();
  else fingerprints.addVersion(version.dot, version.checksum);
  return fingerprints;
}

function unsureFingerprint(): Fingerprints {
  const fingerprints = new Fingerprints();
  fingerprints.addUnsure();
  return fingerprints;
}
