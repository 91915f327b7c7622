/** Peers with TLS: valid certificates are accepted. Wrong or missing ones are refused, and so are bytes that are not TLS. */

import assert from 'node:assert/strict';
import { lookup } from 'node:dns';
import { EventEmitter, once } from 'node:events';
import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { createServer as createTlsServer, TLSSocket } from 'node:tls';
import type { NodeId } from '../../core/config.ts';
import { networkLimits } from '../network-limits.ts';
import { silentObserver, type Observer } from '../../ports/observer.ts';
import { RecordingHandler } from '../../../test/support/ports/transport-contract.ts';
import { encodePreface, encodeWelcome } from '../../protocol/handshake/handshake-codec.ts';
import { TlsCredentials } from './tls-credentials.ts';
import type { PeerTls } from './peer-tls.ts';
import { SystemClock } from '../system-clock.ts';
import { SystemRandom } from '../system-random.ts';
import { TcpTransport } from '../network/tcp-transport.ts';
import {
  withConnectedPeer,
  RecordingObserver,
  withTcpMembers,
  type MemberOptions,
  type TcpMember,
} from '../../../test/support/platform/transport-contract-members.ts';
import {
  createHello,
  encodeGreeting,
  nodeId,
  RawPeer,
} from '../../../test/support/platform/transport-contract-raw-peer.ts';
import {
  readSecureContext,
  loadCredentials,
  certificateFiles,
  tlsOf,
  withTlsMembers,
} from '../../../test/support/platform/transport-contract-tls.ts';
import { garbage } from '../../../test/support/platform/garbage.ts';

const [n1, n2, n3] = [nodeId('n1'), nodeId('n2'), nodeId('n3')];
const shortTimeoutMs = 60;
/** Only a hanging test takes longer. */
const giveUpAfterMs = 120_000;

/** A clock that tests can set forward. */
class ShortTimeoutClock extends SystemClock {
  aheadMs = 0;

  override monotonicNow(): number {
    return super.monotonicNow() + this.aheadMs;
  }
}

function withNode(
  body: (node: TcpMember, handler: RecordingHandler) => Promise<void>,
  options?: MemberOptions,
): Promise<void> {
  const encrypted: typeof body = async (node, handler) => {
    assert.equal(node.transport.isEncrypted(n3), true);
    await body(node, handler);
    assert.equal(node.transport.isConnected(n1), false);
  };
  return withConnectedPeer(encrypted, options, withTlsMembers);
}

/** The reply to a peer that sends the rest of the handshake directly after its hello, without waiting. */
async function refusalOf(peer: RawPeer): Promise<string> {
  const hello = encodeGreeting(createHello(n1));
  await peer.write(Buffer.concat([encodePreface(), hello, encodeWelcome(), Uint8Array.of(0, 0, 0, 1, 9)]));
  assert.equal((await peer.nextMessage()).kind, 'preface');
  const message = await peer.nextMessage();
  assert.ok(message.kind === 'refusal', 'it was let in');
  peer.socket.resume().end();
  await peer.closed;
  return `${message.refusal.code} ${message.refusal.message}`;
}

