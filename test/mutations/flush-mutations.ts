/** Lines that keep a flush whose client has given up from deleting later writes. */

import type { Mutation } from './mutation.ts';

const flush = 'src/redis/server/keyspace/flush.ts';
const deleteUnchanged = 'src/redis/server/keyspace/delete-unchanged.ts';
const tests = ['src/redis/server/keyspace/flush.test.ts'];

export const flushMutations: readonly Mutation[] = [
  {
    name: 'background-flush-compares-versions',
    guarantee: 'a flush without a client spares a key that changes after it was listed',
    file: deleteUnchanged,
    find: 'current.isVersion(oldDot)',
    replace: 'true',
    tests,
  },
  {
    name: 'background-flush-spares-imports',
    guarantee: 'a flush without a client spares a later import',
    file: deleteUnchanged,
    find: '(isBackdated(dot) ? node.importedAgeMsMax : 0)',
    replace: '0',
    tests,
  },
  {
    name: 'background-flush-spares-hints',
    guarantee: 'a flush without a client spares a later write that only hints hold',
    file: deleteUnchanged,
    find: "{ kind: 'delete', written }",
    replace: "{ kind: 'delete' }",
    tests,
  },
  {
    name: 'background-flush-starts-in-time',
    guarantee: 'a flush that a paused node reads after its client has given up deletes nothing',
    file: flush,
    find: 'node.isAbandoned({ isDisconnected: true, presence })',
    replace: 'false',
    tests,
  },
  {
    name: 'background-flush-drops-later-commands',
    guarantee: 'a write that has waited behind a flush during a pause is dropped if its client has given up',
    file: flush,
    find: '!hasRun || node.measurePauseAgeMs(presence.stallCountAtSend) > 0',
    replace: '!hasRun',
    tests,
  },
  {
    name: 'forwarded-flush-loses-its-client',
    guarantee: 'a flush from another region spares what is written after its client has given up',
    file: 'src/redis/engine/home/forward-calls.ts',
    find: 'operations.some(hasFlush)',
    replace: 'false',
    tests,
  },
  {
    name: 'later-flush-shares-start',
    guarantee: 'a flush behind an abandoned one spares the writes since that one began',
    file: flush,
    find: 'getAbandonedFlushStartMs(session) ?? Infinity',
    replace: 'Infinity',
    tests,
  },
  {
    name: 'forwarded-flush-shares-start',
    guarantee: 'a flush behind an abandoned one spares later writes in another region too',
    file: 'src/redis/engine/home/forward-calls.ts',
    find: 'abandonedFlushStartMs: getAbandonedFlushStartMs(session),',
    replace: '',
    tests,
  },
];
