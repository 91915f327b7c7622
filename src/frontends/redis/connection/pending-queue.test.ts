import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { compareTokens, type Token } from '../../../core/ring/token.ts';
import { PendingQueue } from './pending-queue.ts';
import { PendingRequest, type RequestAccess, type Requester } from './pending-request.ts';
import { okReply } from '../protocol/reply.ts';

interface Request {
  readonly access: RequestAccess;
  readonly token: Token;
  readonly isPlain: boolean;
  readonly batchesByKey: boolean;
  readonly mayWake: boolean;
}

function requestFor({ access, token, isPlain, batchesByKey, mayWake }: Request): PendingRequest {
  // The queue makes no call to the connection.
  const pending = new PendingRequest({ settle: () => {} } as Pick<Requester, 'settle'> as Requester);
  pending.access = access;
  pending.isPlain = isPlain;
  pending.token = token;
  pending.batchesByKey = batchesByKey;
  pending.mayWake = mayWake;
  return pending;
}

/** The reference rule for whether two requests may run concurrently. */
function canRunConcurrently(next: PendingRequest, other: PendingRequest): boolean {
  if (other.access === 'publish') return true;
  if (next.access === 'publish') return false;
  const isSame = compareTokens(next.token, other.token) === 0;
  const batchesByKey = next.batchesByKey && other.batchesByKey;
  if (next.access === 'exclusive') return other.access === 'exclusive' && isSame && batchesByKey;
  if (other.access === 'exclusive') return false;
  if (next.mayWake && other.access === 'write' && !isSame) return false;
  if (!isSame || batchesByKey) return true;
  return next.access === other.access && (next.access === 'read' || (next.isPlain && other.isPlain));
}

test('a request may start exactly when it conflicts with no running request', () => {
  // Few keys, some of which share a bit in the queue's filter.
  const token = fc.record({ high: fc.constantFrom(1, 2), low: fc.constantFrom(1, 2, 33, 0xffff_ffff) });
  const access = fc.constantFrom<RequestAccess>('read', 'read', 'write', 'write', 'exclusive', 'publish');
  const kind = { access, token, isPlain: fc.boolean(), batchesByKey: fc.boolean(), mayWake: fc.boolean() };
  const request = fc.record({ ...kind, ends: fc.nat(3), index: fc.nat() });
  const steps = fc.array(request, { maxLength: 40 });
  fc.assert(
    fc.property(steps, (requests) => {
      const queue = new PendingQueue();
      const running: PendingRequest[] = [];
      for (const request of requests) {
        const next = requestFor(request);
        const isAllowed = running.length === 0 || queue.canStart(next);
        assert.equal(
          isAllowed,
          running.every((other) => canRunConcurrently(next, other)),
        );
        if (isAllowed) {
          queue.begin(next);
          running.push(next);
        }
        for (let ends = request.ends; ends > 0 && running.length > 0; ends--) {
          const [ended] = running.splice(request.index % running.length, 1);
          if (ended === undefined) continue;
          queue.end(ended);
          ended.setReply(okReply, 0);
        }
        while (queue.head?.reply !== undefined) queue.shift();
        assert.equal(queue.runningCount, running.length);
      }
    }),
    { numRuns: 2_000 },
  );
});