describe('a peer is refused, and told why,', () => {
  const wrongOnes: readonly (readonly [what: string, certificate: string, reason: RegExp])[] = [
    [
      'whose certificate was signed by another CA',
      'n1-other-ca',
      /n2 refuses the certificate of n1: .* authority/,
    ],
    ['whose certificate has expired', 'n1-expired', /certificate of n1: it has expired/],
    [
      'whose certificate belongs to another node',
      'n3',
      /that n1 presented to n2 is issued for DNS:n3: its subjectAltName must include DNS:n1$/,
    ],
    [
      'whose certificate names all nodes by a wildcard',
      'n1-wildcard',
      /is issued for DNS:\*, DNS:\*\.nodes\.example: its subjectAltName must include DNS:n1$/,
    ],
    ['whose certificate is for servers only', 'n1-server-only', /extendedKeyUsage must be/],
  ];
  for (const [what, certificate, reason] of wrongOnes) {
    test(what, () =>
      withNode(async (node) => {
        const refusal = await refusalOf(await RawPeer.overTls(node.port, readSecureContext(certificate)));
        assert.match(refusal, /^CERTIFICATE_REFUSED /);
        assert.match(refusal, reason);
        await node.observer.untilLogged('peer.refused', reason);
        assert.equal(node.observer.counters.get('peers.refused'), 1);
      }),
    );
  }

  test('that presents no certificate', () =>
    withNode(async (node) => {
      const refusal = await refusalOf(await RawPeer.overTls(node.port, {}));
      assert.equal(refusal, 'CERTIFICATE_REFUSED n1 presented no certificate to n2');
      await node.observer.untilLogged('peer.refused', /n1 presented no certificate to n2/);
    }));

  test('that connects without TLS', () =>
    withNode(async (node) => {
      const refusal = await refusalOf(await RawPeer.connect(node.port));
      assert.match(refusal, /^TLS_REQUIRED n2 requires TLS between peers, but n1 connected without TLS/);
      await node.observer.untilLogged('peer.refused', /TLS_REQUIRED/);
      assert.equal(node.observer.counters.get('peers.refused'), 1);
    }));
});

test('a peer learns nothing about the cluster before its certificate is verified', () =>
  withNode(async (node) => {
    const peer = await RawPeer.overTls(node.port, {});
    await peer.write(
      Buffer.concat([encodePreface(), encodeGreeting(createHello(n1, { clusterName: 'guess' }))]),
    );
    await peer.nextMessage();
    const message = await peer.nextMessage();
    assert.ok(message.kind === 'refusal');
    assert.equal(message.refusal.code, 'CERTIFICATE_REFUSED');
    peer.socket.destroy();
  }));

test('versions older than TLS 1.3 are refused', () =>
  withNode(async (node) => {
    const older = { ...readSecureContext('n1'), minVersion: 'TLSv1.2', maxVersion: 'TLSv1.2' } as const;
    await assert.rejects(RawPeer.overTls(node.port, older), /protocol version/i);
    await node.observer.untilLogged('peer.tls-failed', /^TLS: unsupported protocol$/);
    assert.equal(node.observer.counters.get('peers.tls-failed'), 1);
  }));

test('sessions cannot be resumed, so each connection presents a certificate', () =>
  withNode(async (node) => {
    const peer = await RawPeer.overTls(node.port, readSecureContext('n1'));
    const sessions: Buffer[] = [];
    peer.socket.on('session', (session: Buffer) => sessions.push(session));
    await peer.write(
      Buffer.concat([encodePreface(), encodeGreeting(createHello(n1, { clusterName: 'other' }))]),
    );
    await peer.nextMessage();
    assert.equal((await peer.nextMessage()).kind, 'refusal');
    peer.socket.destroy();
    for (const session of sessions) {
      const again = await RawPeer.overTls(node.port, { session });
      assert.ok(again.socket instanceof TLSSocket);
      assert.equal(again.socket.isSessionReused(), false);
      assert.match(await refusalOf(again), /CERTIFICATE_REFUSED/);
    }
  }));

