/** Authentication and authorization over the Redis protocol, with the error replies that Redis clients expect. */

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import * as fc from 'fast-check';
import { createAccess, createUsers, type Rights } from '../../../test/support/access/known-users.ts';
import {
  multibulk,
  startRedisHarness,
  type RawRedisClient,
  type RedisHarness,
} from '../../../test/support/redis/test-harness.ts';
import { hashToken } from '../../serving/access/password-hash.ts';
import { Users } from '../../serving/access/users.ts';
import { authorizeCall } from './authorize-call.ts';
import { extractKeys, getRequiredPermission } from '../command/command.ts';
import { defaultDatabase } from '../command/database.ts';
import type { Command } from './call.ts';
import { commands } from '../server/table/command-table.ts';
import { Session, type DatabaseContext } from '../server/session.ts';

const rights: Readonly<Record<string, Rights>> = {
  alice: { read: ['shared/'], write: ['cart/'] },
  guest: {},
  ops: { isAdmin: true },
};

interface Endpoint extends RedisHarness {
  readonly access: ReturnType<typeof createAccess>['access'];
  readonly logged: readonly string[];
  /** Opens a connection that is authenticated as this user. */
  as(name: string): Promise<TestClient>;
}
type TestClient = (request: string) => Promise<string>;

async function openEndpoint(context: TestContext, given = rights): Promise<Endpoint> {
  const { access, logged } = createAccess(given);
  const harness = await startRedisHarness(context, { access, mayFlush: true });
  return {
    ...harness,
    access,
    logged,
    as: async (name) => {
      const say = createTestClient(await harness.connect());
      assert.equal(await say(`AUTH ${name} ${name}-token`), '+OK\r\n');
      return say;
    },
  };
}

function createTestClient(client: RawRedisClient): TestClient {
  return async (request) => {
    client.send(multibulk(...request.split(' ')));
    return await client.reply();
  };
}

/** A call of the command with these keys and the minimum number of arguments. The call never blocks. */
function callOf({ name, arity, keys, syntax, checkSubcommand }: Command, named: readonly string[]): string[] {
  const [key = 'a', other = key] = named;
  const args = Array.from({ length: Math.max(Math.abs(arity), 2) }, () => '1').with(0, name);
  if (arity === 1) args.length = 1;
  // The first subcommand, with the arguments that it needs.
  const subcommand =
    checkSubcommand && /[A-Z]+(?: [a-z<][\w-]*)*/.exec(syntax.replace('[REPLACE] ', ''))?.[0];
  if (subcommand !== undefined) args.splice(1, Infinity, ...subcommand.split(' '));
  if (keys === undefined) return args;
  if (keys.extract !== undefined) {
    return [name, ...(name === 'xread' ? [] : ['GROUP', 'g', 'c']), 'STREAMS', key, other, '0', '0'];
  }
  args[keys.first] = key;
  if (keys.last === -2) return [name, key, other, '-1'];
  if (keys.last >= 0) return args;
  return keys.step === 1 ? [...args.slice(0, keys.first), key, other] : [name, key, '1', other, '1'];
}

const prefixes = fc.subarray(['', 'a', 'b', 'ab/']);
const keysNamed = fc.array(fc.constantFrom('a', 'b', 'ab/1', 'c'), { minLength: 1, maxLength: 2 });

