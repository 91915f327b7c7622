import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { createAccess } from '../../../../test/support/access/known-users.ts';
import {
  call,
  multibulk,
  startRedisHarness,
  type RawRedisClient,
} from '../../../../test/support/redis/test-harness.ts';

async function connectAsAdmin(
  context: TestContext,
): Promise<{ readonly client: RawRedisClient; readonly logged: readonly string[] }> {
  const { access, logged } = createAccess({ ops: { isAdmin: true } });
  const client = await (await startRedisHarness(context, { access })).connect();
  await call(client, 'AUTH ops ops-token');
  return { client, logged };
}

const listActions = (logged: readonly string[]): readonly (string | undefined)[] =>
  logged.map((line) => /^operator\.asked ops asked for (.*) \{"address":"127\.0\.0\.1"/.exec(line)?.[1]);

test('deletes count whether they come singly, in one command, in a pipeline or in a transaction', async (context) => {
  const { client, logged } = await connectAsAdmin(context);
  const names = Array.from({ length: 100 }, (_, index) => `secret${index}`);
  const deletes = names.map((name) => ['DEL', name]);
  const requests = [
    [['UNLINK', ...names.map((name) => `@db9/${name}`)]],
    deletes,
    [['MULTI'], ...deletes, ['EXEC']],
    deletes.flatMap((args) => [['MULTI'], args, ['INCR', 'count'], ['EXEC']]),
    [['MULTI'], ...deletes, ['DISCARD'], ['MULTI'], ...deletes, ['NONSENSE'], ['EXEC']],
  ];
  for (const [database, calls] of requests.entries()) {
    await call(client, `SELECT ${database}`);
    client.send(Buffer.concat(calls.map((args) => multibulk(...args))));
    await client.replies(calls.length);
  }
  assert.deepEqual(
    listActions(logged),
    [9, 1, 2, 3].map((database) => `a bulk delete of at least 100 keys in database ${database}`),
  );
  assert.doesNotMatch(logged.join(), /secret/);
});

test('a command that changes the server is logged without its values, unless it is refused', async (context) => {
  const { client, logged } = await connectAsAdmin(context);
  const library = `"#!lua name=secret\\nredis.register_function('f', function() end)"`;
  for (const request of [
    ...['config set SLOWLOG-MAX-LEN 7 notify-keyspace-events Ex', 'CONFIG RESETSTAT', 'SLOWLOG RESET'],
    ...[`FUNCTION LOAD ${library}`, 'FUNCTION DELETE secret', 'FUNCTION FLUSH', 'SCRIPT FLUSH'],
    'CLIENT KILL ID 999',
    ...['CONFIG SET requirepass secret', 'CONFIG SET secret 1', 'FUNCTION DELETE secret', 'CONFIG secret'],
    ...['CONFIG GET maxmemory', 'SLOWLOG GET', 'SCRIPT LOAD return(1)', 'CLIENT SETNAME secret', 'SET a 1'],
  ])
    await call(client, request);
  assert.deepEqual(listActions(logged), [
    ...['CONFIG SET slowlog-max-len notify-keyspace-events', 'CONFIG RESETSTAT', 'SLOWLOG RESET'],
    ...['FUNCTION LOAD', 'FUNCTION DELETE', 'FUNCTION FLUSH', 'SCRIPT FLUSH', 'CLIENT KILL'],
  ]);
});