test('a renewed certificate is used from the next connection on, and open connections stay open', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'peer-tls-'));
  const files = { ca: certificateFiles('n2').ca, cert: join(folder, 'n2.crt'), key: join(folder, 'n2.key') };
  const install = async (name: string): Promise<void> => {
    await copyFile(certificateFiles(name).cert, files.cert);
    await copyFile(certificateFiles(name).key, files.key);
  };
  await install('n2');
  const clock = new ShortTimeoutClock();
  const credentials = new TlsCredentials({ files, names: ['n2'], clock, observer: silentObserver });
  const renewing = tlsOf(n2, { credentials });
  const others = new Map([n1, n3].map((id) => [id, tlsOf(id)]));
  const shownBy = async (node: TcpMember): Promise<string | undefined> => {
    const { socket } = await RawPeer.overTls(node.port, readSecureContext('n1'));
    assert.ok(socket instanceof TLSSocket);
    const shown = socket.getPeerX509Certificate()?.fingerprint256;
    socket.destroy();
    return shown;
  };
  await withNode(
    async (node) => {
      const before = await shownBy(node);
      await install('n2-by-middle');
      assert.equal(await shownBy(node), before, 'the files are not looked at yet');
      clock.aheadMs = networkLimits.peerCertificateCheckMs;
      const after = await shownBy(node);
      assert.ok(before !== undefined && after !== undefined);
      assert.notEqual(after, before);
    },
    { tlsOf: (id) => others.get(id) ?? renewing },
  );
  await rm(folder, { recursive: true });
});

describe('input that is not a complete TLS handshake', () => {
  /** The record header and the first bytes of a ClientHello. */
  const beginning = Buffer.of(0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3);

  test('garbage is closed and counted', { timeout: giveUpAfterMs }, () =>
    withNode(
      async (node) => {
        const peers: RawPeer[] = [];
        for (let attempt = 1; attempt <= 30; attempt++) {
          const peer = await RawPeer.connect(node.port);
          peers.push(peer);
          peer.socket.resume();
          // A record that is shorter than announced keeps its connection open until the timeout.
          peer.socket.end(Buffer.concat([beginning.subarray(0, 1 + (attempt % 11)), garbage(attempt * 40)]));
        }
        await Promise.all(peers.map((peer) => peer.closed));
        await node.observer.untilCounted('peers.tls-failed', 30);
      },
      { handshakeTimeoutMs: shortTimeoutMs },
    ),
  );

  test('garbage after a valid handshake is closed too', () =>
    withNode(async (node) => {
      const peer = await RawPeer.overTls(node.port, readSecureContext('n1'));
      peer.socket.resume();
      await peer.write(Buffer.alloc(2_000, 0x77));
      peer.socket.end();
      await peer.closed;
      await node.observer.untilLogged('peer.refused', /PROTOCOL_INVALID/);
    }));

  test(
    'half a handshake is closed at the timeout, also when it trickles in',
    { timeout: giveUpAfterMs },
    () =>
      withNode(
        async (node) => {
          const stalled = await RawPeer.connect(node.port);
          stalled.socket.resume();
          await stalled.write(beginning);
          const trickling = await RawPeer.connect(node.port);
          trickling.socket.resume();
          await trickling.write(beginning);
          const timer = setInterval(() => trickling.socket.write(Buffer.of(7)), 5);
          await Promise.all([stalled.closed, trickling.closed]);
          clearInterval(timer);
          await node.observer.untilLogged('peer.tls-failed', /not complete within 60 ms/);
        },
        { handshakeTimeoutMs: shortTimeoutMs },
      ),
  );

  test('a peer that sends nothing after a valid TLS handshake is closed at the timeout', () =>
    withNode(
      async (node) => {
        const peer = await RawPeer.overTls(node.port, readSecureContext('n1'));
        peer.socket.resume();
        await peer.closed;
        await node.observer.untilLogged('peer.unreachable', /not complete within 60 ms/);
      },
      { handshakeTimeoutMs: shortTimeoutMs },
    ));

  test('abandoned handshakes are limited: the oldest is dropped, and a peer still gets in [slow]', () =>
    withNode(
      async (node, handler) => {
        const stalled: RawPeer[] = [];
        for (let count = 0; count <= networkLimits.peerHandshakesMax; count++) {
          const peer = await RawPeer.connect(node.port);
          peer.socket.resume();
          await peer.write(beginning);
          stalled.push(peer);
        }
        assert.equal(
          await Promise.race([
            stalled[0]?.closed.then(() => 'closed'),
            sleep(30_000, 'open', { ref: false }),
          ]),
          'closed',
        );
        const peer = await RawPeer.overTls(node.port, readSecureContext('n1'));
        await peer.write(Buffer.concat([encodePreface(), encodeGreeting(createHello(n1))]));
        assert.equal((await peer.nextMessage()).kind, 'preface');
        assert.equal((await peer.nextMessage()).kind, 'hello');
        await peer.write(encodeWelcome());
        await handler.until(() => node.transport.isConnected(n1));
        for (const { socket } of [...stalled, peer]) socket.destroy();
        await handler.until(() => !node.transport.isConnected(n1));
      },
      // Longer than the test waits, so the timeout closes nothing.
      { handshakeTimeoutMs: 60_000 },
    ));
});

