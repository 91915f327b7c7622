import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';

import { withoutPosix } from '../../../test/support/skips.ts';
import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { childEnvironment } from '../../program/compile-cache.ts';
import { forEachConcurrently, RetryingClient } from '../../tools/retrying-client.ts';

const main = join(import.meta.dirname, '..', 'main.ts');

test(
  'an export to a full disk stops after a complete line, and resumes from there [slow]',
  { skip: withoutPosix },
  async (t) => {
    const { port } = await startHarness(t);
    using client = new RetryingClient({ host: '127.0.0.1', port });
    const keys = Array.from({ length: 300 }, (_, index) => `key-${index}`);
    const body = Buffer.from('é'.repeat(200));
    await forEachConcurrently(
      keys,
      async (key) => void (await client.send({ method: 'PUT', path: `/kv/${key}`, body })),
    );
    const file = join(await temporaryFolder(t), 'keys.jsonl');
    const run = async (limit: string, ...words: readonly string[]): Promise<string> => {
      const call = [process.execPath, main, 'export', file, '--addr', `127.0.0.1:${port}`, ...words];
      const child = spawn('sh', ['-c', `ulimit -f ${limit} && exec "$0" "$@"`, ...call], {
        stdio: 'pipe',
        env: childEnvironment(),
      });
      const [told] = await Promise.all([text(child.stderr), once(child, 'close')]);
      return told;
    };
    const names = async (): Promise<readonly string[]> => {
      const lines = (await readFile(file, 'utf8')).trimEnd().split('\n');
      return lines.map((line) => (JSON.parse(line) as { readonly key: string }).key);
    };
    const failed = await run('100');
    const [, from = ''] =
      /Cannot write to .*keys\.jsonl: .*\nResume with: .* --from ([0-9a-f]{16})\n$/.exec(failed) ?? [];
    assert.notEqual(from, '', failed);
    assert.ok((await names()).length < keys.length);
    assert.match(await run('unlimited', '--from', from), /keys exported/);
    assert.deepEqual(new Set(await names()), new Set(keys));
  },
);
