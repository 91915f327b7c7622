/**
 * Writes every key in a range once, in order, over many connections.
 *
 * Filling is not measured, so a write that an overloaded server rejects is retried after a pause, as a real client should do.
 */

import { setTimeout as sleep } from 'node:timers/promises';

import { Connection } from './connection.ts';
import type { Reply } from './dialog.ts';
import type { FillReport, FillSpec } from './load-spec.ts';
import { drawSalt, Payload } from './payload.ts';

const retryPauseMs = 20;
const attemptsMax = 500;

/** Writes the keys. Throws if the server is unreachable. Failed writes are counted in the returned report. */
export async function fill(spec: FillSpec): Promise<FillReport> {
  const payload = new Payload(spec.valueBytes);
  const problems = new Map<string, number>();
  const startedMs = performance.now();
  let next = spec.from;

  const writeShare = async (connection: Connection): Promise<void> => {
    while (next < spec.to) {
      const problem = await put(connection, next++);
      if (problem !== undefined) problems.set(problem, (problems.get(problem) ?? 0) + 1);
    }
  };
  const fillOver = async (connection: Connection): Promise<void> => {
    const problem = await connection.open();
    if (problem !== undefined) throw new Error(`cannot connect: ${problem}`);
    await Promise.all(Array.from({ length: spec.pipeline }, () => writeShare(connection)));
    connection.close();
  };
  const connections = Array.from({ length: spec.connections }, (_, index) => {
    const url = new URL(spec.urls[index % spec.urls.length] ?? '');
    return new Connection({ dialog: spec.dialog, url, payload });
  });
  await Promise.all(connections.map(fillOver));
  return { durationMs: performance.now() - startedMs, problems: Object.fromEntries(problems) };
}

/** Writes one key. Resolves to undefined on success, or to the reason for the failure. */
async function put(connection: Connection, key: number): Promise<string | undefined> {
  for (let attempt = 1; ; attempt++) {
    const { problem } = await new Promise<Reply>((resolve) =>
      connection.ask({ kind: 'write', key, salt: drawSalt() }, resolve),
    );
    if (problem === undefined || !isOverload(problem) || attempt === attemptsMax) return problem;
    await sleep(retryPauseMs);
  }
}

/** Whether the error reports overload. The server has not applied such a request, so it is safe to retry. */
export function isOverload(problem: string): boolean {
  return /BUSY|OVERLOADED/.test(problem);
}
