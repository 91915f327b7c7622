/** Lines that keep copies on different machines, and the workers of a node together. */

import type { Mutation } from './mutation.ts';

export const workerMutations: readonly Mutation[] = [
  {
    name: 'workers-machine-is-zone',
    guarantee: 'two workers of one machine do not hold two copies of a key where there are enough machines',
    file: 'src/config/worker-members.ts',
    find: `const zone = entry.zone ?? (machinesAreZones ? entry.id : '');`,
    replace: `const zone = entry.zone ?? '';`,
    tests: ['src/config/worker-members.test.ts'],
  },
  {
    name: 'workers-hint-on-another-machine',
    guarantee: 'the hint for an owner is not kept on the machine of another copy where there is one without',
    file: 'src/replica/requests/routing.ts',
    find: '!taken.has(zones.get(fallback))',
    replace: 'true',
    tests: ['src/replica/requests/routing.test.ts'],
  },
  {
    name: 'workers-read-where-hints-are',
    guarantee: 'a read asks the very nodes that a write has given hints to',
    file: 'src/replica/requests/routing.ts',
    find: 'targets.push(fallback);\n    asked.add(fallback);',
    replace: 'targets.push(fallback);',
    tests: ['src/replica/requests/routing.test.ts'],
  },
  {
    name: 'workers-not-left-behind',
    guarantee: 'a node does not start without a worker that has records',
    file: 'src/server/worker-folders.ts',
    find: 'worker > workers &&',
    replace: 'worker < 0 &&',
    tests: ['src/server/worker-folders.test.ts'],
  },
  {
    name: 'workers-fixed-without-copies',
    guarantee: 'no worker is added that would report keys stored elsewhere as missing',
    file: 'src/server/worker-folders.ts',
    find: 'if (before >= workers) return;',
    replace: 'if (before >= 0) return;',
    tests: ['src/server/worker-folders.test.ts'],
  },
  {
    name: 'workers-started-again',
    guarantee: 'a worker that exits is restarted',
    file: 'src/server/worker-supervisor.ts',
    find: 'this.#restartLater(slot, end);\n  }',
    replace: '}',
    tests: ['src/server/worker-supervisor.test.ts'],
  },
  {
    name: 'workers-not-restarted-in-a-circle',
    guarantee: 'a worker that keeps failing is not restarted in a busy loop',
    file: 'src/server/worker-supervisor.ts',
    find: 'livedMs >= programLimits.workerStableMs ? 0 : slot.failures + 1',
    replace: '0',
    tests: ['src/server/worker-supervisor.test.ts'],
  },
  {
    name: 'workers-end-with-their-node',
    guarantee: 'no worker outlives the process that started it',
    file: 'src/server/worker-channel.ts',
    find: `process.on('disconnect', events.onOrphaned);`,
    replace: '',
    tests: ['test/e2e/workers.test.ts'],
  },
  {
    name: 'workers-port-of-nobody-else',
    guarantee: 'workers do not share their port with those of another node',
    file: 'src/server/serve-workers.ts',
    find: 'await refuseTaken(sharedListen);',
    replace: '',
    tests: ['test/e2e/workers.test.ts'],
  },
];
