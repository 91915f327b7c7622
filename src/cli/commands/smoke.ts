/** `mini-dynamo smoke`: a quick check that the running cluster behaves as its API specifies. */

import { randomBytes } from 'node:crypto';

import { limits } from '../../core/limits.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import { chooseNodes, inspectCommand, type InspectOptions } from '../options/inspect-command.ts';
import { hasStatus, KeyClient, formatStatus } from '../../program/api-client/key-client.ts';
import type { NodeReply } from '../../program/api-client/node-client.ts';
import { expect, StepRunner } from '../demo/step-runner.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';

export const smokeCommand = withExamples(
  inspectCommand('smoke')
    .description('smoke-test the running cluster with puts, gets and deletes')
    .addOption(jsonOption())
    .action(smoke),
  [['smoke', '']],
);

async function smoke(options: InspectOptions & JsonOptions): Promise<void> {
  const nodes = await chooseNodes([], options);
  const [first = new KeyClient({ host: '127.0.0.1', port: 9001 }), second = first] = nodes.map(
    (node) => new KeyClient(node.address),
  );
  const runner = new StepRunner((line) => printText(options, line));
  const prefix = `smoke/${randomBytes(6).toString('hex')}`;
  await checkReadsAndWrites(runner, { first, second, prefix });
  await checkErrors(runner, { first, prefix });
  printJson(options, runner.report);
  if (runner.failedCount > 0)
    throw new CommandFailure(
      `${runner.failedCount} of ${runner.failedCount + runner.passedCount} steps failed`,
    );
  printText(options, `All ${runner.passedCount} steps passed.`);
}

async function checkReadsAndWrites(
  runner: StepRunner,
  target: { readonly first: KeyClient; readonly second: KeyClient; readonly prefix: string },
): Promise<void> {
  const { first, second, prefix } = target;
  await runner.step('a value stored at one node is read at another', async () => {
    expectStatus(await first.put(`${prefix}/plain`, 'hello'), 204);
    expectBody(await second.get(`${prefix}/plain`), Buffer.from('hello'));
  });
  await runner.step('a second put replaces the first', async () => {
    expectStatus(await second.put(`${prefix}/plain`, 'hello again'), 204);
    expectBody(await first.get(`${prefix}/plain`), Buffer.from('hello again'));
  });
  await runner.step('an empty value can be stored and read', async () => {
    expectStatus(await first.put(`${prefix}/empty`, ''), 204);
    expectBody(await second.get(`${prefix}/empty`), Buffer.alloc(0));
  });
  await runner.step('keys and values may contain any bytes', async () => {
    const value = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
    const keys = [0xff, 0xfe, 0x00].map((byte) =>
      Buffer.concat([Buffer.from(`${prefix}/`), Buffer.of(byte)]),
    );
    for (const key of keys) expectStatus(await first.put(key, Buffer.concat([value, key])), 204);
    for (const key of keys) expectBody(await second.get(key), Buffer.concat([value, key]));
    for (const key of keys) expectStatus(await first.delete(key), 204);
  });
  await runner.step('a value of 4 MiB comes back unchanged', async () => {
    const value = randomBytes(4 * 1024 * 1024);
    expectStatus(await first.put(`${prefix}/large`, value), 204);
    expectBody(await second.get(`${prefix}/large`), value);
  });
  await runner.step('a deleted value is not found', async () => {
    for (const name of ['plain', 'empty', 'large']) {
      expectStatus(await second.delete(`${prefix}/${name}`), 204);
      expectStatus(await first.get(`${prefix}/${name}`), 404);
    }
  });
}

async function checkErrors(
  runner: StepRunner,
  target: { readonly first: KeyClient; readonly prefix: string },
): Promise<void> {
  const { first, prefix } = target;
  await runner.step('an unknown key is not found (404), and deleting it succeeds (204)', async () => {
    expectStatus(await first.get(`${prefix}/never`), 404);
    expectStatus(await first.delete(`${prefix}/never`), 204);
  });
  await runner.step('a request without a key is refused (400)', async () => {
    expectStatus(await first.request('GET', '/kv/'), 400);
  });
  await runner.step('other methods are refused (405) with a list of the allowed ones', async () => {
    const reply = await first.request('PATCH', `/kv/${prefix}`);
    expectStatus(reply, 405);
    expect(reply.kind === 'answered' && reply.headers.allow !== undefined, 'expected an Allow header');
  });
  await runner.step(`a key of more than ${limits.keyBytesMax} bytes is refused (414)`, async () => {
    expectStatus(await first.get('k'.repeat(limits.keyBytesMax + 1)), 414);
  });
}

function expectStatus(reply: NodeReply, status: number): void {
  expect(hasStatus(reply, status), `expected ${status}, got ${formatStatus(reply)}`);
}

function expectBody(reply: NodeReply, body: Uint8Array): void {
  expectStatus(reply, 200);
  if (reply.kind !== 'answered') return;
  expect(reply.body.equals(body), `expected ${body.length} bytes, got ${reply.body.length} different bytes`);
}
