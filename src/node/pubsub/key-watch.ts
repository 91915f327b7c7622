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
import type { VersionFingerprint } from '../../core/record/record.ts';
import { formatToken, type Token } from '../../core/ring/token.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { Clock } from '../../ports/clock.ts';
import type { PeerIdentity, Transport } from '../../ports/transport.ts';
import { anyEpoch } from '../../protocol/pubsub-messages.ts';
import type { MessageHeader } from '../../protocol/message-frame.ts';
import type { FingerprintsReply, Reply } from '../../protocol/messages.ts';
import type { WatchRequest } from '../../protocol/watch-message.ts';
import { replicaLimits } from '../base/replica-limits.ts';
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
  /** Whether the peer has replied to a heartbeat. */
  readonly hasStatus: (peer: NodeId) => boolean;
  /** Returns the fingerprints of the versions that the local store holds for these tokens. */
  readonly readFingerprints: (tokens: readonly number[]) => MaybePromise<Fingerprints>;
}

/** A key that clients of this node watch. */
interface WatchedKey {
  readonly token: Token;
  readonly listeners: Set<() => void>;
  /** The replicas that have a pending poll, each with the version that its poll carries. */
  readonly pendingPolls: Map<NodeId, Fingerprints>;
}

/** A long poll that this node has received and not yet answered. */
interface IncomingPoll extends Pick<WatchRequest, 'token' | 'known'> {
  readonly respond: (current: Fingerprints) => void;
}

export class KeyWatch {
  readonly #options: KeyWatchOptions;
  readonly #rpc: RemoteCalls;
  /** The watched keys, indexed by the text form of their tokens. */
  readonly #watchedKeys = new Map<string, WatchedKey>();
  /** For each replica, the watched keys whose polls could not be delivered, each with its last known version. */
  readonly #undeliveredPolls = new Map<NodeId, Map<WatchedKey, Fingerprints>>();
  /** The polls that this node has not yet answered, indexed by the lower half of the key's token. */
  readonly #incomingPolls = new Map<number, Set<IncomingPoll>>();

  constructor(options: KeyWatchOptions) {
    this.#options = options;
    this.#rpc = new RemoteCalls({ ...options, epoch: anyEpoch });
  }