function optionalOf(): (id: NodeId) => PeerTls | undefined {
  const made = new Map([n1, n2].map((id) => [id, tlsOf(id, { mode: 'optional' })]));
  return (id) => made.get(id);
}

/** n1, which dials n2, each with TLS or without. */
function withPair(
  tls: { readonly of1?: PeerTls; readonly of2?: PeerTls },
  body: (left: TcpMember, right: TcpMember, connected: () => Promise<unknown>) => Promise<void>,
): Promise<void> {
  return withTcpMembers(
    [n1, n2],
    async ([left, right]) => {
      assert.ok(left !== undefined && right !== undefined);
      const handlers = [new RecordingHandler(), new RecordingHandler()] as const;
      await right.transport.start(handlers[1]);
      await left.transport.start(handlers[0]);
      await body(left, right, () =>
        Promise.all(handlers.map((handler) => handler.untilCount('connected', 1))),
      );
    },
    { tlsOf: (id: NodeId) => (id === n1 ? tls.of1 : tls.of2) },
  );
}

/** n1 alone, which dials n2 at that port. */
function diallerOf(port: number, observer: Observer): TcpTransport {
  return new TcpTransport({
    ...createHello(n1),
    self: createHello(n1),
    peers: [{ id: n2, host: '127.0.0.1', port }],
    record: { version: 1, level: 7 },
    tls: tlsOf(n1),
    lookup,
    frameBytesMax: 1_000,
    clock: new SystemClock(),
    random: new SystemRandom(),
    observer,
  });
}

describe('the end that dials', () => {
  test(
    'sends nothing to a peer whose certificate is expired or signed by another CA',
    { timeout: giveUpAfterMs },
    async () => {
      for (const [certificate, reason] of [
        ['n1-other-ca', /certificate of the other end is refused: .*authority/],
        ['n1-expired', /certificate of the other end is refused: it has expired/],
      ] as const) {
        let heard = 0;
        const server = createTlsServer(readSecureContext(certificate), (socket) => {
          socket.on('data', (chunk: Buffer) => (heard += chunk.length)).on('error', () => {});
        });
        server.on('tlsClientError', () => {}).listen(0, '127.0.0.1');
        await once(server, 'listening');
        const { port } = server.address() as AddressInfo;
        const observer = new RecordingObserver();
        const transport = diallerOf(port, observer);
        await transport.start(new RecordingHandler());
        await observer.untilLogged('peer.unreachable', reason);
        await transport.stop();
        await new Promise((resolve) => server.close(resolve));
        assert.equal(heard, 0);
      }
    },
  );

  test('never tries without TLS where it is required', { timeout: giveUpAfterMs }, async () => {
    const firstBytes: (number | undefined)[] = [];
    const heard = new EventEmitter();
    const plain = createServer((socket) => {
      socket
        .on('error', () => {})
        .once('data', (chunk: Buffer) => {
          firstBytes.push(chunk[0]);
          heard.emit('connection');
          socket.end('HTTP/1.1 400 Bad Request\r\n\r\n');
        });
    });
    await once(plain.listen(0, '127.0.0.1'), 'listening');
    const transport = diallerOf((plain.address() as AddressInfo).port, new RecordingObserver());
    await transport.start(new RecordingHandler());
    while (firstBytes.length < 3) await once(heard, 'connection');
    await transport.stop();
    plain.close();
    assert.deepEqual(firstBytes, [0x16, 0x16, 0x16]);
  });

  test('reports that a peer does not use TLS', () =>
    withPair({ of1: tlsOf(n1) }, async (left) => {
      await left.observer.untilLogged(
        'peer.unreachable',
        /does not speak TLS: configure peerTls on that node/,
      );
    }));

  test('is told that TLS is required if it dials without TLS', () =>
    withPair({ of2: tlsOf(n2) }, async (left, right) => {
      await left.observer.untilLogged('peer.refused-us', /TLS_REQUIRED: n2 requires TLS between peers/);
      await right.observer.untilLogged('peer.refused', /TLS_REQUIRED/);
    }));

  test('does not mistake another node with a valid certificate for the dialled node', () =>
    withPair(
      { of1: tlsOf(n1), of2: tlsOf(n2, { credentials: loadCredentials('n3') }) },
      async (left, right) => {
        await left.observer.untilLogged(
          'peer.refused',
          /that n2 presented to n1 is issued for DNS:n3: its subjectAltName must include DNS:n2/,
        );
        await right.observer.untilLogged('peer.refused-us', /CERTIFICATE_REFUSED/);
        assert.equal(left.transport.isConnected(n2), false);
      },
    ));
});

