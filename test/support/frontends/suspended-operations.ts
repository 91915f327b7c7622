/** Suspends a node's reads and writes until the test completes them. */

import type { ReadOutcome, WriteOutcome } from '../../../src/node/requests/api/request-outcomes.ts';
import type { TestNode } from '../node/test-node.ts';

interface SuspendedRequest<Outcome> {
  readonly key: string;
  /** Completes the request. By default, a read returns its key as the value, and a write succeeds. */
  readonly complete: (outcome?: Outcome) => void;
}

const dot = { wallMs: 1, counter: 0, actor: 'n1.test' };

export const stored: WriteOutcome = { kind: 'stored', dot, acknowledged: 2, required: 2 };

export function found(value: string | Uint8Array): ReadOutcome {
  const fields = { dot, tombstone: false, expiresAtMs: 0, checksum: 0, contentType: '' };
  return { kind: 'found', version: { ...fields, value: Buffer.from(value) }, answered: 2, required: 2 };
}

/** Suspends all further reads. The returned array collects them in the order in which they start. */
export function suspendReads(node: TestNode): readonly SuspendedRequest<ReadOutcome>[] {
  const reads: SuspendedRequest<ReadOutcome>[] = [];
  node.read = suspendInto(reads, found);
  return reads;
}

export function suspendWrites(node: TestNode): readonly SuspendedRequest<WriteOutcome>[] {
  const writes: SuspendedRequest<WriteOutcome>[] = [];
  node.write = suspendInto(writes, () => stored);
  return writes;
}

function suspendInto<Outcome>(
  suspended: SuspendedRequest<Outcome>[],
  defaultOutcome: (key: string) => Outcome,
) {
  return (request: { readonly key: Uint8Array }): Promise<Outcome> =>
    new Promise((resolve) => {
      const key = Buffer.from(request.key).toString();
      suspended.push({ key, complete: (outcome = defaultOutcome(key)) => resolve(outcome) });
    });
}