test('no command runs without the permission that its definition requires [slow]', async (context) => {
  const { access, connect, node } = await openEndpoint(context);
  const client = await connect();
  // The first four change how a connection replies, and need no permission. Pub/sub has separate channel permissions.
  const tried = commands.filter(
    ({ name, group }) => !['quit', 'multi', 'reset', 'monitor'].includes(name) && group !== 'pubsub',
  );
  const who = fc.constantFrom('stranger', 'user', 'monitor', 'admin');
  const property = fc.property(
    ...[fc.constantFrom(...tried), prefixes, prefixes, who, keysNamed],
    async (command, read, write, who, keys) => {
      access.users = createUsers({
        eve: { read, write, isMonitor: who === 'monitor', isAdmin: who === 'admin' },
      });
      client.send(multibulk('RESET'));
      if (who !== 'stranger') client.send(multibulk('AUTH', 'eve', 'eve-token'));
      await client.replies(who === 'stranger' ? 1 : 2);
      const asked = node.gets.length + node.puts.length;
      const args = callOf(command, keys);
      client.send(multibulk(...args));
      const reply = await client.reply();

      const permission = getRequiredPermission(command, Buffer.from(args[1] ?? ''));
      assert.ok(permission !== undefined, `${command.name} names no permission`);
      if (permission === 'none') return;
      const named = [
        ...extractKeys(
          command,
          args.map((arg) => Buffer.from(arg)),
        ),
      ];
      const areAll = (prefixes: readonly string[]): boolean =>
        named.every((key) => prefixes.some((prefix) => key.toString().startsWith(prefix)));
      const mayRead = areAll([...read, ...write]);
      const has = {
        user: true,
        read: mayRead,
        write: areAll(write),
        script: command.keys === undefined || mayRead,
        monitor: who === 'monitor',
        flush: false,
        admin: false,
      };
      // If the source key is missing, read access to the key in the target database is enough.
      const target = `@db1/${args[1]}`;
      const [mayLook, mayMove] = [[...read, ...write], write].map((prefixes) =>
        prefixes.some((prefix) => target.startsWith(prefix)),
      );
      if (command.name === 'move' && who !== 'admin' && mayLook !== mayMove) return;
      const isAllowed =
        who === 'admin' ||
        (who !== 'stranger' && has[permission] && (command.name !== 'move' || mayMove === true));
      const isRefused = /^-(?:NOAUTH|NOPERM) /.test(reply);
      assert.equal(isRefused, !isAllowed, `${args.join(' ')}: ${reply}`);
      if (isRefused) assert.equal(node.gets.length + node.puts.length, asked);
    },
  );
  await fc.assert(property, { numRuns: 1_000 });
});

test('every command has a permission, and each subcommand with its own permission is in the syntax', () => {
  assert.deepEqual(
    commands.filter((command) => getRequiredPermission(command) === undefined),
    [],
  );
  for (const { name, syntax, permissions } of commands) {
    for (const [subcommand, permission] of permissions) {
      assert.match(permission, /^(?:none|user|read|script|flush|monitor|admin)$/, name);
      assert.ok(syntax.includes(subcommand.toUpperCase()), `${name} ${subcommand}`);
    }
  }
});

test('a refused command names the permission that it needs', async (context) => {
  const { as } = await openEndpoint(context, { app: { write: [''] } });
  const app = await as('app');
  for (const request of ['CLIENT LIST', 'CONFIG GET maxmemory'])
    assert.match(await app(request), /^-NOPERM .*"monitor": true/);
  assert.match(await app('FUNCTION LOAD code'), /^-NOPERM .*--admin/);
});

test('a read-only user can neither block the node with scripts nor remove the scripts of other users', async (context) => {
  const { as, connect } = await openEndpoint(context, {
    default: { read: ['public/'] },
    reader: { read: [''] },
    ops: { isAdmin: true },
    alice: { write: ['cart/'] },
  });
  const stranger = createTestClient(await connect());
  const loop = 'while(true)do(end)';
  for (const request of [
    ...[`EVAL ${loop} 0`, `EVAL_RO ${loop} 0`, `EVAL_RO ${loop} 1 public/1`, `EVALSHA ${'0'.repeat(40)} 0`],
    ...[`SCRIPT LOAD return(1)`, 'SCRIPT EXISTS 0', 'SCRIPT FLUSH', 'script flush async'],
  ]) {
    const name = request.split(' ', 1).join('').toLowerCase();
    const refusal = `-NOPERM User default has no permissions to run the '${name}' command`;
    assert.equal((await stranger(request)).split(/[.\r]/, 1)[0], refusal, request);
  }
  const reader = await as('reader');
  assert.match(await reader(`EVAL ${loop} 0`), /^-NOPERM /);
  assert.equal(await reader('EVAL_RO return(1) 1 public/1'), ':1\r\n');
  const alice = await as('alice');
  assert.equal(await alice('EVAL return(1) 0'), ':1\r\n');
  assert.match(await alice('SCRIPT FLUSH'), /^-NOPERM /);
  assert.match(await alice('SCRIPT LOAD return(1)'), /^\$40\r\n/);
  assert.equal(await (await as('ops'))('SCRIPT FLUSH'), '+OK\r\n');
});

