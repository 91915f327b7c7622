/** Readers copy the code blocks of the migration guide, so the blocks must be safe for every application. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { readCodeBlocks } from '../e2e/runbooks/manual.ts';

const page = 'guides/migrating-from-redis.md';

test("the guide's URL has no database number, which could merge an application's databases", () => {
  const [url = ''] = readCodeBlocks(page, 'With one URL', 1, 'text');
  assert.equal(new URL(url).pathname, '');
});

test("the guide's URL logs in as a user who has channels and one database, and cannot flush", () => {
  const [url = ''] = readCodeBlocks(page, 'With one URL', 1, 'text');
  const [addUser = ''] = readCodeBlocks(page, "The application's user", 1);
  const command = `(mini-dynamo user add ${new URL(url).username} --db 0 --write '' --channels '' --token)`;
  assert.ok(addUser.includes(command), addUser);
});

test("the guide's init has no option, such as unordered prefixes that may hold a reader's locks", () => {
  const [create = ''] = readCodeBlocks(page, '2. Create the cluster', 3);
  assert.match(create, /^mini-dynamo init shop(?: [\w-]+=[\d.]+)+$/m);
});
