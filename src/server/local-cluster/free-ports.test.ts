import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';

// Every bind succeeds without a socket, since these processes do not see the claims of the tests that run beside them.
const program = `
  import { Server } from 'node:net';
  import { findFreePortRange, findFreePorts } from ${JSON.stringify(import.meta.resolve('./free-ports.ts'))};
  Server.prototype.listen = (_, onListening) => onListening();
  const ports = [];
  while (ports.length < 600) {
    const first = await findFreePortRange(2);
    ports.push(first, first + 1, ...(await findFreePorts(2)));
  }
  console.log(JSON.stringify(ports));
`;

test('processes that share a folder of claims never get the same port [slow]', async (context) => {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-claims-'));
  context.after(() => rm(folder, { recursive: true }));
  const env = { ...process.env, MINI_DYNAMO_PORT_CLAIMS: folder };
  const findPorts = async (): Promise<number[]> => {
    const { stdout } = await promisify(execFile)(
      process.execPath,
      ['--input-type=module', '--eval', program],
      { env },
    );
    return JSON.parse(stdout) as number[];
  };
  const ports = await Promise.all([findPorts(), findPorts()]);
  assert.equal(new Set(ports.flat()).size, 1_200);
});
