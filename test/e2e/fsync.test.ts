/**
 * The fsyncs of a real node with the default durability, which `strace` records or fails. A killed process loses nothing from the page
 * cache, so no test that kills a node can show that a write has reached the disk.
 */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test } from 'node:test';

import { formatAddress } from '../../src/program/address.ts';
import { formatStatus, hasStatus } from '../../src/program/api-client/key-client.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { unsupported, withoutLinux, withoutProgram } from '../support/skips.ts';
import { injectIntoSyncs } from './inject-into-syncs.ts';
import { serveArgs, serveNode, ServeProcess } from './serve-process.ts';
import { patientTiming } from './wait-timeout.ts';

/** With these options, strace prints each call on one line when it has succeeded, with the path of its file descriptor. */
const straceOptions = [
  ...['-f', '--seccomp-bpf', '--successful-only', '-y', '-s', '8192'],
  ...['-e', 'trace=pwrite64,pwritev,write,writev,fdatasync,fsync'],
];
const alone = { n: 1, r: 1, w: 1, timing: patientTiming };
const values = ['first-value', 'second-value', 'third-value'];

interface SystemCall {
  readonly name: string;
  readonly path: string;
  readonly line: string;
}

test(
  'a node fsyncs its log file and the folder of that file before it acknowledges a write',
  { skip: withoutLinux || withoutProgram('strace') },
  async (context) => {
    const probe = spawnSync('strace', [...straceOptions, 'true'], { encoding: 'utf8' });
    if (probe.status !== 0) return context.skip(unsupported(`strace cannot trace: ${probe.stderr.trim()}`));
    const cluster = await TemporaryCluster.create({ nodes: 1, settings: alone });
    context.after(() => cluster.remove());

    let calls = await traceWrites(cluster);
    const earlierCalls: SystemCall[] = [];
    for (const value of values) {
      const replyIndex = calls.findIndex(({ line }) => line.includes('"HTTP/1.1 204 '));
      assert.ok(replyIndex >= 0, `the trace has no acknowledgement of ${value}`);
      earlierCalls.push(...calls.slice(0, replyIndex));
      calls = calls.slice(replyIndex + 1);

      const writeIndex = earlierCalls.findIndex(
        ({ path, line }) => dirname(path).endsWith('/n1/log') && line.includes(value),
      );
      const { path } = earlierCalls[writeIndex] ?? assert.fail(`${value} was not written to the log`);
      assert.ok(hasFsync(earlierCalls.slice(writeIndex), path), `${value} was acknowledged before an fsync`);
      assert.ok(hasFsync(earlierCalls, dirname(path)), `the directory entry of ${path} is not durable`);
    }
  },
);

test(
  'a failed fsync is not acknowledged, stops the node with a clear message, and loses nothing',
  { skip: withoutLinux || withoutProgram('strace') },
  async (context) => {
    const cluster = await TemporaryCluster.create({ nodes: 1, settings: alone });
    context.after(() => cluster.remove());
    const n1 = await serveNode(cluster, 'n1');
    const client = cluster.client('n1');
    for (let index = 0; index < 20; index++) {
      assert.ok(hasStatus(await client.put(`before-${index}`, `value ${index}`), 204));
    }
    if ((await injectIntoSyncs(context, n1.child.pid ?? 0, 'error=EIO')) === undefined) return;
    const reply = await client.put('during', 'lost?');
    assert.ok(!hasStatus(reply, 204), 'a write that was not synced was acknowledged');
    const { code, stderr } = await n1.ended;
    assert.equal(code, 1);
    assert.match(stderr, /error node\.failed .*(sync|EIO)/);

    await serveNode(cluster, 'n1');
    for (let index = 0; index < 20; index++) {
      const read = await client.get(`before-${index}`);
      assert.ok(hasStatus(read, 200), formatStatus(read));
      assert.equal(read.body.toString(), `value ${index}`);
    }
  },
);

/** Runs the node under strace, writes the values one after another, and resolves to the calls in the order in which they returned. */
async function traceWrites(cluster: TemporaryCluster): Promise<readonly SystemCall[]> {
  const tracePath = join(cluster.folder, 'trace');
  const strace = new ServeProcess(serveArgs(cluster, 'n1'), {
    prefix: ['strace', ...straceOptions, '-o', tracePath],
  });
  await strace.waitUntil(async () => hasStatus(await cluster.client('n1').request('GET', '/ready'), 200));
  for (const [index, body] of values.entries()) {
    const url = `http://${formatAddress(cluster.node('n1').address)}/kv/key-${index}`;
    assert.equal((await fetch(url, { method: 'PUT', body })).status, 204);
  }
  // A clean stop lets the last reply's call return, and strace completes its file when the node has exited.
  await cluster.stop('n1');
  await strace.ended;
  const trace = await readFile(tracePath, 'latin1');
  return Array.from(trace.matchAll(/^\d+ +(\w+)\(\d+<(.*?)>.*$/gm), ([line, name = '', path = '']) => ({
    name,
    path,
    line,
  }));
}

function hasFsync(calls: readonly SystemCall[], path: string): boolean {
  return calls.some((call) => ['fdatasync', 'fsync'].includes(call.name) && call.path === path);
}
