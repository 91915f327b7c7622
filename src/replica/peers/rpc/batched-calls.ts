/**
 * Batches RPCs, so that each peer receives one message even if the keys belong to different replica sets.
 *
 * Quorums, hints and hedging are tracked per replica set, so callers make one call per set. A nine-node cluster already has 84 sets. Calls
 * made inside `together` are queued, and are merged per peer when `together` returns (joined-request.ts). Each caller receives its part of
 * the reply. No call is delayed to wait for further calls. A call that is not merged is encoded once for all its peers.
 */

import type { NodeId } from '../../../core/config.ts';
import type { Request } from '../../../protocol/messages.ts';
import { isJoinable, JoinedRequest, type JoinableRequest, type JoiningTerms } from './joined-request.ts';
import type { CallResult, OnLateReply, OnResult, RemoteCalls } from './remote-calls.ts';

type DirectCalls = Pick<RemoteCalls, 'ask' | 'askOne' | 'flushAfter' | 'isOver' | 'isBehind'>;

/** The RPC interface that a node's components use. */
export interface PeerCalls extends DirectCalls {
  /** Runs `work`, and merges the reads, writes and prepares that it sends into one message per peer. */
  together(work: () => void): void;
}

interface Call {
  readonly peers: readonly NodeId[];
  readonly request: JoinableRequest;
  readonly timeoutMs: number;
  readonly onResult: OnResult;
  readonly onLateReply: OnLateReply | undefined;
}

/** The calls that are merged into one message, in the same order as their keys in that message. */
interface Batch {
  readonly peer: NodeId;
  readonly request: JoinedRequest;
  readonly calls: Call[];
}

export class BatchedCalls implements PeerCalls {
  readonly #calls: DirectCalls;
  readonly #terms: JoiningTerms;
  /** The calls queued by the running `together`; undefined outside it. */
  #queued: Call[] | undefined;

  constructor(calls: DirectCalls, terms: JoiningTerms) {
    this.#calls = calls;
    this.#terms = terms;
  }

  get isOver(): boolean {
    return this.#calls.isOver;
  }

  get isBehind(): boolean {
    return this.#calls.isBehind;
  }

  readonly ask: PeerCalls['ask'] = (peers, request, timeoutMs, onResult, onLateReply) => {
    if (this.#queued === undefined || !isJoinable(request))
      this.#calls.ask(peers, request, timeoutMs, onResult, onLateReply);
    else this.#queued.push({ peers, request, timeoutMs, onResult, onLateReply });
  };

  askOne(peer: NodeId, request: Request, timeoutMs: number): Promise<CallResult> {
    return this.#calls.askOne(peer, request, timeoutMs);
  }

  flushAfter(work: () => void): void {
    this.#calls.flushAfter(work);
  }

  together(work: () => void): void {
    if (this.#queued !== undefined) return work();
    const queued: Call[] = (this.#queued = []);
    try {
      work();
    } finally {
      this.#queued = undefined;
      if (queued.length > 1) this.#sendByPeer(queued);
      else for (const call of queued) this.#sendAlone(call, call.peers);
    }
  }

  /** Sends the calls, merged per peer. Batches are sent in the order of their first calls, so each peer receives the calls in order. */
  #sendByPeer(calls: readonly Call[]): void {
    const ofPeers = new Map<NodeId, Batch[]>();
    const begun = calls.map((call) => call.peers.flatMap((peer) => this.#addTo(ofPeers, peer, call)));
    calls.forEach((call, at) => {
      const alone: NodeId[] = [];
      for (const batch of begun[at] ?? []) {
        if (batch.calls.length === 1) alone.push(batch.peer);
        else this.#sendBatch(batch, call.timeoutMs);
      }
      if (alone.length > 0) this.#sendAlone(call, alone);
    });
  }

  /** Adds a call to a compatible batch for `peer`, or starts a new batch. Returns the batch only if it is new. */
  #addTo(ofPeers: Map<NodeId, Batch[]>, peer: NodeId, call: Call): Batch | readonly [] {
    const batches = ofPeers.get(peer);
    const last = batches?.findLast(({ request }) => request.isLike(call.request, call.timeoutMs));
    if (last?.request.add(call.request) === true) {
      last.calls.push(call);
      return none;
    }
    const batch = { peer, request: new JoinedRequest(call, this.#terms), calls: [call] };
    if (batches?.push(batch) === undefined) ofPeers.set(peer, [batch]);
    return batch;
  }

  #sendAlone({ request, timeoutMs, onResult, onLateReply }: Call, peers: readonly NodeId[]): void {
    this.#calls.ask(peers, request, timeoutMs, onResult, onLateReply);
  }

  #sendBatch({ peer, request, calls }: Batch, timeoutMs: number): void {
    // Also batch any hints and follow-up reads that the callbacks send.
    const onResult: OnResult = (_, result) =>
      this.together(() => request.split(result).forEach((share, at) => calls[at]?.onResult(peer, share)));
    const onLateReply: OnLateReply = (_, reply) =>
      request.split(reply).forEach((share, at) => calls[at]?.onLateReply?.(peer, share));
    const wantsLateReply = calls.some((call) => call.onLateReply !== undefined);
    this.#calls.ask([peer], request.joined(), timeoutMs, onResult, wantsLateReply ? onLateReply : undefined);
  }
}

const none = [] as const;
