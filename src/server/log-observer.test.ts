import assert from 'node:assert/strict';
import { Writable } from 'node:stream';
import { test } from 'node:test';

import { programLimits } from '../program/program-limits.ts';
import type { LogLevel, Observer } from '../ports/observer.ts';
import { createLogObserver, createLineWriter, logFormats, type LogFormat } from './log-observer.ts';

function createTestObserver(format: LogFormat, level: LogLevel): { observer: Observer; lines: string[] } {
  const lines: string[] = [];
  const write = (line: string): void => void lines.push(line);
  const observer = createLogObserver({ format, level, write, nowMs: () => 0 });
  return { observer, lines };
}

test('a text line has time, level, event, message and the fields that are given', () => {
  const { observer, lines } = createTestObserver('text', 'info');
  observer.log('warn', 'log.cut', 'cut a torn tail', { file: 'a b', offset: 7, peer: 'n2', none: undefined });
  assert.deepEqual(lines, [
    '1970-01-01T00:00:00.000Z warn  log.cut  cut a torn tail  file="a b"  offset=7  peer=n2\n',
  ]);
});

test('a JSON line is one object, and fields cannot overwrite its time, level, event or message', () => {
  const { observer, lines } = createTestObserver('json', 'info');
  observer.log('error', 'x.y', 'two\nlines', { level: 'debug', peer: 'n2' });
  assert.equal(lines.length, 1);
  assert.deepEqual(JSON.parse(lines[0] ?? ''), {
    time: '1970-01-01T00:00:00.000Z',
    level: 'error',
    event: 'x.y',
    message: 'two\nlines',
    peer: 'n2',
  });
});

test('a message with line breaks and escapes stays one harmless line', () => {
  const { observer, lines } = createTestObserver('text', 'debug');
  observer.log('debug', 'x', 'a\nb\u001B[2J');
  assert.match(lines[0] ?? '', /a\\nb\\u001b\[2J\n$/);
});

test('lines below the level are left out', () => {
  const { observer, lines } = createTestObserver('text', 'warn');
  observer.log('info', 'x', 'not shown');
  observer.log('warn', 'x', 'shown');
  assert.equal(lines.length, 1);
});

test('common fields are in every line, and a line may override them', () => {
  const lines: string[] = [];
  const write = (line: string): void => void lines.push(line);
  const fields = { node: 'n1-2' };
  const observer = createLogObserver({ format: 'text', level: 'info', write, nowMs: () => 0, fields });
  observer.log('info', 'a.b', 'c', { peer: 'n2' });
  observer.log('info', 'a.b', 'c', { node: 'n3' });
  assert.match(lines[0] ?? '', / {2}node=n1-2 {2}peer=n2\n$/);
  assert.match(lines[1] ?? '', / {2}node=n3\n$/);
});

test('lines lost to a full disk are counted, and reported once it has space', () => {
  let isFull = true;
  const lines: string[] = [];
  const observer = createLogObserver({
    format: 'text',
    level: 'info',
    write: (line, onLost) => (isFull ? onLost() : void lines.push(line.slice(25))),
    nowMs: () => 0,
  });
  for (const message of ['1', '2', '3']) observer.log('info', 'a.b', message);
  isFull = false;
  for (const message of ['4', '5']) observer.log('info', 'a.b', message);
  assert.deepEqual(lines, [
    'warn  log.lines_lost  3 lines before this one could not be written\n',
    'info  a.b  4\n',
    'info  a.b  5\n',
  ]);
});

test('only a limited number of lines is buffered for a stalled reader', () => {
  let bytes = 0;
  const stream = new Writable({ write: (chunk: Uint8Array) => void (bytes += chunk.length) });
  const write = createLineWriter(stream);
  let lost = 0;
  for (let line = 0; line < 2_000; line++) write('x'.repeat(1_024), () => lost++);
  assert.ok(
    stream.writableLength <= programLimits.unreadLogBytesMax + 1_024,
    `${stream.writableLength} bytes wait`,
  );
  assert.equal(lost, 2_000 - stream.writableLength / 1_024);
  assert.equal(bytes, 1_024);
});

test('no control character passes in a message or field, and JSON keeps its values', () => {
  for (const code of [...Array(0xa0).keys(), 0x2028, 0x202e]) {
    const text = `a\\${String.fromCharCode(code)}b`;
    for (const format of logFormats) {
      const { observer, lines } = createTestObserver(format, 'info');
      observer.log('info', 'x', text, { client: text });
      assert.match(lines.join(), /^[ -~]+\n$/);
      if (format === 'json')
        assert.partialDeepStrictEqual(JSON.parse(lines.join()), { message: text, client: text });
    }
  }
});
