/**
 * Writes a human-readable log of one key: each client operation, message, merge and fault, in the order of virtual time.
 *
 * A failing seed is run again with a narrator; since runs are deterministic, the log shows exactly what happened.
 */

import { equalBytes } from '../core/bytes/bytes.ts';
import type { NodeId } from '../core/config.ts';
import { formatDot } from '../core/record/dot.ts';
import { tokenWords } from '../core/record/fingerprint.ts';
import { keyView } from '../core/record/key-bytes.ts';
import type { VersionFingerprint } from '../core/record/record.ts';
import { murmurHash } from '../core/ring/token.ts';
import { murmur3 } from '../core/ring/partitioner.ts';
import { decodeMessage } from '../protocol/message-codec.ts';
import type { Message, Reply, Request } from '../protocol/messages.ts';
import type { Scheduler } from './kernel/scheduler.ts';

/** Maximum number of lines to keep. The oldest lines are dropped first, because the failure being investigated is at the end. */
const linesMax = 400;
/** Maximum number of consecutive lines for the same log event from the same node. */
const repeatsMax = 2;

export class Narrator {
  readonly #key: Uint8Array;
  readonly #lines: string[] = [];
  /** The ids of requests about the key. Replies do not name the key, so they are recognised by these ids. */
  readonly #requestIds = new Set<string>();
  #scheduler: Scheduler | undefined;
  #lastEventLabel = '';
  #repeatCount = 0;

  constructor(key: Uint8Array) {
    this.#key = key;
  }

  /** Called when a run starts; the log takes its timestamps from this scheduler. */
  begin(scheduler: Scheduler): void {
    this.#scheduler = scheduler;
  }

  get lines(): readonly string[] {
    return this.#lines;
  }

  isTracked(key: Uint8Array): boolean {
    return equalBytes(key, this.#key);
  }

  log(line: string): void {
    const micros = this.#scheduler?.nowMicros ?? 0;
    this.#lines.push(`${(micros / 1000).toFixed(3).padStart(12)} ms  ${line}`);
    if (this.#lines.length > linesMax) this.#lines.shift();
  }

  /** Adds a line from a node's log, and collapses repeated events. */
  logNodeEvent(node: NodeId, event: string, message: string): void {
    const eventLabel = `${node} says ${event}`;
    this.#repeatCount = eventLabel === this.#lastEventLabel ? this.#repeatCount + 1 : 0;
    this.#lastEventLabel = eventLabel;
    if (this.#repeatCount < repeatsMax) this.log(`${eventLabel}: ${message}`);
    else if (this.#repeatCount === repeatsMax) this.log(`${eventLabel} (further repeats omitted)`);
  }

  logFrame(event: string, from: NodeId, to: NodeId, frame: Uint8Array): void {
    const message = decodeMessage(frame, murmur3);
    const id = `${message.header.incarnation}/${message.header.sequence}`;
    const text = this.#describe(message, `${message.type === 'request' ? from : to}/${id}`);
    if (text !== undefined) this.log(`${from} → ${to} ${event}: ${text} (${id})`);
  }

  #describe(message: Message, id: string): string | undefined {
    if (message.type === 'reply') {
      return this.#requestIds.has(id) ? this.#describeReply(message.reply) : undefined;
    }
    const text = this.#describeRequest(message.request);
    if (text !== undefined) this.#requestIds.add(id);
    return text;
  }

  /** Describes a request, or returns undefined if it does not involve the key. */
  #describeRequest(request: Request): string | undefined {
    switch (request.kind) {
      case 'get':
      case 'get-mixed':
        return request.keys.some((key) => this.isTracked(keyView(key))) ? 'get' : undefined;
      case 'get-fingerprints': {
        // The lower half of a token is the same for all partitioners.
        const { low } = murmurHash(this.#key);
        const isRequested = request.tokens.some(
          (word, index) => index % tokenWords === 1 && word === (low | 0),
        );
        return isRequested ? 'get fingerprint' : undefined;
      }
      case 'put': {
        const record = request.run.records.find(({ key }) => this.isTracked(key));
        if (record === undefined) return undefined;
        const target = request.hintFor === undefined ? '' : ` as a hint for ${request.hintFor}`;
        return `put ${describeVersion(record.version)}${target}`;
      }
      case 'claim': {
        const prepare = request.run.records.find(({ key }) => this.isTracked(key));
        return prepare && `claim ${describeVersion(prepare.version)}`;
      }
      default:
        return undefined;
    }
  }

  #describeReply(reply: Reply): string {
    switch (reply.kind) {
      case 'got':
      case 'got-mixed': {
        const record = reply.records.find(
          (candidate) => candidate !== undefined && this.isTracked(candidate.key),
        );
        return record === undefined ? 'no record' : `record ${describeVersion(record.version)}`;
      }
      case 'stored': {
        const [refusal] = reply.refusals;
        return refusal === undefined ? 'stored' : `stored, except for ${refusal.code}: ${refusal.message}`;
      }
      case 'claimed': {
        const [refusal] = reply.refusals;
        const record = reply.records.find(
          (candidate) => candidate !== undefined && this.isTracked(candidate.key),
        );
        const candidate = record === undefined ? 'no record' : describeVersion(record.version);
        return refusal === undefined ? `granted on ${candidate}` : `${refusal.code}: ${refusal.message}`;
      }
      case 'refused':
        return `refused ${reply.code}: ${reply.message}`;
      default:
        return reply.kind;
    }
  }
}

/** Formats a version as its id, with a prefix if it is a tombstone. */
export function describeVersion(fingerprint: VersionFingerprint): string {
  return `${fingerprint.tombstone ? 'tombstone ' : ''}${formatDot(fingerprint.dot)}`;
}
