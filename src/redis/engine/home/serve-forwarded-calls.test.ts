import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorReply, type ErrorReply } from '../../protocol/reply.ts';
import { tooManyListingsReply } from '../script-listings.ts';
import { decodeReplies } from './forward-calls.ts';
import { markErrors } from './serve-forwarded-calls.ts';

test('a forwarded error keeps its origin, whatever its text', () => {
  const { text } = tooManyListingsReply;
  const errors: ErrorReply[] = [
    errorReply(text),
    { ...errorReply(text), isFromScript: true },
    tooManyListingsReply,
  ];
  const decoded = decodeReplies(
    errors.map(() => Buffer.from(`-${text}\r\n`)),
    markErrors(errors),
  );
  assert.deepEqual(
    decoded.map((reply) => reply.kind === 'error' && [reply.isFromScript, reply.reason]),
    [
      [undefined, undefined],
      [true, undefined],
      [undefined, 'listing limit'],
    ],
  );
});
