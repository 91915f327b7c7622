/** Credentials work as people save them, and no error repeats them. */

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { inspect } from 'node:util';
import * as fc from 'fast-check';

import { runCommand } from '../../test/e2e/run-command.ts';
import { temporaryFolder } from '../../test/support/frontends/stored-node.ts';
import { connect } from '../client/client.ts';
import { parseNodesFile } from '../config/nodes-file.ts';
import {
  credentialsVariable,
  formatCredentialsHint,
  getCredentials,
} from '../program/api-client/credentials.ts';
import { UsageFailure } from '../program/command-failure.ts';
import { redactAddress, redactFailure, redactUsageError } from '../program/redact-credentials.ts';
import { parseRedisUrl } from '../tools/redis-migration/redis-url.ts';

const marker = 'hunter';
const noise = fc.string({ unit: fc.constantFrom(...'%/?#@:\\\'"$& \n1éF='.split('')), maxLength: 4 });
const passwords = fc.tuple(noise, noise, noise).map((parts) => parts.join(marker));

test('the credentials variable may have a line end, a byte-order mark or quotes', (t) => {
  const original = process.env[credentialsVariable];
  t.after(() => {
    if (original === undefined) delete process.env[credentialsVariable];
    else process.env[credentialsVariable] = original;
  });
  for (const text of ['ada:a:b\r', '\uFEFFada:a:b\r\n\r', '"ada:a:b"\r', " 'ada:a:b' "]) {
    process.env[credentialsVariable] = text;
    assert.deepEqual(getCredentials(), { name: 'ada', password: 'a:b' }, JSON.stringify(text));
  }
  process.env[credentialsVariable] = 'ada:b \r';
  assert.equal(getCredentials()?.password, 'b ');
  assert.match(formatCredentialsHint(), /ends with white space/);
});

test('a Redis URL yields its encoded password, and no error repeats an unencoded one', async () => {
  const property = fc.property(passwords, fc.constantFrom('', 'ada'), (password, name) => {
    assert.deepEqual(parseRedisUrl(`redis://${name}:${encodeURIComponent(password)}@old\r`, {}), {
      address: { host: 'old', port: 6379 },
      login: { name, password },
    });
    try {
      assert.equal(parseRedisUrl(`redis://${name}:${password}@old`, {}).address.host, 'old');
    } catch (error) {
      assert.ok(error instanceof UsageFailure && !error.message.includes(marker), inspect(error));
    }
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
  assert.equal(parseRedisUrl('old', { REDISCLI_AUTH: 'secret\r' }).login?.password, 'secret');
});

test('no password survives redaction, whatever its characters', async () => {
  const property = fc.property(passwords, (password) => {
    const url = `http://ada:${password}@n1:9001`;
    assert.equal(redactAddress(url), 'http://…@n1:9001');
    const messages = [
      redactAddress(encodeURIComponent(url)),
      redactUsageError(`argument '${url}' is invalid`, [`--addr=${url}`]),
      redactUsageError(`error: too many arguments. Expected 1 argument but got 2: a, ${password}.`, []),
      redactFailure(`cannot access ${url}`, ['import', url]),
      ...[`--password=${password}`, `-uada:${password}`].map((arg) =>
        redactUsageError(`unknown option '${arg}'`, [arg]),
      ),
    ];
    assert.doesNotMatch(messages.join(), /hunter/);
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});

test('an invalid nodes file or client option is refused without its password', () => {
  const nodes = '"nodes":[{"id":"n1","addr":"127.0.0.1:1"}]';
  for (const [refuse, reason] of [
    [
      () => parseNodesFile('{"nodes":[{"id":"n1","addr":"http://ada:hunter@n1:1"}]}', 'f'),
      /must be host:port/,
    ],
    [() => parseNodesFile(`{${nodes},"users":{"ada":"hunter"}}`, 'f'), /users\.ada is "…"/],
    [() => parseNodesFile(`{${nodes},\n"users":{"ada":{"password":\nhunter}}}`, 'f'), /at line 3/],
    [() => connect('http://localhost:1/hunter@127.0.0.1:1'), /percent-encode/],
    [() => connect('http://localhost:/hunter@127.0.0.1'), /percent-encode/],
    [() => connect('127.0.0.1:1', { headers: { Authorization: 'Bearer hunter\n2' } }), /"Authorization"/],
  ] as const) {
    assert.throws(refuse, reason);
    assert.throws(refuse, (error) => !inspect(error).includes(marker));
  }
});

test('a command that is refused prints neither its password nor a stack trace [slow]', async (t) => {
  const cwd = await temporaryFolder(t);
  for (const words of [
    ['follow', 'redis://:hunter%@127.0.0.1:1'],
    ['get', 'a', '--addr', 'http://ada:hunter@127.0.0.1:1'],
    ['get', 'a', '--user', 'hunter'],
    ['regions', 'add', 'eu', 'ada:hunter@127.0.0.1:1'],
    ['import', 'redis://:hunter@127.0.0.1:1'],
    ['init', 'shop', 'n1=ada:hunter@127.0.0.1'],
    ['follow', 'redis://:hunter@127.0.0.1:1', '127.0.0.1:2'],
    ['user', 'add', 'ada', 'hunter', '--admin'],
  ]) {
    const { code, stderr } = await runCommand(words, { cwd });
    assert.notEqual(code, 0);
    assert.doesNotMatch(stderr, /hunter|^ +at /m);
  }
});

test('a password that ends in a space is stored with a warning [slow]', async (t) => {
  const cwd = await temporaryFolder(t);
  await writeFile(join(cwd, 'nodes.json'), '{"nodes":[{"id":"n1","addr":"127.0.0.1:1"}],"n":1,"r":1,"w":1}');
  for (const [input, isWarned] of [
    ['secret \r\n', true],
    ['se cret\r', false],
  ] as const) {
    const { code, stderr } = await runCommand(['user', 'add', 'ada', '--admin', '--replace'], { cwd, input });
    assert.deepEqual([code, stderr.includes('ends with white space')], [0, isWarned], stderr);
  }
});
