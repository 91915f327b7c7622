/**
 * Decides which requests can be members of a merge (select-merge.ts): those that would run as one atomic update on their own, plain writes,
 * and reads of one key.
 *
 * A merge of several records *yields* to other clients: if it meets contention after it has started, it is refused. A merge that is known to
 * have contended records, or is part of a refused one, *competes* for its records instead, and is split up only after 100 ms of CPU time.
 */

import { StoreError } from '../../../core/errors.ts';
import { quorumSizes } from '../../../node/quorum/quorum-sizes.ts';
import { replicaLimits } from '../../../node/base/replica-limits.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { toBinaryText } from '../../../values/text-codec.ts';
import { authorizeCall } from '../authorize-call.ts';
import { extractKeys } from '../../command/command.ts';
import type { Call } from '../call.ts';
import { listCalls, type PendingRequest } from '../../server/connection/pending-request.ts';
import { planCall, type MergeKind } from '../plan.ts';
import { CommandError } from '../../protocol/reply.ts';
import type { Session } from '../../server/session.ts';
import { classifyBlindWrite } from './classify-call.ts';
import { isKeyRead, requestKinds } from './order-rules.ts';
import type { SchedulingPolicy } from './scheduler.ts';
import type { MergeCandidate } from './select-merge.ts';

const { read, plainWrite, blindUpdate, deletion } = requestKinds;
/** A larger `SET` gets a message of its own, which a later small one can overtake. */
const smallWriteBytesMax = replicaLimits.batchedCallBytesMax;

export class SessionMergePolicy implements SchedulingPolicy<PendingRequest> {
  readonly bytesMax = clientLimits.mergeBytesMax;
  readonly recordsMax = clientLimits.mergeRecordsMax;
  readonly #session: Session;

  constructor(session: Session) {
    this.#session = session;
  }

  describe(request: PendingRequest): MergeCandidate | undefined {
    const session = this.#session;
    if (!isMergeable(session, request)) return undefined;
    const keys = listCalls(request).flatMap(({ command, args }) => extractKeys(command, args));
    if (keys.some((key) => session.keepsSiblings(key))) return undefined;
    return {
      records: keys.map((key) => toBinaryText(session.toRecordKey(key))),
      bytes: request.requestBytes + this.#measureReplacedBytes(request, keys),
    };
  }

  /** A transaction loads and keeps the value that a `SET` or a delete replaces unseen on its own. Only a replica knows its size. */
  #measureReplacedBytes({ kind }: PendingRequest, [key]: readonly Buffer[]): number {
    if (key === undefined || (kind !== plainWrite && kind !== blindUpdate && kind !== deletion)) return 0;
    return this.#session.node.localRecordBytes(this.#session.toStoredKey(key)) ?? 0;
  }

  isContended(record: string): boolean {
    return this.#session.node.isContended(Buffer.from(record, 'latin1'));
  }

  takesRound({ args: [, key] }: PendingRequest): boolean {
    const session = this.#session;
    return key !== undefined && classifyBlindWrite(session.node, session.toStoredKey(key)) !== plainWrite;
  }

  /** Decides whether the connection's next request keeps the full order. Its kind may be out of date if it has had to wait. */
  classify(request: PendingRequest): void {
    const session = this.#session;
    const key = request.args[1];
    const mayHaveSiblings = key !== undefined && session.node.siblings.keys.prefixes.length > 0;
    const isPlain = request.kind === plainWrite || request.kind === read;
    request.allowsMerges =
      allowsMerges(session) &&
      !(mayHaveSiblings && session.keepsSiblings(key)) &&
      !(isPlain && arePlainWritesMoreAvailable(session.node));
    if (request.kind !== plainWrite || !request.allowsMerges || request.isUnordered === true) return;
    if (request.requestBytes > smallWriteBytesMax || (request.queuedAtMs !== 0 && this.takesRound(request)))
      request.kind = blindUpdate;
  }
}

export function chooseMergeKind(session: Session, members: readonly PendingRequest[]): MergeKind {
  const policy = new SessionMergePolicy(session);
  const records = new Set(members.flatMap((member) => policy.describe(member)?.records ?? []));
  const mustCompete =
    members.some(({ mergeCount }) => mergeCount > 0) ||
    records.values().some((record) => policy.isContended(record));
  return records.size > 1 && mustCompete ? 'competing' : 'yielding';
}

export function isMergeable(session: Session, request: PendingRequest): boolean {
  const { kind, transaction } = request;
  if (!allowsMerges(session)) return false;
  if (!kind.isWrite) return isKeyRead(request);
  if (kind === plainWrite || kind === blindUpdate) return request.isUnordered !== true;
  const calls = listCalls(request);
  if (transaction !== undefined) {
    if (transaction.isAborted || calls.some((call) => authorizeCall(session, call) !== undefined))
      return false;
  }
  // A transaction with one command on keys runs as that command does.
  const keyedCalls = calls.filter(({ command }) => command.keys !== undefined);
  return keyedCalls.length > 1
    ? keyedCalls.some(({ command }) => command.flags.includes('write'))
    : keyedCalls.some((call) => isAtomicUpdate(session, call));
}

/** Keys in several regions share no transaction. */
function allowsMerges(session: Session): boolean {
  const { node, server } = session;
  const { record, regions } = node.members;
  return (
    server.transactions === 'all' &&
    !regions.home.hasRemoteHomes &&
    (record.regions?.others.length ?? 0) === 0
  );
}

/** By cluster record, which changes with the members and with N. */
const availabilityVerdicts = new WeakMap<object, boolean>();

/** Whether a key would survive fewer failures once a merge has put it under consensus. */
function arePlainWritesMoreAvailable(node: Session['node']): boolean {
  const { record } = node.members;
  let verdict = availabilityVerdicts.get(record);
  if (verdict === undefined) {
    const { quorum, quorumMode } = node.ring();
    const { prepare, accept } = quorumSizes(quorum);
    const hasFallbacks = quorumMode === 'sloppy' && record.members.length > quorum.n;
    verdict = hasFallbacks || Math.max(prepare, accept) > quorum.w;
    availabilityVerdicts.set(record, verdict);
  }
  return verdict;
}

function isAtomicUpdate(session: Session, call: Call): boolean {
  try {
    return planCall(session, call).kind === 'update';
  } catch (error) {
    if (!(error instanceof CommandError || error instanceof StoreError)) throw error;
    // The same error is reported when the call runs.
    return false;
  }
}
