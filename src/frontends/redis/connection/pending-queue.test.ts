import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { compareTokens, type Token } from '../../../core/ring/token.ts';
import { PendingQueue } from './pending-queue.ts';
import { PendingReply, type Access, type Requester } from './pending-reply.ts';
import { okReply } from '../protocol/reply.ts';

interface Request {
  readonly access: Access;
  readonly token: Token;
  readonly isPlain: boolean;
  readonly followsTogether: boolean;
  readonly mayWake: boolean;
}

function requestFor({ access, token, isPlain, followsTogether, mayWake }: Request): PendingReply {
  // The queue makes no call to the connection.
  const pending = new PendingReply({ settle: () => {} } as Pick<Requester, 'settle'> as Requester);
  pending.access = access;
  pending.isPlain = isPlain;
  pending.token = token;
  pending.followsTogether = followsTogether;
  pending.mayWake = mayWake;
  return pending;
}

/** The reference rule for whether two requests may run concurrently. */
function mayRunBeside(next: PendingReply, other: PendingReply): boolean {
  if (other.access === 'ahead') return true;
  if (next.access === 'ahead') return false;
  const isSame = compareTokens(next.token, other.token) === 0;
  const followsTogether = next.followsTogether && other.followsTogether;
  if (next.access === 'alone') return other.access === 'alone' && isSame && followsTogether;
  if (other.access === 'alone') return false;
  if (next.mayWake && other.access === 'write' && !isSame) return false;
  if (!isSame || followsTogether) return true;
  return next.access === other.access && (next.access === 'read' || (next.isPlain && other.isPlain));
}

test('a request may start exactly when it conflicts with no running request', () => {
  // Few keys, some of which share a bit in the queue's filter.
  const token = fc.record({ high: fc.constantFrom(1, 2), low: fc.constantFrom(1, 2, 33, 0xffff_ffff) });
  const access = fc.constantFrom<Access>('read', 'read', 'write', 'write', 'alone', 'ahead');
  const kind = { access, token, isPlain: fc.boolean(), followsTogether: fc.boolean(), mayWake: fc.boolean() };
  const request = fc.record({ ...kind, ends: fc.nat(3), index: fc.nat() });
  const steps = fc.array(request, { maxLength: 40 });
  fc.assert(
    fc.property(steps, (requests) => {
      const queue = new PendingQueue();
      const running: PendingReply[] = [];
      for (const request of requests) {
        const next = requestFor(request);
        const isAllowed = running.length === 0 || queue.allows(next);
        assert.equal(
          isAllowed,
          running.every((other) => mayRunBeside(next, other)),
        );
        if (isAllowed) {
          queue.begin(next);
          running.push(next);
        }
        for (let ends = request.ends; ends > 0 && running.length > 0; ends--) {
          const [ended] = running.splice(request.index % running.length, 1);
          if (ended === undefined) continue;
          queue.end(ended);
          ended.answer(okReply, 0);
        }
        while (queue.head?.reply !== undefined) queue.shift();
        assert.equal(queue.running, running.length);
      }
    }),
    { numRuns: 2_000 },
  );
});
