import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { StoreError } from '../errors.ts';
import { readTaggedFields, taggedBytes, writeTaggedFields } from './tagged-fields.ts';

const time = fc.record({ wallMs: fc.maxSafeNat().map((each) => each % 2 ** 48), counter: fc.nat(0xffff) });
const takeover = fc.tuple(time, fc.nat(0xffff_ffff)).map(([at, nodeSum]) => ({ ...at, nodeSum }));
const anyFields = fc.record(
  {
    written: time,
    valueWritten: time,
    lastTransaction: time,
    takeover,
    modified: time,
    lastDirectCommit: time,
  },
  { requiredKeys: [] },
);

test('fields are read back as they were written, whatever unknown fields lie before them', async () => {
  const unknown = fc.tuple(fc.integer({ min: 7, max: 255 }), fc.uint8Array({ maxLength: 30 }));
  await fc.assert(
    fc.property(anyFields, fc.array(unknown, { maxLength: 3 }), (fields, others) => {
      const before = others.flatMap(([tag, content]) => [tag, 0, content.length, ...content]);
      const bytes = new Uint8Array(before.length + taggedBytes(fields));
      bytes.set(before);
      writeTaggedFields(fields, bytes, before.length);
      assert.deepEqual(readTaggedFields(bytes, 0, bytes.length), JSON.parse(JSON.stringify(fields)));
    }),
    { seed: 1 },
  );
});

test('the tag numbers match the stored format', () => {
  const bytes = new Uint8Array(33);
  const at = (wallMs: number): { wallMs: number; counter: number } => ({ wallMs, counter: 9 });
  writeTaggedFields({ written: at(0x0a), valueWritten: at(0x0b), lastTransaction: at(0x0c) }, bytes, 0);
  const hex = '01000800000000000a000902000800000000000b000903000800000000000c0009';
  assert.equal(Buffer.from(bytes).toString('hex'), hex);
});

test('arbitrary bytes are decoded or refused, and a truncated field is refused', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ max: 9, maxLength: 24 }), (bytes) => {
      try {
        readTaggedFields(bytes, 0, bytes.length);
      } catch (error) {
        assert.ok(error instanceof StoreError && error.code === 'RECORD_INVALID');
      }
    }),
    { seed: 1, numRuns: 1_000 },
  );
  const whole = new Uint8Array(11);
  writeTaggedFields({ written: { wallMs: 1, counter: 2 } }, whole, 0);
  for (let end = 1; end < whole.length; end++)
    assert.throws(() => readTaggedFields(whole, 0, end), { code: 'RECORD_INVALID' });
});
