/**
 * A job under a lock: every server starts it at the same time, and only one of them does the work.
 *
 *   npx mini-dynamo dev                                  # three nodes, in another terminal
 *   node monthly-report.mjs 2027-01 & node monthly-report.mjs 2027-01
 */
import { connect, StoreError } from 'mini-dynamo';

const nodes = process.env.STORE ?? 'http://127.0.0.1:9001,http://127.0.0.1:9002,http://127.0.0.1:9003';
export const db = connect(nodes.split(','), { keysAs: 'text' });

/** Returns whether this call wrote the report. */
export async function reportOf(month) {
  for (;;) {
    try {
      return await db.lock(`lock/report/${month}`, (held) => writeReport(month, held), { waitMs: 60_000 });
    } catch (error) {
      // A node died, and the outcome of the write is unknown. The work is safe to repeat, so start again.
      if (!(error instanceof StoreError && error.outcome === 'unknown')) throw error;
    }
  }
}

async function writeReport(month, { fence, signal }) {
  if (await db.has(`report/${month}`)) return false;
  const days = Array.from({ length: 31 }, (_, day) => `visits/${month}-${String(day + 1).padStart(2, '0')}`);
  let visits = 0;
  for (const { result, error } of await db.getMany(days, { signal })) {
    if (error) throw error;
    visits += result?.value ?? 0;
  }
  // Throws if the lock was lost, since another server may hold it now.
  signal.throwIfAborted();
  // This server may stall here and lose the lock. The fencing token stops it from overwriting a later lock holder's report.
  await db.update(`report/${month}`, (there) => (there?.fence > fence ? there : { visits, fence }));
  return true;
}

if (process.argv[1] === import.meta.filename) {
  const [, , month = new Date().toISOString().slice(0, 7)] = process.argv;
  console.log((await reportOf(month)) ? 'written here' : 'another has written it');
  console.log((await db.get(`report/${month}`)).value);
}
