import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { toBoundAddress } from '../program/address.ts';
import { readNodeAddress } from './node-address.ts';
import { pidFileName, removePidFile, workersPidFileName, writePidFile } from './pid-file.ts';

test('a node is found by its data folder alone, where its own machine reaches it', async (context) => {
  const folder = await mkdtemp(join(tmpdir(), 'own-address-'));
  context.after(() => rm(folder, { recursive: true }));
  assert.equal(readNodeAddress(folder), undefined);

  await writePidFile(folder, { host: '10.0.0.1', port: 9001 });
  assert.deepEqual(readNodeAddress(folder), { host: '10.0.0.1', port: 9001 });

  const addr = { host: 'n1.example', port: 9001, tls: { ca: '/etc/ca.crt' } };
  await writePidFile(folder, toBoundAddress({ host: '0.0.0.0', port: 9002 }, addr));
  const byTls = { host: '127.0.0.1', port: 9002, tls: { ca: '/etc/ca.crt', name: 'n1.example' } };
  assert.deepEqual(readNodeAddress(folder), byTls);

  await writePidFile(folder, { host: '', port: 9003 }, workersPidFileName);
  assert.deepEqual(readNodeAddress(folder), { host: '127.0.0.1', port: 9003 });

  await removePidFile(folder, workersPidFileName);
  await writeFile(join(folder, pidFileName), '{"pid":4');
  assert.equal(readNodeAddress(folder), undefined, 'a power cut has torn the file');
});

test('the client certificate is stored under the name that earlier releases use', async (context) => {
  const folder = await mkdtemp(join(tmpdir(), 'own-address-'));
  context.after(() => rm(folder, { recursive: true }));
  const address = {
    host: '10.0.0.1',
    port: 9001,
    tls: { clientCertificate: { cert: 'n1.crt', key: 'n1.key' } },
  };
  await writePidFile(folder, address);
  assert.match(await readFile(join(folder, pidFileName), 'utf8'), /"tls":\{"shown":\{"cert":"n1.crt"/);
  assert.deepEqual(readNodeAddress(folder), address);
});
