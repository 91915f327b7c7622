/**
 * Describes the messages of client requests in the terms of docs/internals/consensus.md, one line each.
 *
 * A timestamp or ballot is shown as t1, t2, …, in the order in which the messages first mention it. The transaction records of a node are shown
 * as `ledger(n1)`, whichever of that node's ledgers holds them.
 */

import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { Fingerprints } from '../../core/record/fingerprint.ts';
import { keyView, type KeyBytes } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { decodeIntent } from '../../core/record/write-intent.ts';
import { decodeLedger, isLedgerKey, parseLedgerNode } from '../../core/transactions/ledger.ts';
import type { PutRequest, RefusedRecord, Reply, Request } from '../../protocol/messages.ts';

const shownKinds = [
  'put',
  'claim',
  'get',
  'get-fingerprints',
  'get-mixed',
  'take-lease',
  'end-lease',
  'ask-grant',
  'commit',
  'inquire',
] as const satisfies readonly Request['kind'][];

export type ShownRequest = Request & { readonly kind: (typeof shownKinds)[number] };

/** Whether a request belongs to a read, a write or an atomic update, and not to a background task. */
export function isShown(request: Request): request is ShownRequest {
  return shownKinds.some((kind) => kind === request.kind);
}

/** A version's value. An intent is shown with its before-image and its after-image. */
export function describeContent(record: StoredRecord | undefined): string {
  if (record === undefined) return 'nothing';
  if (record.version.tombstone) return 'tombstone';
  if (!record.isIntent) return new TextDecoder().decode(record.version.value);
  const { before, after } = decodeIntent(record);
  return `intent(${describeContent(before)}, ${describeContent(after)})`;
}

export class MessageDescriber {
  /** The times that have been mentioned. Fingerprints do not tell the node that has issued a timestamp. */
  readonly #times: (HlcTime & Partial<Dot>)[] = [];

  /** Describes `reply` or, if there is none, the request itself. */
  describe(request: ShownRequest, reply: Reply | undefined): string {
    return reply === undefined ? this.#describeRequest(request) : this.#describeReply(request, reply);
  }

  #describeRequest(request: ShownRequest): string {
    switch (request.kind) {
      case 'put':
        return `${choosePutVerb(request)} ${this.#listVersions(request.run.records)}`;
      case 'claim':
        return `prepare ${request.run.records.map((record) => `${nameKey(record)} at ${this.#nameTime(record)}`).join(', ')}`;
      case 'get':
        return `read ${request.keys.map(nameKey).join(', ')}`;
      case 'get-fingerprints':
        return 'which version?';
      case 'get-mixed':
        return `read ${request.keys.map(nameKey).join(', ')}; which version of the others?`;
      case 'take-lease':
        return 'take lease';
      case 'end-lease':
        return 'release lease';
      case 'ask-grant':
        return 'ask for the grant of direct commits';
      case 'commit':
        return `commit directly at ${this.#nameTime(request.entry)}`;
      case 'inquire':
        return `ask for the traces of ${request.prepares.map(nameKey).join(', ')}`;
    }
  }

  #describeReply(request: ShownRequest, reply: Reply): string {
    if (reply.kind === 'stored') {
      const isPaxos = request.kind !== 'put' || request.run.records.some(({ isConsensus }) => isConsensus);
      return describeRefusals(reply.refusals) ?? (isPaxos ? 'accepted' : 'stored');
    }
    if (reply.kind === 'claimed')
      return describeRefusals(reply.refusals) ?? `promised; has ${this.#listVersions(reply.records)}`;
    if (reply.kind === 'got' || reply.kind === 'got-mixed') return `has ${this.#listVersions(reply.records)}`;
    if (reply.kind === 'fingerprints') return `has ${this.#listFingerprints(reply.fingerprints)}`;
    if (reply.kind === 'lease') return `lease ${request.kind === 'end-lease' ? 'released' : reply.result}`;
    if (reply.kind === 'grant') return reply.isGranted ? 'granted' : 'not granted';
    return reply.kind === 'refused' ? `refused, ${reply.code}` : reply.kind;
  }

  #listVersions(records: readonly (StoredRecord | undefined)[]): string {
    return records.map((record) => (record ? this.#describeVersion(record) : 'nothing')).join(', ');
  }

  #describeVersion(record: StoredRecord): string {
    const content = isLedgerKey(record) ? this.#describeLedger(record) : describeContent(record);
    return `${nameKey(record)} = ${content} at ${this.#nameTime(record)}`;
  }

  #describeLedger({ version }: StoredRecord): string {
    const entries = decodeLedger(version.tombstone ? undefined : version.value).map(
      ({ dot, isCommitted }) => `${this.#nameTime(dot)} ${isCommitted ? 'committed' : 'aborted'}`,
    );
    return `[${entries.join(', ')}]`;
  }

  #listFingerprints(fingerprints: Fingerprints): string {
    return Array.from({ length: fingerprints.count }, (_, index) => {
      if (!fingerprints.isAuthoritative(index)) return 'perhaps lost it';
      const time = fingerprints.timeAt(index);
      return time.wallMs === 0 ? 'nothing' : this.#nameTime(time);
    }).join(', ');
  }

  #nameTime({ wallMs, counter, actor }: HlcTime & Partial<Dot>): string {
    const index = this.#times.findIndex(
      (time) =>
        time.wallMs === wallMs &&
        time.counter === counter &&
        (time.actor === undefined || actor === undefined || time.actor === actor),
    );
    return `t${index >= 0 ? index + 1 : this.#times.push(actor === undefined ? { wallMs, counter } : { wallMs, counter, actor })}`;
  }
}

function choosePutVerb({ hintFor, path, run }: PutRequest): string {
  if (hintFor !== undefined) return `keep a hint for ${hintFor}:`;
  switch (path) {
    case 'change':
      return 'fast accept';
    case 'write':
      return run.records.some(({ isConsensus }) => isConsensus) ? 'accept' : 'write';
    case 'read':
      return 'write back';
    case 'handoff':
    case 'replay':
      return 'hand off';
  }
}

function describeRefusals(refusals: readonly RefusedRecord[]): string | undefined {
  if (refusals.length === 0) return undefined;
  return refusals.map(({ code }) => (code === 'CLAIMED' ? 'nack' : `refused, ${code}`)).join(', ');
}

function nameKey(key: KeyBytes): string {
  const node = parseLedgerNode(key);
  return node === undefined ? new TextDecoder().decode(keyView(key)) : `ledger(${node})`;
}
