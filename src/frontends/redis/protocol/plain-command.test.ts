import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { PlainCommandReader } from './plain-command.ts';
import type { RedisLimits } from '../redis-limits.ts';
import { ProtocolError, RequestParser } from './request-parser.ts';
import { multibulk } from '../../../../test/support/redis/test-harness.ts';

const limits: Pick<RedisLimits, 'lineBytesMax' | 'argumentsMax' | 'argumentBytesMax' | 'requestBytesMax'> = {
  lineBytesMax: 64,
  argumentsMax: 8,
  argumentBytesMax: 150,
  requestBytesMax: 420,
};

interface Taken {
  readonly args: readonly string[];
  readonly requestBytes: number;
}

function argsOf(plain: PlainCommandReader): string[] {
  const { access, source, keyStart, keyLength, valueStart, valueLength } = plain;
  const key = source.toString('latin1', keyStart, keyStart + keyLength);
  if (access === 'read') return ['get', key];
  return ['set', key, source.toString('latin1', valueStart, valueStart + valueLength)];
}

/**
 * Reads the requests of a stream, by the shortcut where possible if `usesPlain`. Returns them with the
 * error that ended the stream and the number read by the shortcut.
 */
function requestsOf(chunks: readonly Uint8Array[], usesPlain: boolean) {
  const parser = new RequestParser(limits);
  const requests: Taken[] = [];
  let plainCount = 0;
  const take = (): boolean => {
    const plain = usesPlain ? parser.nextPlain() : undefined;
    if (plain !== undefined) plainCount++;
    const args = plain === undefined ? parser.next()?.map((arg) => arg.toString('latin1')) : argsOf(plain);
    if (args === undefined) return false;
    // The shortcut doesn't keep the case of the command's name.
    requests.push({
      args: [args[0]?.toLowerCase() ?? '', ...args.slice(1)],
      requestBytes: parser.lastRequestBytes,
    });
    return true;
  };
  let error: string | undefined;
  try {
    for (const chunk of chunks) {
      parser.push(Buffer.from(chunk));
      while (take());
    }
  } catch (thrown) {
    assert.ok(thrown instanceof ProtocolError, String(thrown));
    error = thrown.message;
  }
  return { requests, error, plainCount };
}

/** Some exceed the limits, alone or together. */
const argument = fc.oneof(fc.uint8Array({ maxLength: 12 }), fc.uint8Array({ maxLength: 160, size: 'max' }));
const name = (text: string): fc.Arbitrary<string> => fc.constantFrom(text, text.toLowerCase(), 'sEt', 'GeT');
const command = fc.oneof(
  fc.tuple(name('GET'), argument),
  fc.tuple(name('SET'), argument, argument),
  fc.tuple(fc.constantFrom('DEL', 'GETX', 'SET'), argument),
);
/** Streams of mostly plain commands, with a few bytes changed at random. */
const streams = fc
  .tuple(
    fc.array(command, { maxLength: 6 }),
    fc.array(
      fc.tuple(fc.nat(), fc.constantFrom('*', '$', '0', '1', '2', '3', '\r', '\n', 'G', 'E', 's', '-')),
      { maxLength: 3 },
    ),
  )
  .map(([commands, changes]) => {
    const stream = Buffer.concat(commands.map((args) => multibulk(...args)));
    for (const [place, byte] of changes) {
      if (stream.length > 0) stream.write(byte, place % Math.min(stream.length, 60), 'latin1');
    }
    return stream;
  });

test('the shortcut reads plain commands exactly as the parser does, however the stream is split [slow]', () => {
  let taken = 0;
  fc.assert(
    fc.property(streams, fc.nat(), (stream, cut) => {
      const place = cut % (stream.length + 1);
      const chunks = [stream.subarray(0, place), stream.subarray(place)];
      const { plainCount, ...short } = requestsOf(chunks, true);
      const { plainCount: none, ...long } = requestsOf(chunks, false);
      assert.deepEqual(short, long);
      assert.equal(none, 0);
      taken += plainCount;
    }),
    { numRuns: 5_000 },
  );
  assert.ok(taken > 1_000, `only ${taken} commands went the short way`);
});

test('only GET and SET without options take the shortcut, in any case', () => {
  const isPlain = (...args: readonly string[]): boolean =>
    requestsOf([multibulk(...args)], true).plainCount === 1;
  assert.ok(
    isPlain('GET', 'key') && isPlain('get', '') && isPlain('SET', 'key', 'value') && isPlain('set', '', ''),
  );
  for (const args of [
    ['GET'],
    ['GET', 'key', 'more'],
    ['SET', 'key'],
    ['SET', 'key', 'value', 'GET'],
    ['TTL', 'key'],
    ['GETDEL', 'key'],
  ]) {
    assert.equal(isPlain(...args), false, args.join(' '));
  }
});
