/**
 * The playground's lessons, in teaching order. Each lesson is a story in src/sim/stories, whose first line is
 * its summary. The map's keys are story file names, and its values are lesson titles.
 */
export const lessons: ReadonlyMap<string, string> = new Map([
  ['write-and-read', 'Quorums'],
  ['owner-down', 'Hinted handoff'],
  ['read-repair', 'Read repair'],
  ['partition', 'Network partition'],
  ['delete', 'Tombstones'],
  ['two-buyers', 'Two buyers, one apple'],
  ['missed-quorum', 'Missed quorum'],
  ['sloppy-quorum', 'Sloppy quorum'],
  ['strict-quorum', 'Strict quorum'],
  ['write-back', 'Monotonic reads'],
  ['power-loss', 'Power loss'],
  ['failed-sync', 'Failed fsync'],
  ['clock-ahead', 'Clock skew'],
  ['lost-disk', 'Lost disk'],
  ['old-disk', 'Outdated disk'],
  ['copied-disk', 'Copied disk'],
  ['join', 'A node joins'],
  ['regions', 'Regions'],
  ['strict-write', 'Message by message: a write'],
  ['competing-increments', 'Message by message: two increments'],
  ['transfer', 'Message by message: a transfer'],
  ['coordinator-crash', 'Message by message: a coordinator dies'],
  ['read-meets-intent', 'Message by message: a read meets an intent'],
]);

/** The first lesson that a visitor sees. */
export const firstLesson = 'write-and-read';
