import assert from 'node:assert/strict';
import { test } from 'node:test';

import { formatResumeHint } from './long-task.ts';

test('the resume command has the new position and no password', () => {
  const words = [
    'import',
    'a b',
    '--user',
    'ada:secret',
    '--from=3',
    '--from',
    '7',
    '--addr',
    'n1:9001',
    '--user=x:y',
  ];
  assert.match(formatResumeHint('9', words), / import ['"]a b['"] --addr n1:9001 --from 9$/);
});
