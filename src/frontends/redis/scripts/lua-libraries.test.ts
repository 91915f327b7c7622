/**
 * Lua's libraries on typical script arguments: strings from `ARGV`, and millisecond timestamps, which exceed 32 bits. The expected results
 * come from Redis 7.0.15.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { parseReply } from '../../../../test/support/redis/command-keys.ts';

/** `ARGV` is 7 and 1700000000000. Only the first three results are shown. */
const results: Readonly<Record<string, string>> = {
  'bit.band(ARGV[1], 3)': '3 nil nil',
  "bit.bor('0x10', 1)": '17 nil nil',
  "bit.lshift(1, '4')": '16 nil nil',
  'bit.tobit(7.5)': '8 nil nil',
  'bit.tobit(6.5)': '6 nil nil',
  'bit.tobit(2^40 + 3.7)': '4 nil nil',
  "bit.rol('-7', 3)": '-49 nil nil',
  'bit.tohex(255, -2)': 'FF nil nil',
  "bit.tohex('255', 0)": ' nil nil',
  'bit.band()': "user_script:1: bad argument #1 to 'band' (number expected, got no value) nil nil",
  "bit.band('x')": "user_script:1: bad argument #1 to 'band' (number expected, got string) nil nil",
  'bit.lshift(1)': "user_script:1: bad argument #2 to 'lshift' (number expected, got no value) nil nil",
  "struct.pack('>I4', ARGV[1]) == '\\0\\0\\0\\7'": 'true nil nil',
  "struct.pack('<i2f', '-2', '0.5') == '\\254\\255\\0\\0\\0\\63'": 'true nil nil',
  "struct.pack('B', 'x')": "user_script:1: bad argument #2 to 'pack' (number expected, got string) nil nil",
  "struct.unpack('>I2', '\\1\\2\\3', '2')": '515 4 nil',
  "struct.unpack('B', 7)": '55 2 nil',
  "struct.unpack('B', {})": "user_script:1: bad argument #2 to 'unpack' (string expected, got table) nil nil",
  "struct.size('i0')": '0 nil nil',
  'cmsgpack.unpack({})': "user_script:1: bad argument #1 to 'unpack' (string expected, got table) nil nil",
  "cmsgpack.unpack_one(cmsgpack.pack(1, 2), '1')": '-1 2 nil',
  "cmsgpack.unpack_limit('\\1')":
    "user_script:1: bad argument #2 to 'unpack_limit' (number expected, got no value) nil nil",
  'cjson.decode(12)': '12 nil nil',
  'cjson.decode({})': "user_script:1: bad argument #1 to 'decode' (string expected, got table) nil nil",
  'cjson.encode({ [true] = 1 })':
    'user_script:1: Cannot serialise boolean: table key must be a number or string nil nil',
  "string.format('%d', ARGV[2])": '1700000000000 nil nil',
  "string.format('%-15d|%%|%5.1f|%s', -1700000000000, 2, 'x')": '-1700000000000 |%|  2.0|x nil nil',
  "string.format('%020d', 1700000000000)": '00000001700000000000 nil nil',
  "string.format('%016x', 1700000000000)": '0000018bcfe56800 nil nil',
  "string.format('%x', -7)": 'fffffffffffffff9 nil nil',
  "string.format('%5d|%05d', 42, 42)": '   42|00042 nil nil',
  "tonumber('ffffffffff', 16)": '1099511627775 nil nil',
  "tonumber('0xffffffffff', 16)": '1099511627775 nil nil',
  "tonumber('ffffffff', 16)": '4294967295 nil nil',
  "tonumber('zz', 36)": '1295 nil nil',
  "tonumber('9', 8)": 'nil nil nil',
  'ARGV[1] + 1': '8 nil nil',
  'redis.sha1hex(7)': '902ba3cda1883801594b6e1b452790cc53948fda nil nil',
  "math.max('10', 9)": '10 nil nil',
  'loadstring(7)': `nil [string "7"]:1: unexpected symbol near '7' nil`,
};

test('the libraries of scripts read their arguments as those of Redis do', async (context) => {
  const { call } = await startRedisHarness(context);
  for (const [expression, expected] of Object.entries(results)) {
    const source = `local _, a, b, c = pcall(function() local a, b, c = ${expression} return a, b, c end)
      return tostring(a) .. ' ' .. tostring(b) .. ' ' .. tostring(c)`;
    const reply = await call('EVAL', source, '0', '7', '1700000000000');
    assert.equal(parseReply(reply), expected, expression);
  }
});
