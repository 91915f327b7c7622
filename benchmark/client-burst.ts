/** One burst of `client-rates.ts`: concurrent puts from a process that has no connections yet. Prints their outcomes. */

import { subscribe } from 'node:diagnostics_channel';

import { connect, type StoreError } from '../src/client/client.ts';

const [count, timeoutMs, ...addresses] = process.argv.slice(2);
const db = connect(addresses, { timeoutMs: Number(timeoutMs) });
const counts = { ok: 0, 'not-applied': 0, unknown: 0, connections: 0 };
subscribe('undici:client:beforeConnect', () => counts.connections++);
const startMs = performance.now();
const puts = Array.from({ length: Number(count) }, (_, index) => db.put(`burst/${index}`, 1));
for (const result of await Promise.allSettled(puts)) {
  if (result.status === 'fulfilled') counts.ok++;
  else counts[(result.reason as StoreError).outcome === 'not-applied' ? 'not-applied' : 'unknown']++;
}
console.log(`${count} puts, timeout ${timeoutMs} ms: ${Math.round(performance.now() - startMs)} ms`, counts);
