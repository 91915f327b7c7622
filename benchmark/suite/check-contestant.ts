/**
 * Checks that a server replies correctly before it is timed. Otherwise a fast but wrong server would win every comparison.
 *
 * Values of several sizes are written and overwritten, and each is read back and compared byte for byte. A read of a missing key must
 * report "not found", the result of a read-modify-write must be visible, and scans must return entries.
 */

import { Connection } from './connection.ts';
import type { RunningContestant } from './contestants.ts';
import type { Reply, Step } from './dialog.ts';
import { encodeSalt, Payload } from './payload.ts';

const valueBytes = [0, 1, 100, 4_096, 1024 * 1024];
/** The first key number that the check uses. It is far above the keys that the benchmarks use. */
const firstKey = 900_000_000;
const scanLength = 10;
/** How long to wait for a write to become visible, on servers that allow stale reads. */
const lateMsMax = 2_000;

/** Returns a description of each problem found; empty if the server passes. */
export async function checkContestant(contestant: RunningContestant): Promise<readonly string[]> {
  const problems: string[] = [];
  for (const [index, bytes] of valueBytes.entries()) {
    problems.push(...(await checkLength(contestant, { bytes, key: firstKey + index })));
  }
  return problems.map((problem) => `${contestant.name}: ${problem}`);
}

async function checkLength(
  contestant: RunningContestant,
  { bytes, key }: { readonly bytes: number; readonly key: number },
): Promise<readonly string[]> {
  const { dialog, scans, server, readsLate = false } = contestant;
  const payload = new Payload(bytes);
  const connections = server.urls.map((url) => new Connection({ dialog, url, payload, keepValues: true }));
  const problems: string[] = [];
  let turn = 0;
  // Rotate requests over the nodes, to check that a write on one node is visible on another.
  const ask = (step: Step): Promise<Reply> =>
    new Promise((resolve) => connections[turn++ % connections.length]?.ask(step, resolve));
  const expect = (what: string, answer: Reply, problem?: string): void => {
    if (answer.problem === problem) return;
    problems.push(
      `${what} of ${bytes} bytes: ${answer.problem ?? 'no problem'} and not ${problem ?? 'none'}`,
    );
  };
  const expectValue = async (what: string, salt: number): Promise<Reply> => {
    const value = payload.value(dialog.kind === 'etcd' ? encodeSalt(salt) : salt);
    const lateUntilMs = performance.now() + (readsLate ? lateMsMax : 0);
    let answer = await ask({ kind: 'read', key });
    while (answer.value !== value && performance.now() < lateUntilMs)
      answer = await ask({ kind: 'read', key });
    expect(what, answer);
    if (answer.problem === undefined && answer.value !== value)
      problems.push(`${what} of ${bytes} bytes: another value`);
    return answer;
  };
  // Empty values are all equal, so a stale read can return the right value with an old version. Only the conflict reveals that.
  const writeBack = async (): Promise<Reply> => {
    const lateUntilMs = performance.now() + (readsLate ? lateMsMax : 0);
    for (;;) {
      const { version } = await expectValue('read before a write-back', 2);
      const reply = await ask({ kind: 'write-back', key, salt: 3, version });
      if (reply.isConflict !== true || performance.now() >= lateUntilMs) return reply;
    }
  };
  try {
    expect('read of no key', await ask({ kind: 'read', key: key + valueBytes.length }), 'not found');
    for (const salt of [1, 2]) {
      expect('write', await ask({ kind: 'write', key, salt }));
      await expectValue('read', salt);
    }
    const written = await writeBack();
    expect('write-back', written);
    if (written.isConflict === true) problems.push('a write-back that nobody disturbed was refused');
    await expectValue('read after a write-back', 3);
    if (scans !== 'none' && bytes === 0) {
      const scan = await ask({ kind: 'scan', key, length: scanLength });
      expect('scan', scan);
      if (scans === 'ordered' && scan.entries !== 1)
        problems.push(`a scan of ${scan.entries ?? 0} entries and not 1`);
    }
  } finally {
    for (const connection of connections) connection.close();
  }
  return problems;
}
