/** Runs HAProxy with the generated configuration, against a DNS server of the test. */

import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { rootCertificates } from 'node:tls';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { withoutLinux, withoutProgram } from '../../../test/support/skips.ts';
import { parseMachines } from './machines.ts';
import { formatProxyConfig } from './proxy-config.ts';

/** Answers with 127.0.0.N, where N is what `hosts` has for the first letter of the name. Resolves to the server's port. */
async function startDns(context: TestContext, hosts: ReadonlyMap<string, number>): Promise<number> {
  const socket = createSocket('udp4', (query, { port, address }) => {
    const host = hosts.get(query.toString('latin1', 13, 14));
    const header = Buffer.from(host === undefined ? '81830001000000000000' : '81800001000100000000', 'hex');
    const question = query.subarray(12, query.indexOf(0, 12) + 5);
    const answer = host === undefined ? [] : [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, 127, 0, 0, host];
    socket.send([query.subarray(0, 2), header, question, Buffer.from(answer)], port, address);
  });
  await once(socket.bind(0, '127.0.0.1'), 'listening');
  context.after(() => socket.close());
  return socket.address().port;
}

test(
  'the proxy follows a name to an address that another node has, or has had [slow]',
  { skip: withoutLinux || withoutProgram('haproxy'), timeout: 30_000 },
  async (context) => {
    const hosts = new Map(Object.entries({ a: 1, b: 2 }));
    const cwd = await temporaryFolder(context);
    const config = formatProxyConfig(parseMachines(['a.test', 'b.test', 'c=a.test:9002']))
      .replace('parse-resolv-conf', `nameserver test 127.0.0.1:${await startDns(context, hosts)}`)
      .replace('libc,none', 'none')
      .replace(' check inter', ' inter')
      .replaceAll(/ track \S+/g, '')
      .replace(/bind .*/, 'bind unix@proxy');
    writeFileSync(join(cwd, 'proxy.cfg'), config);
    writeFileSync(join(cwd, 'ca.crt'), rootCertificates[0] ?? '');
    const proxy = spawn('haproxy', ['-n', '10', '-f', 'proxy.cfg'], { cwd });
    context.after(() => proxy.kill());
    let log = '';
    proxy.stderr.on('data', (chunk: Buffer) => (log += chunk.toString()));
    const waitForAddress = async (name: string, host: number): Promise<void> => {
      const change = new RegExp(`mini-dynamo/${name}\\b.* to '?127\\.0\\.0\\.${host}`);
      while (!change.test(log)) await once(proxy.stderr, 'data');
    };
    await Promise.all([waitForAddress('a', 1), waitForAddress('b', 2), waitForAddress('c', 1)]);
    hosts.set('a', 2).delete('b');
    await Promise.all([waitForAddress('a', 2), waitForAddress('c', 2)]);
  },
);
