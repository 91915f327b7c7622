/** Suspends a node's reads and writes until the test completes them. */

import type { ReadOutcome, WriteOutcome } from '../../../src/replica/requests/api/request-outcomes.ts';
import type { MemoryNode } from './memory-node.ts';

interface Held<Outcome> {
  readonly key: string;
  /** Completes the request. By default, a read returns its key as the value, and a write succeeds. */
  readonly answer: (outcome?: Outcome) => void;
}

const dot = { wallMs: 1, counter: 0, actor: 'n1.test' };

export const stored: WriteOutcome = { kind: 'stored', dot, acknowledged: 2, required: 2 };

export function found(value: string | Uint8Array): ReadOutcome {
  const fields = { dot, tombstone: false, expiresAtMs: 0, checksum: 0, contentType: '' };
  return { kind: 'found', version: { ...fields, value: Buffer.from(value) }, answered: 2, required: 2 };
}

/** Suspends all further reads. The returned array collects them in the order in which they start. */
export function holdReads(node: MemoryNode): readonly Held<ReadOutcome>[] {
  const reads: Held<ReadOutcome>[] = [];
  node.read = holdIn(reads, found);
  return reads;
}

export function holdWrites(node: MemoryNode): readonly Held<WriteOutcome>[] {
  const writes: Held<WriteOutcome>[] = [];
  node.write = holdIn(writes, () => stored);
  return writes;
}

function holdIn<Outcome>(held: Held<Outcome>[], usual: (key: string) => Outcome) {
  return (request: { readonly key: Uint8Array }): Promise<Outcome> =>
    new Promise((resolve) => {
      const key = Buffer.from(request.key).toString();
      held.push({ key, answer: (outcome = usual(key)) => resolve(outcome) });
    });
}
