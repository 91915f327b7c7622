/**
 * Five nodes are listed by host name, and a quorum is three. Two die, and their names get no answer any more. A third restarts at a new
 * address, as a Kubernetes pod does, and the quorum must return.
 *
 * The program runs in private namespaces, with the system resolver and a name server of its own.
 */

import { execFileSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { checkReadiness } from '../../src/program/api-client/health-check.ts';
import { until } from '../support/wait.ts';
import {
  checkNamespaceSupport,
  exitWithParent,
  isInNetworkNamespace,
  runInNetworkNamespace,
  skippedExitCode,
} from './faults/network-namespace.ts';
import { ServeProcess } from './serve-process.ts';

const port = 9001;
/** The address of each name. A query for any other name gets no answer. */
const addresses = new Map<string, string>();

if (isInNetworkNamespace()) {
  exitWithParent();
  await play(process.argv[2] ?? '');
  process.exit(0);
}
const unsupportedReason = checkNamespaceSupport();
if (unsupportedReason === undefined) {
  const folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-names-'));
  process.exitCode = await runInNetworkNamespace([import.meta.filename, folder]);
  rmSync(folder, { recursive: true, force: true });
} else {
  process.stdout.write(unsupportedReason);
  process.exitCode = skippedExitCode;
}

async function play(folder: string): Promise<void> {
  await startNameServer(folder);
  const ids = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const config = join(folder, 'nodes.json');
  const nodes = ids.map((id) => ({ id, addr: `${id}.test:${port}` }));
  writeFileSync(config, JSON.stringify({ nodes, n: 5, r: 3, w: 3 }));
  const processes = new Map<string, ServeProcess>();
  const serve = (id: string, host: string): void => {
    addresses.set(`${id}.test`, host);
    const place = ['--listen', `${host}:${port}`, '--data-dir', join(folder, id)];
    processes.set(id, new ServeProcess(['serve', '--id', id, '--config', config, ...place]));
  };
  const allLogs = (): string => Array.from(processes.values(), ({ log }) => log).join('\n');
  const isReady = async (id: string): Promise<boolean> =>
    (await checkReadiness({ host: addresses.get(`${id}.test`) ?? '', port })).kind === 'ok';

  for (const [index, id] of ids.entries()) serve(id, `127.0.1.${index + 1}`);
  // A node is ready as soon as a quorum of its peers is in sync. Each survivor must be in sync itself.
  for (const id of ids)
    await until(() => processes.get(id)?.log.includes('evidence.restored') === true, allLogs);
  for (const id of ['n4', 'n5']) {
    addresses.delete(`${id}.test`);
    await processes.get(id)?.end('SIGKILL');
  }
  await until(
    () => /peer\.lookup-failed .*n5\.test failed \(EAI_AGAIN\)/.test(processes.get('n1')?.log ?? ''),
    allLogs,
  );
  await processes.get('n2')?.end('SIGKILL');
  serve('n2', '127.0.2.2');
  for (const id of ['n2', 'n1', 'n3']) await until(() => isReady(id), allLogs);
}

/** Answers queries for A records from `addresses` (RFC 1035, §4.1), and makes itself the name server of this mount namespace. */
async function startNameServer(folder: string): Promise<void> {
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  const socket = createSocket('udp4').on('message', (query, sender) => {
    const labels: string[] = [];
    let offset = 12;
    for (let length = query.readUInt8(offset); length > 0; length = query.readUInt8(offset)) {
      labels.push(query.toString('latin1', offset + 1, offset + 1 + length));
      offset += length + 1;
    }
    const address = addresses.get(labels.join('.'));
    if (address === undefined) return;
    const isTypeA = query.readUInt16BE(offset + 1) === 1;
    const header = [...query.subarray(0, 2), 0x81, 0x80, 0, 1, 0, Number(isTypeA), 0, 0, 0, 0];
    const record = isTypeA ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...address.split('.').map(Number)] : [];
    socket.send(
      Buffer.from([...header, ...query.subarray(12, offset + 5), ...record]),
      sender.port,
      sender.address,
    );
  });
  await once(socket.bind(53, '127.0.0.53'), 'listening');
  const files = {
    'resolv.conf': 'nameserver 127.0.0.53\n',
    'nsswitch.conf': 'passwd: files\ngroup: files\nhosts: files dns\n',
  };
  for (const [name, text] of Object.entries(files)) {
    writeFileSync(join(folder, name), text);
    execFileSync('mount', ['--bind', join(folder, name), `/etc/${name}`]);
  }
}