test('a stored script runs with the permissions of its caller, and only an admin can access the key that stores scripts', async (context) => {
  const { as } = await openEndpoint(context, { ...rights, eve: { read: ['@db0/'], write: ['@db0/'] } });
  const script = 'return(redis.call("INCR",KEYS[1]))';
  const sha = createHash('sha1').update(script).digest('hex');
  const [ops, alice, eve] = [await as('ops'), await as('alice'), await as('eve')];
  // Store a different text under the script's SHA-1. No node accepts that text as the script.
  assert.equal(await eve(`HSET @db0/scripts ${sha} return(0)`), ':1\r\n');
  assert.match(await alice(`EVALSHA ${sha} 1 cart/visits`), /^-NOSCRIPT /);
  // Store the script as another node would.
  assert.equal(await ops(`HSET @db0/scripts ${sha} ${script}`), ':0\r\n');
  assert.equal(await alice(`EVALSHA ${sha} 1 other`), '-NOPERM No permissions to access a key\r\n');
  assert.equal(await alice(`EVALSHA ${sha} 1 cart/visits`), ':1\r\n');
  for (const request of [`HGET @db0/scripts ${sha}`, 'DEL @db0/scripts', `EVALSHA ${sha} 1 @db0/scripts`])
    assert.equal(await alice(request), '-NOPERM No permissions to access a key\r\n', request);
  const loaded = (await alice('SCRIPT LOAD return(redis.call("GET",KEYS[1]))')).slice(5, -2);
  assert.equal(await ops(`HEXISTS @db0/scripts ${loaded}`), ':1\r\n', 'it is stored for all nodes');
});

test('a command that declares no permission is refused even to an admin', () => {
  const { access } = createAccess(rights);
  const { users } = access;
  const known = commands.find(({ name }) => name === 'ping');
  assert.ok(known !== undefined && users !== undefined);
  const server = { access, wallNow: () => 0, database: defaultDatabase } as unknown as DatabaseContext;
  const session = new Session({ id: 1, server, address: '', localAddress: '' });
  session.user = users.findByName('ops');
  const args = ['x', 'a'].map((arg) => Buffer.from(arg));
  assert.equal(authorizeCall(session, { command: known, args }), undefined);
  const refusal = authorizeCall(session, { command: { ...known, permissions: new Map() }, args });
  assert.match(JSON.stringify(refusal), /NOPERM/);
});

test('authentication and permission errors match those of Redis [slow]', async (context) => {
  const { connect, as, logged } = await openEndpoint(context);
  const say = createTestClient(await connect());
  assert.equal(await say('PING'), '-NOAUTH Authentication required.\r\n');
  assert.match(await say('HELLO 3'), /^-NOAUTH HELLO must be called with the client already authenticated/);
  const wrong = '-WRONGPASS invalid username-password pair or user is disabled.\r\n';
  assert.ok((await say('AUTH ops')).startsWith(wrong.trimEnd()));
  assert.equal(await say('AUTH alice ops-token'), wrong);
  assert.equal(await say('HELLO 3 AUTH alice ops-token'), wrong);
  assert.match(await say('HELLO 3 AUTH alice alice-token SETNAME cart'), /^%7\r\n/);
  assert.equal(await say('ACL WHOAMI'), '$5\r\nalice\r\n');
  assert.match(await say('CLIENT INFO'), / user=alice /);
  assert.equal(await say('SET cart/1 apples'), '+OK\r\n');
  assert.equal(await say('SET shared/1 apples'), '-NOPERM No permissions to access a key\r\n');
  assert.equal(await say('GET shared/1'), '_\r\n');
  assert.match(await say('FLUSHALL'), /^-NOPERM User alice has no permissions to run the 'flushall' command/);
  assert.match(await say('CLIENT LIST'), /^-NOPERM /);
  // A wrong password keeps the current user, and RESET drops the authentication.
  assert.equal(await say('AUTH ops nonsense'), wrong);
  assert.equal(await say('GET cart/1'), '$6\r\napples\r\n');
  assert.equal(await say('RESET'), '+RESET\r\n');
  assert.match(await say('GET cart/1'), /^-NOAUTH /);
  assert.equal(await (await as('ops'))('FLUSHALL'), '+OK\r\n');
  assert.match(logged.join('\n'), /access\.refused "alice" was refused: FLUSHALL .*127\.0\.0\.1/);
  const asked = logged.filter((line) => line.startsWith('operator.asked'));
  assert.equal(asked.length, 1);
  assert.match(asked.join(), /ops asked for FLUSHALL, which deletes all keys .*127\.0\.0\.1/);
  assert.doesNotMatch(logged.join('\n'), /-token|nonsense/);
});

