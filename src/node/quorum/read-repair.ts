/**
 * Read repair (§5 of the Dynamo paper): sends the newest version, even if it is a tombstone, to the replicas that returned an older version
 * for a read. It runs after the reply to the client. The number and size of repairs in flight are limited. Further repairs are skipped,
 * since the next read, a hint or anti-entropy will fix the same difference.
 */

import type { NodeId } from '../../core/config.ts';
import { assert } from '../../core/errors.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { sendRecords, type NodeContext } from './node-context.ts';

export class ReadRepair {
  readonly #nodeContext: NodeContext;
  #inFlightCount = 0;
  #inFlightBytes = 0;

  constructor(nodeContext: NodeContext) {
    this.#nodeContext = nodeContext;
  }

  /** Sends the record to lagging replicas, without waiting for their replies. */
  repair(record: StoredRecord, staleReplicas: readonly NodeId[]): void {
    const { observer, config, replica, checksum } = this.#nodeContext;
    const replicaIds = staleReplicas.filter((node) => replica.owns(record.token, node));
    if (replicaIds.length === 0) return;
    if (
      this.#inFlightCount + replicaIds.length > replicaLimits.readRepairsInFlightMax ||
      this.#inFlightBytes >= replicaLimits.readRepairBytesInFlightMax
    ) {
      observer.count('read-repairs.skipped', replicaIds.length);
      return;
    }
    const { length: bytes } = record;
    this.#inFlightCount += replicaIds.length;
    this.#inFlightBytes += replicaIds.length * bytes;
    sendRecords(this.#nodeContext, {
      run: buildRun([record], checksum),
      nodeIds: replicaIds,
      hintFor: undefined,
      path: 'read',
      ageMsMax: undefined,
      timeoutMs: config.timing.requestTimeoutMs,
      onResult: (_, result) => {
        this.#inFlightCount--;
        this.#inFlightBytes -= bytes;
        assert(
          this.#inFlightCount > 0 || this.#inFlightBytes === 0,
          'the last read repair must release the last bytes',
        );
        const isStored = result.kind === 'stored' && result.refusals.length === 0;
        observer.count(isStored ? 'read-repairs.done' : 'read-repairs.failed');
      },
    });
  }
}
