import assert from 'node:assert/strict';
import { test } from 'node:test';

import { describeStoredValue } from '../../console/stored-type.ts';

test('a value is called JSON only if the client library parses it', () => {
  for (const [contentType, expected] of [
    ['application/json', 'JSON, 11 bytes'],
    ['Application/JSON; charset=utf-8', 'JSON, 11 bytes'],
    ['application/ld+json', 'JSON, 11 bytes, application/ld+json'],
    ['text/plain; charset=utf-8', 'Text, 11 bytes'],
    ['text/json', 'Text, 11 bytes, text/json'],
    ['application/x-www-form-urlencoded', 'Text, 11 bytes, application/x-www-form-urlencoded'],
    ['application/x-ndjson', 'Binary data, as text, 11 bytes, application/x-ndjson'],
    [undefined, 'Text, 11 bytes, no content type'],
  ] as const)
    assert.equal(describeStoredValue({ contentType, bytes: 11, isUtf8: true }), expected);
  assert.equal(
    describeStoredValue({ contentType: 'image/png', bytes: 11, isUtf8: false }),
    'Binary data, 11 bytes, image/png',
  );
});