test('a key that a script may not use is not logged', async (context) => {
  const { as, logged } = await openEndpoint(context);
  const say = await as('alice');
  for (const call of ["'GET','secret'", "'SET','shared/secret',1"])
    assert.match(await say(`EVAL redis.call(${call}) 1 cart/1`), /No permissions to access a key/);
  assert.match(logged.join('\n'), /"alice" was refused: access to a key without permission/);
  assert.doesNotMatch(logged.join('\n'), /secret/);
});

test('every failed login as default gets the same hint about user names', async (context) => {
  const { access, connect } = await openEndpoint(context);
  const say = createTestClient(await connect());
  const replies = new Set<string>();
  const withDefault = new Users([
    { name: 'default', token: hashToken('secret'), read: [], write: [], isMonitor: false, isAdmin: false },
  ]);
  for (const users of [createUsers(rights), withDefault]) {
    access.users = users;
    for (const login of ['AUTH wrong', 'AUTH default wrong', 'HELLO 3 AUTH default wrong'])
      replies.add(await say(login));
  }
  const [reply = ''] = replies;
  assert.equal(replies.size, 1);
  const [, hint = ''] =
    /^-WRONGPASS invalid username-password pair or user is disabled\.( .*user name.*\r\n)$/.exec(reply) ??
    assert.fail(reply);
  for (let attempt = 0; attempt < 12; attempt++) await say(`AUTH guess-${attempt}`);
  const blocked = await say('AUTH another');
  assert.ok(blocked.startsWith('-WRONGPASS too many') && blocked.endsWith(hint), blocked);
});

test('a user may flush with the permission and write access to all keys, and is otherwise told what is missing', async (context) => {
  const { as } = await openEndpoint(context, {
    ...rights,
    app: { write: [''] },
    cache: { write: [''], mayFlush: true },
    narrow: { read: [''], write: ['cart/'], mayFlush: true },
  });
  const [app, cache, narrow] = [await as('app'), await as('cache'), await as('narrow')];
  for (const name of ['FLUSHDB', 'FLUSHALL']) {
    await app('SET page stale');
    assert.equal(
      await app(name),
      `-NOPERM User app has no permissions to run the '${name.toLowerCase()}' command. ` +
        `${name} needs the permission --flush: add "flush": true to the user app in the users file\r\n`,
    );
    assert.match(await narrow(name), /^-NOPERM .* --flush, which is only for a user who may write all keys/);
    assert.equal(await app('EXISTS page'), ':1\r\n');
    assert.equal(await cache(name), '+OK\r\n');
    assert.equal(await app('EXISTS page'), ':0\r\n');
  }
  for (const request of ['SCRIPT FLUSH', 'FUNCTION FLUSH', 'CLIENT LIST'])
    assert.match(await cache(request), /^-NOPERM /);
  const ops = await as('ops');
  assert.match(await ops('ACL GETUSER app'), / -flushall -flushdb /);
  assert.doesNotMatch(await ops('ACL GETUSER cache'), /-flushall|-flushdb/);
});

