import assert from 'node:assert/strict';
import { test } from 'node:test';

import { formatLinkRefusal, type AddressedSide } from './link-refusal-text.ts';

function region(name: string): AddressedSide {
  return {
    name,
    address: `${name}:7001`,
    record: { version: 1, founding: 1, level: 6, followsFile: false, members: [], owners: [] },
    data: [],
    formatCommand: (...args) => args.join(' '),
  };
}

const [local, remote] = [region('eu'), region('us')];

test('the advice never empties the only region that has keys', () => {
  for (const kind of ['both-replaced', 'removed', 'only-data'] as const) {
    for (const [kept, emptied] of [
      [local, remote],
      [remote, local],
    ] as const) {
      const [cause = '', ...advice] = formatLinkRefusal(
        { kind, candidates: [kept] },
        { local, remote },
      ).split('\n');
      assert.doesNotMatch(cause, /empty disks/);
      assert.deepEqual(advice, [
        `To keep the data of ${kept.name}, stop the nodes of ${emptied.name}, start them on empty disks, and run:`,
        `  regions add ${emptied.name} ${emptied.address} --here ${kept.name}`,
      ]);
    }
  }
});
