import assert from 'node:assert/strict';
import { test } from 'node:test';

import { hashPassword, hashToken } from './password-hash.ts';
import { digestUsers } from './users-digest.ts';
import { Users, type UserEntry } from './users.ts';

const app: UserEntry = {
  name: 'app',
  token: hashToken('app'),
  read: [],
  write: ['a', 'b'],
  isMonitor: false,
  isAdmin: false,
};
const ops: UserEntry = { ...app, name: 'ops', token: hashToken('ops'), isAdmin: true };
const forAdmin = (...entries: UserEntry[]): string => digestUsers(new Users(entries), { isAdmin: true });
const forMonitor = (...entries: UserEntry[]): string => digestUsers(new Users(entries), { isAdmin: false });

test('the digest of the users depends neither on their order, nor on explicit defaults, nor on the release', () => {
  const rewritten = { ...app, write: ['b', 'a', 'b'], channels: [], mayFlush: false };
  for (const entries of [
    [app, ops],
    [ops, rewritten],
  ])
    assert.deepEqual(
      [forAdmin(...entries), forMonitor(...entries)],
      ['98e4317029068ea1', '265f7995f8e35d0b'],
    );
});

test('each user and each permission changes the digest', () => {
  const changes: Partial<UserEntry>[] = [
    {},
    { name: 'app2' },
    { read: [''] },
    { write: ['ab'] },
    { channels: [''] },
    { confinement: { databases: [0], read: [], write: [''] } },
    { confinement: { databases: [3], read: [], write: [''] } },
    { confinement: { databases: [3], read: [''], write: [] } },
    { mayFlush: true },
    { isMonitor: true },
    { isAdmin: true },
    { token: undefined },
  ];
  const digests = [forMonitor(ops), ...changes.map((change) => forMonitor(ops, { ...app, ...change }))];
  assert.equal(new Set(digests).size, digests.length);
});

test('a secret changes the digest only for an admin, and the right password does not reproduce it', async () => {
  const cost = { ln: 1, r: 1, p: 1 };
  const user = { ...app, password: await hashPassword('secret', cost) };
  for (const change of [{ token: hashToken('other') }, { password: await hashPassword('secret', cost) }]) {
    assert.equal(forMonitor({ ...user, ...change }), forMonitor(user));
    assert.notEqual(forAdmin({ ...user, ...change }), forAdmin(user));
  }
});