test('INFO has the same fields for every user, since clients read them', async (context) => {
  const { as } = await openEndpoint(context, { ...rights, watcher: { isMonitor: true } });
  const fieldsFor = async (name: string): Promise<readonly string[]> =>
    (await (await as(name))('INFO')).match(/^(?!keys_on_this_node)\w+(?=:)/gm) ?? [];
  const all = await fieldsFor('ops');
  for (const field of ['connected_clients', 'used_memory', 'used_memory_human', 'aof_enabled', 'peers_up'])
    assert.ok(all.includes(field), field);
  for (const name of ['alice', 'guest', 'watcher']) assert.deepEqual(await fieldsFor(name), all, name);
});

test('a user without write access cannot store a script for other clients', async (context) => {
  const { as } = await openEndpoint(context);
  const [guest, alice] = [await as('guest'), await as('alice')];
  assert.match(await guest('SCRIPT LOAD return(1)'), /^\$40/);
  assert.match(await alice('SCRIPT LOAD return(2)'), /^\$40/);
  assert.equal(await (await as('ops'))('HLEN @db0/scripts'), ':1\r\n');
});

test('the connections of a removed user can be closed', async (context) => {
  const { as, access, connect } = await openEndpoint(context);
  const alice = await connect();
  assert.equal(await createTestClient(alice)('AUTH alice alice-token'), '+OK\r\n');
  access.users = createUsers({ ops: { isAdmin: true } });
  const ops = await as('ops');
  assert.match(await ops('CLIENT LIST'), / user=alice /);
  assert.equal(await ops('CLIENT KILL USER alice'), ':1\r\n');
  assert.equal(await alice.ended(), '');
  assert.equal(await ops('CLIENT KILL USER alice'), "-ERR No such user 'alice'\r\n");
});

test('multi-key commands, transactions and scripts are refused if one key is not allowed', async (context) => {
  const { as, connect, node } = await openEndpoint(context);
  const say = await as('alice');
  for (const request of [
    ...['MSET cart/1 a other b', 'MGET cart/1 other', 'DEL cart/1 other', 'WATCH other'],
    ...['EVAL return(redis.call("SET",KEYS[1],1)) 1 shared/1', 'EVAL_RO return(1) 1 other'],
  ]) {
    assert.equal(await say(request), '-NOPERM No permissions to access a key\r\n', request);
  }
  assert.equal(await say('EVAL return(redis.call("SET",KEYS[1],ARGV[1])) 1 cart/1 other'), '+OK\r\n');
  assert.match(await say('EVAL return(redis.call("GET","other")) 1 cart/1'), /^-NOPERM /);
  assert.equal(await say('EVAL return(ARGV[1]) 0 other'), '$5\r\nother\r\n');
  assert.match(await say('EVAL_RO return(redis.call("SET",KEYS[1],1)) 1 shared/1'), /^-ERR Write commands/);

  assert.equal(await say('MULTI'), '+OK\r\n');
  assert.equal(await say('SET cart/2 x'), '+QUEUED\r\n');
  assert.match(await say('SET other x'), /^-NOPERM /);
  assert.match(await say('EXEC'), /^-EXECABORT /);
  assert.deepEqual(await node.records.keys(), ['cart/1']);

  // Requests that arrive in the same packet as AUTH wait for it.
  const client = await connect();
  client.send(Buffer.concat([multibulk('AUTH', 'alice', 'alice-token'), multibulk('GET', 'cart/1')]));
  assert.deepEqual(await client.replies(2), ['+OK\r\n', '$5\r\nother\r\n']);
});

test('a script reads and lists only keys that its user may read, including undeclared keys', async (context) => {
  const { access } = createAccess({ alice: { write: ['cart/'] }, ops: { isAdmin: true } });
  const harness = await startRedisHarness(context, { access, groups: ['{}'] });
  const [ops, alice] = [createTestClient(await harness.connect()), createTestClient(await harness.connect())];
  await ops('AUTH ops ops-token');
  await alice('AUTH alice alice-token');
  for (const key of ['secret', '{1}secret', 'cart/{1}', 'cart/1']) await ops(`SET ${key} x`);
  const readOnly = '#!lua\tflags=no-writes\nreturn(redis.call("GET","secret"))';
  for (const request of [
    'EVAL_RO return(redis.call("GET","secret")) 0',
    'EVAL_RO return(redis.call("GET","{1}secret")) 0',
    'EVAL_RO return(redis.call("GET","{1}secret")) 1 cart/{1}',
    `EVAL ${readOnly} 0`,
  ])
    assert.match(await alice(request), /^-NOPERM No permissions to access a key/, request);
  assert.equal(await alice('EVAL_RO return(redis.call("GET","cart/1")) 0'), '$1\r\nx\r\n');
  const list = 'EVAL return(redis.call("SCAN",0,"MATCH","*{1}*")[2]) 1 cart/{1}';
  assert.equal(await alice(list), '*1\r\n$8\r\ncart/{1}\r\n');
  assert.match(await ops(list), /^\*2/);
});

