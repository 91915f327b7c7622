import assert from 'node:assert/strict';
import { test } from 'node:test';

import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { confirmNoOp } from './confirm-no-op.ts';
import type { RoundProposal } from '../consensus/decide.ts';

/** A digit is the version of one record. The update writes if it sees version 9, and `x` is a read without a quorum. A letter
 * before a digit is the moment of that read. */
const cases: readonly (readonly [
  title: string,
  local: string,
  passes: string,
  answeredFrom: string | undefined,
])[] = [
  ['one current record takes one read', '1', '1', '1'],
  ['one stale record is read again after the update has seen it', '1', '2 2', '2'],
  ['several current records take two passes', '11', '11 11', '11'],
  ['one pass is enough if it finds all records at one moment', '11', 'a1a1', '11'],
  ['reads of different moments take two passes', '11', 'a1b1 11', '11'],
  ['a first pass that agrees with the local copies may be torn', '12', '12 22 22', '22'],
  ['stale copies are replaced by what two passes agree on', '11', '12 22 22', '22'],
  ['records that keep changing need a round', '11', '22 33 44', undefined],
  ['an update that changes the chosen versions needs a round', '11', '19', undefined],
  ['a failed read needs a round', '11', '11 1x', undefined],
];

const nodeContext = {
  clock: { wallNow: () => 0 },
  pages: { pagesOf: () => undefined },
  rpc: { isStopped: false },
} as unknown as NodeContext;

function createVersion(digit: string): StoredRecord {
  const dot = { wallMs: Number(digit), counter: 0, actor: 'n1.a' };
  return encodeRecord({ key: Uint8Array.of(1), dot }, crc32, murmur3);
}

for (const [title, local, passes, answeredFrom] of cases) {
  test(title, async () => {
    const reads = [...passes.matchAll(/([ab])?([\dx])/g)];
    let answer: unknown;
    const update = { isMultiRecord: true, settle: ({ result }: { result: unknown }) => (answer = result) };
    const propose = (
      bases: readonly { prepareResult: { newest: StoredRecord | undefined } }[],
    ): RoundProposal => {
      const result = bases.map(({ prepareResult }) => prepareResult.newest?.wallMs).join('');
      const roundRecords = bases.map((roundRecord) => ({ roundRecord, isChanged: result.includes('9') }));
      return {
        updates: [{ update, outcome: { kind: 'done', result } }],
        roundRecords,
      } as unknown as RoundProposal;
    };
    const copies = Array.from(local, (digit) => ({ prepareResult: { newest: createVersion(digit) } }));
    const result = await confirmNoOp(propose(copies), {
      nodeContext,
      decide: (_updates, bases) => propose(bases),
      read: () => {
        const [[, letter, digit = ''], quorum] = [
          reads.shift() ?? assert.fail('too many reads'),
          { answered: 2, required: 2 },
        ];
        if (digit === 'x')
          return Promise.resolve({ kind: 'unavailable', code: 'QUORUM_NOT_MET', message: '', ...quorum });
        const record = createVersion(digit);
        const moment = letter === undefined ? undefined : Symbol.for(letter);
        return Promise.resolve({ kind: 'found', record, version: record.version, moment, ...quorum });
      },
    });
    assert.deepEqual(
      [result, answer, reads],
      [answeredFrom === undefined ? 'needs prepare' : 'done', answeredFrom, []],
    );
  });
}
