import assert from 'node:assert/strict';
import { test } from 'node:test';

import { parseSsOutput, peerBytesBetween } from './peer-bytes.ts';

function line(local: string, remote: string, pid: number, sent: number): string {
  return `0      0      ${local} ${remote} users:(("node",pid=${pid},fd=28)) cubic rto:204 bytes_sent:${sent} bytes_acked:${sent} segs_out:3`;
}

const output = [
  line('127.0.0.1:7001', '127.0.0.1:50001', 1, 100),
  line('127.0.0.1:50001', '127.0.0.1:7001', 2, 30),
  // A client's connection, one within a process, and one between unrelated processes.
  line('127.0.0.1:7001', '127.0.0.1:50002', 1, 5_000),
  line('127.0.0.1:7003', '127.0.0.1:50003', 3, 7_000),
  line('127.0.0.1:50003', '127.0.0.1:7003', 3, 7_000),
  line('127.0.0.1:8001', '127.0.0.1:50004', 8, 9_000),
  line('127.0.0.1:50004', '127.0.0.1:8001', 9, 9_000),
  '',
].join('\n');

test('only connections between two of the processes count, in both directions', () => {
  const bytes = parseSsOutput(output, new Set([1, 2, 3]));
  assert.deepEqual([...bytes.values()], [100, 30]);
});

test('bytes sent before the measurement do not count, and a new connection counts from zero', () => {
  const before = parseSsOutput(line('a:1', 'b:2', 1, 10) + '\n' + line('b:2', 'a:1', 2, 20), new Set([1, 2]));
  const later = [
    line('a:1', 'b:2', 1, 15),
    line('b:2', 'a:1', 2, 21),
    line('a:1', 'b:3', 1, 7),
    line('b:3', 'a:1', 2, 0),
  ].join('\n');
  assert.equal(peerBytesBetween(before, parseSsOutput(later, new Set([1, 2]))), 5 + 1 + 7);
});