describe('where TLS is optional', () => {
  const optional = { mode: 'optional' } as const;

  for (const [what, tls, isEncrypted] of [
    ['nodes that both have it use it', { of1: tlsOf(n1, optional), of2: tlsOf(n2, optional) }, true],
    ['a node without it is dialled plainly', { of1: tlsOf(n1, optional) }, false],
    ['a node without it may dial', { of2: tlsOf(n2, optional) }, false],
    ['one that requires it is dialled by it', { of1: tlsOf(n1, optional), of2: tlsOf(n2) }, true],
  ] as const) {
    test(what, () =>
      withPair(tls, async (left, right, connected) => {
        await connected();
        assert.equal(left.transport.isEncrypted(n2), isEncrypted);
        assert.equal(right.transport.isEncrypted(n1), isEncrypted);
      }),
    );
  }

  test('a node that is not up yet is not mistaken for a node without TLS', () =>
    withTlsMembers(
      [n1, n2],
      async ([left, right]) => {
        assert.ok(left !== undefined && right !== undefined);
        const handler = new RecordingHandler();
        await left.transport.start(handler);
        await left.observer.untilLogged('peer.unreachable', /./);
        await right.transport.start(new RecordingHandler());
        await handler.untilCount('connected', 1);
        assert.equal(left.transport.isEncrypted(n2), true);
      },
      { tlsOf: optionalOf() },
    ));

  test('a certificate that is presented must still be valid', () =>
    withPair({ of2: tlsOf(n2, optional) }, async (_left, right) => {
      const refusal = await refusalOf(await RawPeer.overTls(right.port, readSecureContext('n3')));
      assert.match(refusal, /^CERTIFICATE_REFUSED /);
    }));
});

test('a peer can be judged twice, although its socket no longer returns its certificate', async (context) => {
  const server = createTlsServer(readSecureContext('n1'), (socket) => socket.on('error', () => {}).resume());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const { socket, authorize } = tlsOf(n2).dial({ id: n1, host: '127.0.0.1', port }, lookup);
  context.after(() => [socket.destroy(), server.close()]);
  await once(socket, 'secureConnect');
  assert.equal(authorize(n1), undefined);
  context.mock.method(TLSSocket.prototype, 'getPeerX509Certificate', () => undefined);
  assert.equal(authorize(n1), undefined);
  assert.equal(authorize(n3)?.code, 'CERTIFICATE_REFUSED');
});
