import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tokenHashOf } from '../frontends/access/password-hash.ts';
import { checkUsers } from './users-schema.ts';
import { parseNodesFile } from './nodes-file.ts';

const token = tokenHashOf('a');

test('each mistake about users is refused with the field, its value and what is allowed', () => {
  const nodes = [{ id: 'n1', addr: '127.0.0.1:9001' }];
  const problemsOf = (users: unknown): string => {
    try {
      parseNodesFile(JSON.stringify({ nodes, n: 1, r: 1, w: 1, users }), 'nodes.json');
      return '';
    } catch (error) {
      return String(error);
    }
  };
  for (const [users, problem] of [
    [5, /users is 5, but must be an object of users by their names, or the path of a file/],
    [{}, /users is \{\}, but must have a user; without users leave out the field/],
    [{ 'a b': { token } }, /users\["a b"\] is .*, but must have a name of 1 to 64 letters/],
    [{ alice: {} }, /users\.alice is \{\}, but must have a password or a token/],
    [
      { alice: { pasword: 'a' } },
      /users\.alice\.pasword is not a setting here; allowed are password, token, read/,
    ],
    [
      { alice: { password: 'secret' } },
      /users\.alice\.password is "…", but must be a hash that `mini-dynamo user add`/,
    ],
    [
      { alice: { token, write: 'cart/' } },
      /users\.alice\.write is "cart\/", but must be a list of key prefixes/,
    ],
    [
      { alice: { token, write: ['cart/*'] } },
      /users\.alice\.write\[0\] is "cart\/\*", but .* leave out the trailing \*/,
    ],
    [
      { ['jörg'.normalize('NFC')]: { token }, ['jörg'.normalize('NFD')]: { token } },
      /users\["jörg"\] is .*, but must have a unique name: another name differs only/,
    ],
  ] as const) {
    assert.match(problemsOf(users).normalize('NFC'), problem);
  }
  assert.equal(problemsOf({ ['jörg'.normalize('NFD')]: { token } }), '');
  assert.match(problemsOf(JSON.parse('{"__proto__": {}}')), /must have/);
  assert.equal(problemsOf({ default: {}, 'jörg@home': { token, read: [''] } }), '');
  assert.equal(problemsOf('users.json'), '');
});

test('a file of users alone is checked the same way', () => {
  const checked = checkUsers({ alice: { token, admin: 1 } });
  assert.deepEqual(checked, {
    ok: false,
    problems: ['alice.admin is 1, but must be true or false: whether the user may do everything'],
  });
});
