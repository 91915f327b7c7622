import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectPlainly, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { RecordingObserver } from '../../../test/support/platform/transport-contract-members.ts';
import { SharedPort, type PortProtocol } from '../network/shared-port.ts';
import { SystemClock } from '../system-clock.ts';
import { ClientTls } from './client-tls.ts';
import { proxyProtocolName } from './proxy-hello.ts';
import { tlsFirstByte } from './tls-acceptor.ts';
import { TlsCredentials } from './tls-credentials.ts';

const folder = join(import.meta.dirname, '..', '..', '..', 'test', 'fixtures', 'client-tls');
const at = (file: string): string => join(folder, file);
const read = (file: string): string => readFileSync(at(file), 'utf8');
const readPeer = (file: string): string => readFileSync(join(folder, '..', 'peer-tls', file), 'utf8');

let peersMet = 0;

/** Answers with its name and the received bytes. */
function echo(name: string, first: string): PortProtocol {
  return {
    matches: (firstByte) => firstByte === first.charCodeAt(0),
    accept: (socket) => {
      socket
        .on('data', (chunk) => socket.end(`${name} ${chunk.toString()}`))
        .on('error', () => socket.destroy());
    },
  };
}

/** Tells a client why it is refused. */
function refusing(reason: string): PortProtocol {
  return { matches: () => true, accept: (socket) => void socket.end(`refused: ${reason}`) };
}

/** A port for clients with and without TLS, and for a peer, which is recognised by the server name in its ClientHello. */
async function openPort(
  context: TestContext,
  { asksForCertificates: requiresClientCertificate = false, observer = new RecordingObserver() } = {},
): Promise<number> {
  const clock = new SystemClock();
  const files = { ca: at('ca.crt'), cert: at('node.crt'), key: at('node.key') };
  const credentials = new TlsCredentials({ files, names: undefined, clock, observer });
  const served = [echo('redis', '*'), echo('http', 'G')];
  const clientTls = new ClientTls({ credentials, requiresClientCertificate, clock, observer });
  const encrypted = clientTls.createProtocol(
    (socket) => port.detectProtocol(socket, clientTls.isProxied(socket) ? [echo('proxied', '*')] : served),
    (socket, reason) => port.detectProtocol(socket, [refusing(reason)]),
  );
  const peer: PortProtocol = {
    matches: (firstByte) => firstByte === tlsFirstByte,
    accept: (socket) => {
      peersMet++;
      socket.destroy();
    },
  };
  const protocols = [encrypted, peer, ...served];
  const port: SharedPort = new SharedPort({ host: '127.0.0.1', port: 0, protocols, clock, observer });
  context.after(() => port.close());
  return await port.listen();
}

async function answerTo(socket: Socket, request: string): Promise<string> {
  let answer = '';
  socket.on('data', (chunk) => (answer += chunk.toString('latin1')));
  socket.write(request);
  await Promise.race([once(socket, 'close'), once(socket, 'end')]);
  socket.destroy();
  return answer;
}

function encrypted(port: number, options: ConnectionOptions = {}): TLSSocket {
  return connect({ host: '127.0.0.1', port, ca: read('ca.crt'), ...options });
}

test('one port serves each client in its protocol, with and without TLS, and leaves peers alone', async (context) => {
  const port = await openPort(context);
  for (const [request, answer] of [
    ['*1', 'redis *1'],
    ['GET', 'http GET'],
  ] as const) {
    assert.equal(await answerTo(encrypted(port), request), answer);
    assert.equal(await answerTo(connectPlainly({ host: '127.0.0.1', port }), request), answer);
  }
  const greeting = encrypted(port, { servername: 'peer.mini-dynamo.invalid' });
  await assert.rejects(once(greeting, 'secureConnect'));
  assert.equal(peersMet, 1);
});

test('the proxy is recognised by its ALPN name, also in a resumed session, and no other client is', async (context) => {
  const port = await openPort(context);
  const asProxy: ConnectionOptions = { ALPNProtocols: [proxyProtocolName], maxVersion: 'TLSv1.2' };
  const first = encrypted(port, asProxy);
  const ticket = once(first, 'session');
  assert.equal(await answerTo(first, '*1'), 'proxied *1');
  const [session]: Buffer[] = await ticket;
  const resumed = encrypted(port, { ...asProxy, session });
  await once(resumed, 'secureConnect');
  assert.ok(resumed.isSessionReused());
  assert.equal(await answerTo(resumed, '*1'), 'proxied *1');
  for (const other of [
    { ALPNProtocols: ['h2'] },
    { servername: proxyProtocolName, checkServerIdentity: () => undefined },
  ])
    assert.equal(await answerTo(encrypted(port, other), '*1'), 'redis *1');
});

test('a client without a valid certificate is refused if certificates are required, and both ends learn why', async (context) => {
  const observer = new RecordingObserver();
  const port = await openPort(context, { asksForCertificates: true, observer });
  const shownBy = (name: string): ConnectionOptions => ({
    cert: read(`${name}.crt`),
    key: read(`${name}.key`),
  });
  assert.equal(await answerTo(encrypted(port, shownBy('client')), 'GET'), 'http GET');
  for (const [shown, reason] of [
    [{}, 'the client presented no certificate'],
    [shownBy('expired'), 'the client certificate is refused, because it has expired; renew it'],
    [
      { cert: readPeer('n1.crt'), key: readPeer('n1.key') },
      'the client certificate is refused, because it was signed by an authority that is not in the ca file',
    ],
  ] as const) {
    assert.equal(await answerTo(encrypted(port, shown), 'GET'), `refused: ${reason}`);
  }
  assert.equal(observer.counters.get('tls.failed'), 3);
  assert.match(observer.messages('tls.failed').join(), /the client presented no certificate/);
});

test('a refused client cannot connect by resuming its session', async (context) => {
  const port = await openPort(context, { asksForCertificates: true });
  const first = encrypted(port);
  const session = once(first, 'session');
  assert.match(await answerTo(first, 'GET'), /^refused/);
  const [resumed]: Buffer[] = await session;
  const again = encrypted(port, { session: resumed });
  assert.match(await answerTo(again, 'GET'), /^refused/);
});

test('refused plaintext clients are logged with the remedy, once a minute for each address', () => {
  const observer = new RecordingObserver();
  let [nowMs, refusals] = [0, 0];
  const clock = Object.assign(new SystemClock(), { monotonicNow: () => nowMs });
  const files = { ca: at('ca.crt'), cert: at('node.crt'), key: at('node.key') };
  const credentials = new TlsCredentials({ files, names: undefined, clock, observer });
  const clientTls = new ClientTls({ credentials, requiresClientCertificate: false, clock, observer });
  const { accept } = clientTls.logRefusals({ matches: () => true, accept: () => void refusals++ });
  for (; nowMs < 120_000; nowMs += 1_000)
    for (const remoteAddress of ['10.0.0.8', '10.0.0.9']) accept({ remoteAddress } as Socket);
  assert.equal(refusals, 240);
  assert.equal(observer.messages('tls.required').length, 4);
  assert.match(observer.messages('tls.required').join(), /connect with rediss:.* or use the proxy/);
});
