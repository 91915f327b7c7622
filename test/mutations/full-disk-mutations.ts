/** Lines that let a full disk free itself. */

import type { Mutation } from './mutation.ts';

export const fullDiskMutations: readonly Mutation[] = [
  {
    name: 'full-disk-takes-deletes',
    guarantee: 'a full disk accepts deletes',
    file: 'src/storage/log/log-writer.ts',
    find: "const canUseReserve = errorCodeOf(refusal) === 'DISK_FULL' && freesSpace();",
    replace: 'const canUseReserve = false;',
    tests: ['src/storage/full-disk.test.ts'],
  },
  {
    name: 'full-disk-keeps-room-for-deletes',
    guarantee: 'no value uses the space that a full disk reserves for deletes',
    file: 'src/storage/write/appender.ts',
    find: '!spaceFreeingPolicy.freesSpace({ space, record, replacedEntry })',
    replace: 'false',
    tests: ['src/storage/full-disk.test.ts'],
  },
  {
    name: 'full-disk-keeps-room-for-compaction',
    guarantee: 'a full disk can rewrite a segment that is half live',
    file: 'src/storage/maintenance/maintenance.ts',
    find: '(await reserve.releaseAll()) || ',
    replace: '',
    tests: ['src/storage/full-disk.test.ts'],
  },
  {
    name: 'full-disk-compacts',
    guarantee: 'a full disk reclaims the space of deleted values automatically',
    file: 'src/storage/log-store.ts',
    find: "this.#writer.state === 'full' && (await this.#maintenance.reclaimSpace(() => this.#sealSegment()))",
    replace: 'false',
    tests: ['src/storage/full-disk.test.ts'],
  },
  {
    name: 'full-disk-forgets-checkpoints-first',
    guarantee: 'no checkpoint refers to files that a full disk has removed',
    file: 'src/storage/maintenance/maintenance.ts',
    find: 'await this.#options.checkpointer.removeAll();',
    replace: '',
    tests: ['src/storage/full-disk.test.ts'],
  },
  {
    name: 'full-disk-raises-floors',
    guarantee: 'a full disk still purges tombstones below the floor',
    file: 'src/storage/floor/tombstone-floors.ts',
    find: 'await writeEssentialFile(options.disk, options.path ?? floorFileName, bytes);',
    replace: `const { disk, path = floorFileName } = options;
  const file = await disk.open(path, 'create');
  await file.write([bytes], 0);
  await file.close();`,
    tests: ['src/storage/full-disk.test.ts'],
  },
  {
    name: 'queued-batch-spares-reserve',
    guarantee: 'a full disk keeps the space that its compaction needs',
    file: 'src/storage/log/log-writer.ts',
    find: 'this.#options.reserve.isInUse && batch.predatesRelease && !freesSpace()',
    replace: 'false',
    tests: ['src/storage/full-disk.test.ts'],
  },
  {
    name: 'reserve-is-incompressible',
    guarantee: 'releasing the reserve frees space on a file system that compresses',
    file: 'src/storage/log/log-reserve.ts',
    find: 'createIncompressibleBytes({ offset, length })',
    replace: 'new Uint8Array(length)',
    tests: ['src/storage/log/log-reserve.test.ts'],
  },
  {
    name: 'reserve-of-zeros-is-replaced',
    guarantee: "an earlier release's reserve of zeros is replaced",
    file: 'src/storage/log/log-reserve.ts',
    find: '      await this.#discardZeros(file);\n',
    replace: '',
    tests: ['src/storage/log/log-reserve.test.ts'],
  },
];