test('lists and counts of keys leave out those that the user may not read', async (context) => {
  const { as } = await openEndpoint(context);
  const ops = await as('ops');
  for (const key of ['cart/1', 'shared/1', 'other', 'secret']) await ops(`SET ${key} x`);
  assert.equal(await ops('DBSIZE'), ':4\r\n');
  const alice = await as('alice');
  assert.equal(await alice('DBSIZE'), ':2\r\n');
  for (const request of ['KEYS *', 'SCAN 0 COUNT 100', 'SCAN 0 TYPE string COUNT 100']) {
    const reply = await alice(request);
    assert.ok(reply.includes('cart/1') && reply.includes('shared/1'), reply);
    assert.ok(!reply.includes('other') && !reply.includes('secret'), reply);
  }
  const info = await alice('INFO');
  assert.match(info, /db0:keys=2,/);
  assert.doesNotMatch(info, /keys_on_this_node/);
  assert.equal(await (await as('guest'))('DBSIZE'), ':0\r\n');
});

test('an unauthenticated client is the user "default", if that user needs no password', async (context) => {
  const { connect, as } = await openEndpoint(context, { ...rights, default: { read: ['public/'] } });
  const say = createTestClient(await connect());
  assert.equal(await say('GET public/1'), '$-1\r\n');
  assert.equal(await say('SET public/1 x'), '-NOPERM No permissions to access a key\r\n');
  assert.equal(await say('ACL WHOAMI'), '$7\r\ndefault\r\n');
  assert.match(await say('AUTH anything'), /^-ERR AUTH <password> called without any password configured/);
  assert.equal(await (await as('ops'))('AUTH default anything'), '+OK\r\n');
});

test('an unauthenticated client cannot fill the memory, but a large request may directly follow AUTH', async (context) => {
  const { connect } = await openEndpoint(context);
  const long = multibulk('SET', 'cart/1', 'x'.repeat(500_000));
  const stranger = await connect();
  stranger.send(long.subarray(0, 200_000));
  assert.match(await stranger.ended(), /^-NOAUTH /);
  const client = await connect();
  client.send(Buffer.concat([multibulk('AUTH', 'alice', 'alice-token'), long]));
  assert.deepEqual(await client.replies(2), ['+OK\r\n', '+OK\r\n']);
});

test('a user who is removed or gets a new secret loses access at once, even within a transaction', async (context) => {
  const { as, access, connect } = await openEndpoint(context);
  const alice = await as('alice');
  const other = await as('alice');
  assert.equal(await other('MULTI'), '+OK\r\n');
  assert.equal(await other('SET cart/1 x'), '+QUEUED\r\n');
  access.users = createUsers({ ...rights, alice: { read: ['cart/'] } });
  assert.match(await alice('SET cart/1 x'), /^-NOPERM /);
  assert.match(await other('EXEC'), /^-EXECABORT /);
  const renewed = createUsers(rights).entries.map((user) => ({
    ...user,
    token: hashToken(`new ${user.name}`),
  }));
  access.users = new Users(renewed);
  assert.match(await other('GET cart/1'), /^-NOAUTH /);
  access.users = createUsers({ guest: {} });
  assert.match(await alice('GET cart/1'), /^-NOAUTH /);
  await assert.rejects(alice('PING'), /closed/);
  access.users = undefined;
  assert.equal(await createTestClient(await connect())('PING'), '+PONG\r\n');
});
