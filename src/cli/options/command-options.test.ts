import assert from 'node:assert/strict';
import { test } from 'node:test';

import { parseInteger, parseWeight, waitOption } from './command-options.ts';

test('an option refuses 2.000 for a whole number, and warns where it reads a fraction', (context) => {
  assert.throws(() => parseInteger(1, 60_000)('2.000'), /in digits only/);
  const write = context.mock.method(process.stderr, 'write', () => true);
  const values = [waitOption('', 1).parseArg?.('2.000', 0), parseWeight('1.500')];
  write.mock.restore();
  assert.deepEqual(values, [2_000, 1.5]);
  // 1500 is not an allowed weight, so the number is unambiguous.
  assert.deepEqual(
    write.mock.calls.map((call) => call.arguments[0]),
    ['Warning: the number in "2.000" is read as 2: write 2000 if the dot separates thousands.\n'],
  );
});
