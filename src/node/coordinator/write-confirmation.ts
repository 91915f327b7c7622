/**
 * Honours a request's `w` for a write that ran as a Paxos round, which waits only for an accept quorum.
 *
 * The wait begins after the round, so it delays no other update of the key. It is a strict read of the record with R = `w`. A read ends
 * only when R replicas have its version on disk, and that version includes or supersedes the chosen write. Hints do not count.
 */

import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { copyKey, keyBytes, keyView } from '../../core/record/key-bytes.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import {
  readOnce,
  withWriteCallback,
  type ClientRequests,
  type WriteRequest,
} from '../requests/api/client-request.ts';
import type { WriteOutcome } from '../requests/api/request-outcomes.ts';

export interface WriteConfirmationOptions {
  /** Reads whole records, below the key group layer. */
  readonly records: Pick<ClientRequests, 'get'>;
  readonly groupKeys: Pick<GroupKeys, 'has' | 'groupOf'>;
  readonly nodeContext: () => NodeContext;
}

export class WriteConfirmation {
  readonly #options: WriteConfirmationOptions;

  constructor(options: WriteConfirmationOptions) {
    this.#options = options;
  }

  /** Returns the writes. Those with a `w` of their own are replaced by copies, which report their outcome only after the wait. */
  attach(writes: readonly WriteRequest[]): readonly WriteRequest[] {
    let hasOwnW = false;
    for (const { options } of writes) hasOwnW ||= options?.w !== undefined;
    return hasOwnW ? writes.map((write) => this.#withConfirmation(write)) : writes;
  }

  #withConfirmation(write: WriteRequest): WriteRequest {
    const { w, timeoutMs } = write.options ?? {};
    if (w === undefined) return write;
    const { groupKeys, nodeContext } = this.#options;
    const { clock } = nodeContext();
    const startedAtMs = clock.monotonicNow();
    const key = copyKey(keyView(write));
    const wasGrouped = groupKeys.has(write);
    return withWriteCallback(write, (outcome) => {
      if (outcome.kind !== 'stored' || outcome.acknowledged >= w) return write.onOutcome(outcome);
      const groupKey = groupKeys.groupOf(keyBytes(key));
      // If the key has joined a group meanwhile, the write may be in either record.
      const recordKeys = groupKey === undefined ? [key] : wasGrouped ? [groupKey] : [key, groupKey];
      // The default timeout starts again, since a write may queue for longer than that on a busy key.
      const remainingMs = timeoutMs && Math.max(1, Math.ceil(startedAtMs + timeoutMs - clock.monotonicNow()));
      void this.#confirm(outcome, recordKeys, { w, timeoutMs: remainingMs }).then((confirmed) =>
        write.onOutcome(confirmed),
      );
    });
  }

  async #confirm(
    outcome: Extract<WriteOutcome, { readonly kind: 'stored' }>,
    recordKeys: readonly Uint8Array[],
    { w, timeoutMs }: { readonly w: number; readonly timeoutMs: number | undefined },
  ): Promise<WriteOutcome> {
    const { records, nodeContext } = this.#options;
    const options = { r: w, quorumMode: 'strict', isRawRecord: true, timeoutMs } as const;
    const reads = await Promise.all(
      recordKeys.map((key) => readOnce(nodeContext().partitioner, records, { key, ...options })),
    );
    if (reads.every(({ kind }) => kind !== 'unavailable'))
      return { ...outcome, acknowledged: w, required: w };
    nodeContext().observer.count('puts.unknown');
    const message =
      `the write has taken effect, but only ${outcome.acknowledged} of the required ${w} replicas have confirmed it. ` +
      'Hints do not count for a key that is in a key group or has had an atomic update';
    return { ...outcome, kind: 'unknown', code: 'QUORUM_NOT_MET', required: w, message };
  }
}