  /**
   * Calls `onChange` when a replica holds a version other than `knownVersion`, and again for each further version. Returns a function that cancels
   * the watch. See `NodeApi.watch` for usage.
   */
  watch(key: Uint8Array, knownVersion: VersionFingerprint | undefined, onChange: () => void): () => void {
    const token = this.#options.partitioner.tokenOf(key);
    const tokenId = formatToken(token);
    const watchedKey: WatchedKey = this.#watchedKeys.get(tokenId) ?? {
      token,
      listeners: new Set(),
      pendingPolls: new Map(),
    };
    this.#watchedKeys.set(tokenId, watchedKey);
    watchedKey.listeners.add(onChange);
    const fingerprint = toFingerprints(knownVersion);
    const hasMissedChange = [...watchedKey.pendingPolls.values()].some(
      (reported) => !reported.equalsAt(0, fingerprint),
    );
    this.#pollReplicas(watchedKey, fingerprint);
    // A replica has already reported a version other than `knownVersion`, so notify the new listener now.
    if (hasMissedChange) void Promise.resolve().then(() => watchedKey.listeners.has(onChange) && onChange());
    return () => {
      watchedKey.listeners.delete(onChange);
      this.#dropIfUnused(watchedKey);
    };
  }

  /** The number of keys with listeners or pending polls. */
  get size(): number {
    return this.#watchedKeys.size;
  }

  /** Polls the new replicas after a placement change. */
  onPlacementChange(): void {
    for (const watchedKey of this.#watchedKeys.values()) {
      if (watchedKey.listeners.size > 0) this.#pollReplicas(watchedKey, toFingerprints(undefined));
    }
  }

  /** Called when a peer is up again. Resends the polls that could not be delivered while it was down. */
  onPeerUp(peer: NodeId): void {
    const undeliveredPolls = this.#undeliveredPolls.get(peer) ?? [];
    this.#undeliveredPolls.delete(peer);
    for (const [watchedKey, knownVersion] of undeliveredPolls) {
      if (watchedKey.listeners.size > 0 && !watchedKey.pendingPolls.has(peer))
        this.#poll(watchedKey, peer, knownVersion);
    }
  }

  onDisconnected(peer: PeerIdentity): void {
    this.#rpc.onDisconnected(peer);
  }

  onReply(from: PeerIdentity, header: MessageHeader, reply: Reply): void {
    this.#rpc.onReply(from, header, reply);
  }

  /** Whether a client of any node may be waiting for this replica's next version of the key. */
  isPolled(token: Token): boolean {
    return this.#incomingPolls.has(token.low);
  }

  /** Called when this node stores a new version of a key. */
  onVersion(token: Token): void {
    const polls = this.#incomingPolls.get(token.low);
    if (polls !== undefined) for (const poll of polls) this.#checkPoll(poll);
  }

  /** Serves a long poll. Resolves when the local version of the key differs from `known`, or when the poll times out. */
  handle({ timeoutMs, token, known: knownVersion }: WatchRequest): Promise<FingerprintsReply> {
    return new Promise((resolve) => {
      const polls = this.#incomingPolls.get(token.low) ?? new Set();
      this.#incomingPolls.set(token.low, polls);
      const poll: IncomingPoll = {
        token,
        known: knownVersion,
        respond: (fingerprints) => {
          cancelTimer();
          polls.delete(poll);
          if (polls.size === 0 && this.#incomingPolls.get(token.low) === polls) {
            this.#incomingPolls.delete(token.low);
          }
          resolve({ kind: 'fingerprints', fingerprints });
        },
      };
      const cancelTimer = this.#options.clock.startTimer(timeoutMs, () => poll.respond(knownVersion));
      // Register the poll before reading the store, so that a version that arrives during the read is not missed.
      polls.add(poll);
      this.#checkPoll(poll);
    });
  }

  #checkPoll({ token, known: knownVersion, respond }: IncomingPoll): void {
    const tokens: number[] = [];
    pushToken(tokens, token);
    const compare = (current: Fingerprints): void => {
      if (!current.equalsAt(0, knownVersion)) respond(current);
    };
    const current = this.#options.readFingerprints(tokens);
    if (current instanceof Promise) void current.catch(createUnknownFingerprint).then(compare);
    else compare(current);
  }

  #pollReplicas(watchedKey: WatchedKey, knownVersion: Fingerprints): void {
    for (const replicaId of this.#options.replicasOf(watchedKey.token)) {
      // A pending poll already reports the replica's next change, so no second poll is needed.
      if (!watchedKey.pendingPolls.has(replicaId)) this.#poll(watchedKey, replicaId, knownVersion);
    }
  }

  /**
   * Sends a long poll to one replica, and repeats it while the key has listeners.
   *
   * A poll stays pending until it times out, even after its last listener has left. Most watches are short, so a long timeout would let
   * abandoned polls pile up. The timeout therefore starts short, and is raised only if the key stays unchanged.
   */
  #poll(
    watchedKey: WatchedKey,
    replicaId: NodeId,
    knownVersion: Fingerprints,
    timeoutMs: number = replicaLimits.watchRepollMsMin,
  ): void {
    const { id, replicasOf, hasStatus } = this.#options;
    const { token, pendingPolls, listeners } = watchedKey;
    const onResult = (result: CallResult): void => {
      pendingPolls.delete(replicaId);
      if (listeners.size === 0 || !replicasOf(token).includes(replicaId))
        return this.#dropIfUnused(watchedKey);
      switch (result.kind) {
        case 'fingerprints':
          this.#poll(
            watchedKey,
            replicaId,
            result.fingerprints,
            result.fingerprints.equalsAt(0, knownVersion) ? this.#longPollMs : undefined,
          );
          if (!result.fingerprints.equalsAt(0, knownVersion))
            for (const onChange of [...listeners]) onChange();
          return;
        case 'timeout':
          return this.#poll(watchedKey, replicaId, knownVersion, this.#longPollMs);
        default: {
          const undeliveredPolls =
            this.#undeliveredPolls.get(replicaId) ?? new Map<WatchedKey, Fingerprints>();
          this.#undeliveredPolls.set(replicaId, undeliveredPolls.set(watchedKey, knownVersion));
        }
      }
    };
    this.#undeliveredPolls.get(replicaId)?.delete(watchedKey);
    pendingPolls.set(replicaId, knownVersion);
    const request = { kind: 'watch', timeoutMs, token, known: knownVersion } as const;
    if (replicaId === id) void this.handle(request).then(onResult);
    else if (!hasStatus(replicaId)) onResult({ kind: 'unreachable' });
    else {
      const waitMs = timeoutMs + replicaLimits.watchReplyTimeoutMs;
      this.#rpc.call([replicaId], request, waitMs, (_, result) => onResult(result));
    }
  }

  /** The timeout of a poll for a key that has stayed unchanged. It grows with the number of watched keys. */
  get #longPollMs(): number {
    const { watchRepollMsMin, watchesPerSecond } = replicaLimits;
    return Math.max(watchRepollMsMin, Math.ceil((1_000 * this.#watchedKeys.size) / watchesPerSecond));
  }

  /** Forgets a key that has no listeners and no pending polls. Pending polls are reused by the next client that watches the key. */
  #dropIfUnused(watchedKey: WatchedKey): void {
    const { token, listeners, pendingPolls } = watchedKey;
    if (listeners.size > 0 || pendingPolls.size > 0) return;
    this.#watchedKeys.delete(formatToken(token));
    for (const undeliveredPolls of this.#undeliveredPolls.values()) undeliveredPolls.delete(watchedKey);
  }
}

function toFingerprints(version: VersionFingerprint | undefined): Fingerprints {
  const fingerprints = new Fingerprints();
  if (version === undefined) fingerprints.addAbsent();
  else fingerprints.addVersion(version.dot, version.checksum);
  return fingerprints;
}

function createUnknownFingerprint(): Fingerprints {
  const fingerprints = new Fingerprints();
  fingerprints.addUnknown();
  return fingerprints;
}
