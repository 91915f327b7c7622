/**
 * Takes a client's atomic update through admission control. An update of several records is first admitted by its work
 * (requests/admission/work-limiter.ts), and its timeout starts only then. Every update then enters the gate as one request.
 *
 * The work is an estimate: a script may find further keys, and the sizes of most values are known only in the round. An update that has
 * outgrown its permit, and gets no larger one at once, leaves its round before anything is proposed. It then queues with what it has learnt.
 */

import type { NodeContext } from '../quorum/node-context.ts';
import type { Growth } from '../consensus/round-types.ts';
import { notSampled } from '../requests/admission/admission-gate.ts';
import { estimateWork, type Work, type WorkPermit } from '../requests/admission/work-limiter.ts';
import type { MultiKeyUpdateRequest, UpdateOutcome } from '../requests/api/update-request.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import type { Coordinator } from '../coordinator/coordinator.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { validateKeyCount } from '../requests/api/transaction-limits.ts';
import {
  listRecordKeys,
  type NamedKey,
  type Outcome,
  type PendingUpdate,
  type UpdateOptions,
} from '../consensus/pending-update.ts';

export interface UpdateAdmissionOptions {
  readonly nodeContext: () => NodeContext;
  readonly coordinator: Coordinator;
  /** Adds an admitted update to the queues of its records. Its outcome arrives in a later event-loop tick. */
  readonly enqueue: (options: UpdateOptions) => PendingUpdate;
}

/** A client's update, from its arrival to its outcome. */
interface ClientUpdate {
  readonly request: MultiKeyUpdateRequest<unknown>;
  /** In monotonic time. */
  readonly arrivedAtMs: number;
  readonly resolve: (outcome: Outcome) => void;
  records: readonly NamedKey[];
  permit: WorkPermit | undefined;
  readmissionCount: number;
}

/** The fraction of its timeout that a request may spend waiting at the gate. */
const admissionWaitFraction = 0.5;

/** A function that is still finding keys queues for this many times those so far. Each admission that is too small costs another run. */
const unfinishedFactor = 4;

/** No client sees this refusal. */
const outgrownRefusal = { code: 'OVERLOADED', message: 'the update has outgrown its admission' } as const;

export class UpdateAdmission {
  readonly #options: UpdateAdmissionOptions;

  constructor(options: UpdateAdmissionOptions) {
    this.#options = options;
  }

  /** Runs the update once it is admitted, or refuses it for `problem`. Never rejects. */
  run<Result>(
    request: MultiKeyUpdateRequest<Result>,
    problem: Refusal | undefined,
  ): Promise<UpdateOutcome<Result>> {
    const { clock, partitioner, replica } = this.#options.nodeContext();
    return new Promise((resolve) => {
      const records = problem === undefined ? listRecordKeys(request, partitioner) : [];
      const update: ClientUpdate = {
        request,
        arrivedAtMs: clock.monotonicNow(),
        // The cast is safe because the outcome carries the result of `decide`, which has type `Result`.
        resolve: resolve as ClientUpdate['resolve'],
        records,
        permit: undefined,
        readmissionCount: 0,
      };
      const excess = validateKeyCount(records);
      if (problem !== undefined) this.#refuse(update, problem);
      else if (excess !== undefined)
        this.#refuse(update, { ...excess, message: `${excess.message}; nothing was changed` });
      else if (records.length === 1) this.#enter(update);
      else
        this.#admit(
          update,
          estimateWork(records, ({ token }) => replica.recordBytes(token)),
        );
    });
  }

  /**
   * Covers the records that a running update has found so far, and its values. Returns false if the update has left its round to be
   * admitted again. An update with an earlier attempt stays, because it must soon learn the outcome of that attempt (P4).
   */
  admitGrowth(update: PendingUpdate, { bytes = 0, isUnfinished = false }: Growth): boolean {
    const records = update.records.length + (update.missingKeys?.size ?? 0);
    // The round refuses an update with too many records.
    if (records === 1 || records > replicaLimits.recordsPerTransaction) return true;
    if (update.purpose !== 'request' || update.isSettled) return true;
    const permit = this.#options.coordinator.workLimiters.write.tryGrow(update.permit, { records, bytes });
    update.permit = permit ?? update.permit;
    if (permit !== undefined || update.wasAttempted) return true;
    update.addMissingKeys();
    const likelyRecords = Math.min(unfinishedFactor * records, replicaLimits.recordsPerTransaction);
    update.outgrownWork = { records: isUnfinished ? likelyRecords : records, bytes, isMeasured: true };
    update.fail(outgrownRefusal);
    return false;
  }

  #admit(update: ClientUpdate, work: Work): void {
    const proceed = (admission: WorkPermit | Refusal): void => {
      if ('code' in admission) return this.#refuse(update, admission);
      update.permit = admission;
      this.#enter(update);
    };
    const admission = this.#options.coordinator.admitWork(work, 'write', update.request);
    if (admission instanceof Promise) void admission.then(proceed);
    else proceed(admission);
  }

  #enter(update: ClientUpdate): void {
    const { config, clock } = this.#options.nodeContext();
    const { client, timeline, timeoutMs = config.timing.requestTimeoutMs } = update.request;
    const admission = this.#options.coordinator.enter(client, 'write', admissionWaitFraction * timeoutMs);
    if (!(admission instanceof Promise)) return this.#start(update, admission, timeoutMs);
    const queuedAtMs = clock.monotonicNow();
    timeline?.enter('overload');
    void admission.then((refusal) => {
      const waitedMs = Math.min(clock.monotonicNow() - queuedAtMs, admissionWaitFraction * timeoutMs);
      this.#start(update, refusal, timeoutMs - waitedMs);
    });
  }

  #start(update: ClientUpdate, refusal: Refusal | undefined, timeoutMs: number): void {
    if (refusal !== undefined) return this.#refuse(update, refusal);
    const { request, records } = update;
    const onOutcome = (outcome: Outcome): void => {
      this.#options.coordinator.gate.leave(notSampled, false);
      update.permit = pending.permit;
      if (pending.outgrownWork === undefined) return this.#finish(update, outcome);
      this.#releasePermit(update);
      update.records = pending.records;
      update.readmissionCount++;
      this.#admit(update, pending.outgrownWork);
    };
    const pending = this.#options.enqueue({ request, purpose: 'request', timeoutMs, records, onOutcome });
    pending.permit = update.permit;
    pending.readmissionCount = update.readmissionCount;
  }

  #refuse(update: ClientUpdate, refusal: Refusal): void {
    this.#finish(update, { kind: 'refused', ...refusal });
  }

  #finish(update: ClientUpdate, outcome: Outcome): void {
    const { clock, observer } = this.#options.nodeContext();
    this.#releasePermit(update);
    this.#options.coordinator.durations.forUpdate(outcome).add(clock.monotonicNow() - update.arrivedAtMs);
    if ('code' in outcome && outcome.code === 'QUORUM_NOT_MET') observer.count('changes.unavailable');
    update.resolve(outcome);
  }

  #releasePermit(update: ClientUpdate): void {
    if (update.permit !== undefined) this.#options.coordinator.workLimiters.write.release(update.permit);
    update.permit = undefined;
  }
}
