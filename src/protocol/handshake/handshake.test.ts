import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as fc from 'fast-check';
import type { NodeId } from '../../core/config.ts';
import { baseLevel, latestLevel } from '../../core/cluster/cluster-level.ts';
import { errorCodeOf } from '../../core/errors.ts';
import type { UnknownPeerInfo } from '../../core/cluster/regions.ts';
import type { SiblingPrefix } from '../../core/siblings/sibling-keys.ts';
import { Handshake, type HandshakeOutcome, type PersistPause } from './handshake.ts';
import {
  encodeHello,
  encodeRelease,
  encodePreface,
  encodeRefusal,
  encodeWelcome,
  HandshakeReader,
  protocolRangeAt,
  type Hello,
  type ProtocolRange,
} from './handshake-codec.ts';
import type { HandshakeContext } from './handshake-rules.ts';
import { clusterWideSiblings, describeSiblings } from './siblings-setting.ts';

const n1 = 'n1' as NodeId;
const n2 = 'n2' as NodeId;

function hello(id: NodeId, changes: Partial<Hello> = {}): Hello {
  const life = {
    incarnation: 5,
    life: 50,
    log: { generation: 'k3f9xa', since: 2, entries: 0x1234_5678_9abc },
  };
  return { id, clusterName: 'test', ...life, epoch: 1, fingerprint: 0xabcdef01, siblings: '', ...changes };
}

function context(self: Hello, changes: Partial<HandshakeContext> = {}): HandshakeContext {
  return {
    self,
    dialledId: self.id === n1 ? n2 : undefined,
    isMember: (id) => id === n1 || id === n2,
    recordVersion: () => 7,
    checkChannel: () => undefined,
    checkIncarnation: () => undefined,
    persistIncarnation: () => undefined,
    ...changes,
  };
}

/** One end of a handshake over a wire that delivers `chunkBytes` at a time. */
class End {
  readonly handshake: Handshake;
  readonly sent: number[] = [];
  outcome: HandshakeOutcome | undefined;
  remembering: PersistPause | undefined;

  constructor(ownContext: HandshakeContext) {
    this.handshake = new Handshake(ownContext, (bytes) => void this.sent.push(...bytes));
    this.handshake.start();
  }

  receive(bytes: readonly number[]): void {
    if (this.outcome === undefined) this.#proceed(this.handshake.push(Uint8Array.from(bytes)));
  }

  /** Notes that the incarnation of the other end is stored. */
  remembered(): void {
    assert.ok(this.remembering !== undefined, 'it remembers nothing');
    this.remembering = undefined;
    this.#proceed(this.handshake.resume());
  }

  #proceed(result: ReturnType<Handshake['push']>): void {
    if (result?.kind === 'persisting') this.remembering = result;
    else this.outcome = result;
  }
}

/** Lets both ends talk until neither sends any more. */
function runHandshake(
  dialler: HandshakeContext,
  acceptor: HandshakeContext,
  pieceBytes = 1_000,
): readonly [End, End] {
  const ends = [new End(dialler), new End(acceptor)] as const;
  while (ends[0].sent.length > 0 || ends[1].sent.length > 0) {
    ends[1].receive(ends[0].sent.splice(0, pieceBytes));
    ends[0].receive(ends[1].sent.splice(0, pieceBytes));
  }
  return ends;
}

function assertRefused(
  ends: readonly [End, End],
  by: 'dialler' | 'acceptor',
  code: string,
  message: RegExp,
): void {
  const [refuser, refused] = by === 'dialler' ? ends : [ends[1], ends[0]];
  assert.ok(refuser.outcome?.kind === 'refused', `the ${by} ends with ${refuser.outcome?.kind}`);
  assert.equal(refuser.outcome.refusal.code, code);
  assert.match(refuser.outcome.refusal.message, message);
  assert.ok(refused.outcome?.kind === 'refused-by-peer', `the other with ${refused.outcome?.kind}`);
  assert.deepEqual(refused.outcome.refusal, refuser.outcome.refusal, 'both ends know the same reason');
}

describe('two nodes of the same cluster', () => {
  test("open the connection and learn each other's identity, with chunks of any size", () => {
    for (let pieceBytes = 1; pieceBytes < 60; pieceBytes++) {
      const [dialler, acceptor] = runHandshake(
        context(hello(n1, { incarnation: 0xffff_ffff, life: 0xffff_fffe })),
        context(hello(n2, { incarnation: 7 })),
        pieceBytes,
      );
      assert.ok(
        dialler.outcome?.kind === 'open' && acceptor.outcome?.kind === 'open',
        `pieces of ${pieceBytes}`,
      );
      const log = { generation: 'k3f9xa', since: 2, entries: 0x1234_5678_9abc };
      assert.deepEqual(dialler.outcome.peer, { id: n2, incarnation: 7, life: 50, log });
      assert.deepEqual(acceptor.outcome.peer, {
        id: n1,
        incarnation: 0xffff_ffff,
        life: 0xffff_fffe,
        log,
      });
    }
  });

  test('bytes after the handshake belong to the first frame', () => {
    const dialler = new End(context(hello(n1)));
    dialler.receive([...encodePreface(), ...encodeHello(hello(n2)), ...encodeRelease(undefined), 1, 2, 3]);
    assert.ok(dialler.outcome?.kind === 'open');
    assert.deepEqual([...dialler.outcome.leftoverBytes], [1, 2, 3]);
    const acceptor = new End(context(hello(n2)));
    acceptor.receive([
      ...encodePreface(),
      ...encodeHello(hello(n1)),
      ...encodeRelease(undefined),
      ...encodeWelcome(),
      4,
      5,
    ]);
    assert.ok(acceptor.outcome?.kind === 'open');
    assert.deepEqual([...acceptor.outcome.leftoverBytes], [4, 5]);
  });

  test('the acceptor sends nothing before it has received something', () => {
    assert.deepEqual(new End(context(hello(n2))).sent, []);
  });

  test('an id and a cluster name of maximum length fit', () => {
    const longId = 'x'.repeat(64) as NodeId;
    const clusterName = 'ü'.repeat(127);
    const siblings = 'x'.repeat(150);
    const [dialler, acceptor] = runHandshake(
      context(hello(n1, { clusterName, siblings }), { dialledId: longId, isMember: () => true }),
      context(hello(longId, { clusterName, siblings }), { dialledId: undefined, isMember: () => true }),
    );
    assert.equal(dialler.outcome?.kind, 'open');
    assert.equal(acceptor.outcome?.kind, 'open');
    assert.throws(() => encodeHello(hello(n1, { clusterName: 'ü'.repeat(128) })), /at most 255/);
  });

  test("each end stores the other's incarnation before the connection opens", () => {
    const kept: string[] = [];
    const persistIncarnation = (peer: {
      readonly id: NodeId;
      readonly incarnation: number;
      readonly life: number;
    }) => {
      kept.push(`${peer.id} ${peer.incarnation} ${peer.life}`);
      return Promise.resolve();
    };
    const dialler = new End(context(hello(n1), { persistIncarnation }));
    const acceptor = new End(context(hello(n2), { persistIncarnation }));
    acceptor.receive(dialler.sent.splice(0));
    dialler.receive(acceptor.sent.splice(0));
    acceptor.receive(dialler.sent.splice(0));
    assert.deepEqual(kept, ['n1 5 50']);
    assert.deepEqual(acceptor.sent, [], 'the dialler is not told anything before');
    acceptor.remembered();
    dialler.receive([...acceptor.sent.splice(0), 1, 2, 3]);
    assert.deepEqual(kept, ['n1 5 50', 'n2 5 50']);
    assert.deepEqual([dialler.outcome, dialler.sent], [undefined, []]);
    dialler.remembered();
    acceptor.receive(dialler.sent);
    assert.ok(dialler.outcome?.kind === 'open' && acceptor.outcome?.kind === 'open');
    assert.deepEqual([...dialler.outcome.leftoverBytes], [1, 2, 3]);
  });

  test('an incarnation that is superseded while it is being stored is refused', () => {
    let newest = 5;
    const acceptor = new End(
      context(hello(n2), {
        persistIncarnation: () => Promise.resolve(),
        checkIncarnation: (peer) =>
          peer.incarnation < newest
            ? { code: 'ROLLED_BACK', known: { incarnation: newest, life: 1 } }
            : undefined,
      }),
    );
    acceptor.receive([...encodePreface(), ...encodeHello(hello(n1)), ...encodeRelease(undefined)]);
    newest = 6;
    acceptor.remembered();
    assert.ok(acceptor.outcome?.kind === 'refused');
    assert.equal(acceptor.outcome.refusal.code, 'ROLLED_BACK');
  });
});

describe('a node that does not belong here is refused, and both ends report why', () => {
  test('another cluster', () => {
    const ends = runHandshake(context(hello(n1)), context(hello(n2, { clusterName: 'other' })));
    assertRefused(ends, 'acceptor', 'WRONG_CLUSTER', /n2 belongs to cluster "other", n1 to "test"/);
  });

  test('another placement table, by its epoch or its fingerprint', () => {
    const byEpoch = runHandshake(context(hello(n1)), context(hello(n2, { epoch: 2 })));
    assertRefused(
      byEpoch,
      'acceptor',
      'PLACEMENT_MISMATCH',
      /n2 has epoch 2 \(fingerprint abcdef01\), n1 has epoch 1/,
    );
    const byFingerprint = runHandshake(context(hello(n1)), context(hello(n2, { fingerprint: 2 })));
    assertRefused(
      byFingerprint,
      'acceptor',
      'PLACEMENT_MISMATCH',
      /\(fingerprint 00000002\).*\(fingerprint abcdef01\)/,
    );
  });

  test('another partitioner, on either end', () => {
    const slots = { partitioner: 'redis-slots' } as const;
    for (const [dialler, acceptor, message] of [
      [slots, {}, /n2 has the partitioner murmur3, but n1 has redis-slots/],
      [{}, slots, /n2 has the partitioner redis-slots, but n1 has murmur3/],
    ] as const) {
      const ends = runHandshake(context(hello(n1, dialler)), context(hello(n2, acceptor)));
      assertRefused(ends, 'acceptor', 'PLACEMENT_MISMATCH', message);
    }
    for (const siblings of ['', '"cart/"']) {
      const [, acceptor] = runHandshake(
        context(hello(n1, { ...slots, siblings })),
        context(hello(n2, { ...slots, siblings })),
      );
      assert.equal(acceptor.outcome?.kind, 'open');
    }
  });

  test('another list of keys that keep siblings, even if one list is empty', () => {
    const cart = { prefix: 'cart/', redis: 'refuse' } as const;
    const profile = { prefix: 'profile/', redis: 'newest' } as const;
    const keeping = (...prefixes: readonly SiblingPrefix[]): Partial<Hello> => ({
      siblings: describeSiblings(prefixes),
    });
    assertRefused(
      runHandshake(context(hello(n1)), context(hello(n2, keeping(cart)))),
      'acceptor',
      'SETTINGS_DIFFER',
      /n2 keeps siblings for keys under "cart\/", but n1 for no keys\. Set the same/,
    );
    const many = Array.from({ length: 32 }, (_, at) => ({ ...cart, prefix: `${at}/`.padEnd(256) }));
    const byLongList = runHandshake(
      context(hello(n1, keeping(...many))),
      context(hello(n2, keeping(cart, ...many))),
    );
    assertRefused(
      byLongList,
      'acceptor',
      'SETTINGS_DIFFER',
      /\(checksum [0-9a-f]+\), but n1 .* same "siblings"/,
    );
    const [dialler] = runHandshake(
      context(hello(n1, keeping(cart, profile))),
      context(hello(n2, keeping(profile, cart))),
    );
    assert.equal(dialler.outcome?.kind, 'open', 'the order is of no importance');
    const [late] = runHandshake(
      context(hello(n1, keeping(cart))),
      context(hello(n2, { siblings: clusterWideSiblings })),
    );
    assert.equal(
      late.outcome?.kind,
      'open',
      'a node that missed a change by command learns it from the others',
    );
  });

  test('the same id as this node', () => {
    const ends = runHandshake(context(hello(n2), { dialledId: n2 }), context(hello(n2)));
    assertRefused(ends, 'acceptor', 'OWN_ID', /both ends of the connection have node id n2/);
  });

  test('an id that is not in the list of nodes', () => {
    const ends = runHandshake(context(hello('n0' as NodeId), { dialledId: n2 }), context(hello(n2)));
    assertRefused(ends, 'acceptor', 'UNKNOWN_NODE', /n2 does not know node n0/);
  });

  test('a node other than the dialled node', () => {
    const ends = runHandshake(
      context(hello(n1), { isMember: () => true }),
      context(hello('n3' as NodeId), { dialledId: undefined }),
    );
    assertRefused(ends, 'dialler', 'WRONG_NODE', /dialled n2 but reached n3/);
  });

  test('a connection from the end that should have been dialled', () => {
    const ends = runHandshake(
      context(hello(n2), { dialledId: n1 }),
      context(hello(n1), { dialledId: undefined }),
    );
    assertRefused(ends, 'acceptor', 'WRONG_DIRECTION', /n2 must wait for n1 to connect/);
  });

  test('an outdated incarnation, at either end, which is told the incarnation that its peer knows', () => {
    for (const code of ['ROLLED_BACK', 'ID_IN_USE'] as const) {
      const known = { incarnation: 6, life: 0xfedcba98 };
      const knowing = { checkIncarnation: () => ({ code, known }) };
      const bothIncarnations =
        /presents incarnation 5 \(id 00000032\), but n. has seen incarnation 6 \(id fedcba98\)/;
      const byAcceptor = runHandshake(context(hello(n1)), context(hello(n2), knowing));
      assertRefused(byAcceptor, 'acceptor', code, bothIncarnations);
      const byDialler = runHandshake(context(hello(n1), knowing), context(hello(n2)), 1);
      assertRefused(byDialler, 'dialler', code, bothIncarnations);
      for (const told of [byAcceptor[0].outcome, byDialler[1].outcome]) {
        assert.ok(told?.kind === 'refused-by-peer');
        assert.deepEqual(told.refusal.known, known);
      }
    }
  });

  test('a non-member of the same cluster learns the version of the cluster record', () => {
    const toldTo = (stranger: Hello): unknown => {
      const [{ outcome }] = runHandshake(context(stranger), context(hello(n2), { isMember: () => false }));
      assert.ok(outcome?.kind === 'refused-by-peer' && outcome.refusal.code === 'UNKNOWN_NODE');
      return outcome.refusal.recordVersion;
    };
    assert.equal(toldTo(hello(n1)), 7);
    assert.equal(toldTo(hello(n1, { fingerprint: 1 })), undefined, 'of another cluster');
  });

  test('a removed region learns when it was removed, and new nodes of other regions are admitted', () => {
    const far = hello('n3' as NodeId, { fingerprint: 9 });
    const knowing = { isMember: () => true, dialledId: n1, remoteFingerprint: () => hello(n1).fingerprint };
    const region = { name: 'us', founding: 9, nodes: [] };
    const ends = (peerInfo: UnknownPeerInfo): readonly [End, End] =>
      runHandshake(
        context(far, knowing),
        context(hello(n1), {
          dialledId: undefined,
          isMember: () => false,
          classifyUnknownPeer: () => peerInfo,
        }),
      );
    const [{ outcome: refused }] = ends({ since: 12 });
    assert.equal(refused?.kind === 'refused-by-peer' && refused.refusal.recordVersion, 12);
    // n1 would dial this node if it knew it.
    const [dialler, acceptor] = ends({ region });
    assert.equal(dialler.outcome?.kind, 'open');
    assert.equal(acceptor.outcome?.kind === 'open' && acceptor.outcome.peer.founding, 9);
  });

  test('a peer that refuses after the hello is named in the outcome', () => {
    const knowing = {
      checkIncarnation: () => ({ code: 'ROLLED_BACK', known: { incarnation: 6, life: 1 } }) as const,
    };
    const [, acceptor] = runHandshake(context(hello(n1), knowing), context(hello(n2)));
    assert.ok(acceptor.outcome?.kind === 'refused-by-peer');
    assert.equal(acceptor.outcome.peer?.id, n1);
  });

  test('a peer with no protocol version in common', () => {
    const acceptor = new End(context(hello(n2)));
    acceptor.receive([...encodePreface(6), 1, 2, 3]);
    assert.ok(acceptor.outcome?.kind === 'refused');
    assert.equal(acceptor.outcome.refusal.code, 'VERSION_UNSUPPORTED');
    assert.match(acceptor.outcome.refusal.message, /stop all nodes/);
    const dialler = new End(context(hello(n1)));
    dialler.receive(acceptor.sent);
    assert.deepEqual(dialler.outcome, {
      kind: 'refused-by-peer',
      refusal: acceptor.outcome.refusal,
      peer: undefined,
    });
  });
});

test('two releases speak the latest version that both know', () => {
  const versionsOf = (one: ProtocolRange, other: ProtocolRange): unknown[] =>
    runHandshake(
      context(hello(n1), { protocolRange: () => one }),
      context(hello(n2), { protocolRange: () => other }),
    ).map(({ outcome }) => (outcome?.kind === 'open' ? outcome.version : outcome?.kind));
  const [early, late, later] = [
    { oldest: 7, latest: 7 },
    { oldest: 7, latest: 9 },
    { oldest: 8, latest: 10 },
  ];
  assert.deepEqual(versionsOf(early, late), [7, 7]);
  assert.deepEqual(versionsOf(later, late), [9, 9]);
  assert.deepEqual(versionsOf(early, later), ['refused-by-peer', 'refused']);
  assert.deepEqual(versionsOf(later, early), ['refused', 'refused-by-peer']);
  const released = { oldest: 14, latest: 15 };
  assert.deepEqual(versionsOf(released, protocolRangeAt(baseLevel)), [15, 15]);
  assert.deepEqual(versionsOf(released, protocolRangeAt(latestLevel)), ['refused-by-peer', 'refused']);
  const { latest } = protocolRangeAt(latestLevel);
  assert.deepEqual(
    versionsOf(protocolRangeAt(baseLevel), protocolRangeAt(latestLevel)),
    [latest, latest],
    'a node that missed the rise of the compatibility level learns of it',
  );
});

describe('bytes that are not a handshake', () => {
  const refusalOf = (own: HandshakeContext, bytes: readonly number[]): string => {
    const end = new End(own);
    end.receive(bytes);
    return end.outcome?.kind === 'refused'
      ? `${end.outcome.refusal.code} ${end.outcome.refusal.message}`
      : '';
  };
  const acceptor = context(hello(n2));

  test('are refused at the first byte that does not fit', () => {
    const preface = [...encodePreface()];
    for (let index = 0; index < 4; index++) {
      const spoilt = preface.slice(0, index + 1);
      spoilt[index] = 0x77;
      assert.match(refusalOf(acceptor, spoilt), /PROTOCOL_INVALID .*another program/);
    }
    assert.match(
      refusalOf(context(hello(n1)), [...new TextEncoder().encode('HTTP/1.1 400')]),
      /another program/,
    );
  });

  test('are refused by their claimed length, before it arrives', () => {
    assert.match(refusalOf(acceptor, [...encodePreface(), 1, 0xff, 0xff]), /claims 65535 bytes/);
  });

  test('are refused when lengths do not add up, the id is invalid, or the order is wrong', () => {
    const good = [...encodeHello(hello(n1))];
    const withByte = (index: number, value: number): number[] => [
      ...encodePreface(),
      ...good.map((byte, at) => (at === index ? value : byte)),
    ];
    assert.match(refusalOf(acceptor, withByte(3 + 26, 0)), /do not add up/);
    assert.match(refusalOf(acceptor, withByte(3 + 26, 200)), /do not add up/);
    assert.match(refusalOf(acceptor, withByte(3 + 29, 99)), /do not add up/);
    assert.match(refusalOf(acceptor, withByte(3 + 27, 0x2f)), /the node id in the handshake is invalid/);
    assert.match(refusalOf(acceptor, withByte(3 + 34, 99)), /do not add up/);
    assert.match(
      refusalOf(acceptor, withByte(good.length - 1, 0x2f)),
      /the disk generation in the handshake is invalid/,
    );
    assert.match(refusalOf(acceptor, withByte(0, 8)), /unknown kind 8/);
    assert.match(refusalOf(acceptor, [...encodePreface(), 1, 0, 0]), /do not add up/);
    assert.match(
      refusalOf(acceptor, [...encodePreface(), 4, 0, 2, 1, 1]),
      /the known-incarnation message has the wrong length/,
    );
    assert.match(refusalOf(acceptor, [...encodePreface(), ...encodeWelcome()]), /unexpected welcome/);
    assert.match(refusalOf(acceptor, [...encodePreface(), ...good, ...good]), /second hello/);
    assert.match(
      refusalOf(context(hello(n1)), [...encodePreface(), ...encodeWelcome()]),
      /unexpected welcome/,
    );
  });

  test('cannot forge a log line with the text of a refusal', () => {
    const end = new End(context(hello(n1)));
    const forged = 'a\nERROR forged\u001b[2J' + 'x'.repeat(400);
    const sneaky = [...encodeRefusal({ code: 'WRONG_CLUSTER', message: 'y'.repeat(forged.length) })];
    sneaky.splice(4, forged.length, ...new TextEncoder().encode(forged));
    end.receive([...encodePreface(), ...sneaky]);
    assert.ok(end.outcome?.kind === 'refused-by-peer');
    assert.match(end.outcome.refusal.message, /^a\?ERROR forged\?\[2Jx+$/);
  });

  test('never cause an exception', async () => {
    await fc.assert(
      fc.property(
        fc.boolean(),
        fc.uint8Array({ maxLength: 700 }),
        fc.boolean(),
        (dials, bytes, withPreface) => {
          const end = new End(dials ? context(hello(n1)) : acceptor);
          end.receive([...(withPreface ? encodePreface() : []), ...bytes]);
          assert.notEqual(end.outcome?.kind, 'open');
        },
      ),
      { numRuns: 500 },
    );
  });
});

test('cluster ids in hellos and refusals are read as they were written', async () => {
  const read = (message: Uint8Array): unknown => {
    const reader = new HandshakeReader();
    reader.push(Uint8Array.from([...encodePreface(), ...message]));
    reader.next();
    return reader.next();
  };
  const offers = fc.record(
    {
      clusterId: fc.stringMatching(/^[0-9a-f]{32}$/),
      disk: fc.stringMatching(/^[a-z0-9]{1,32}$/),
      knowsPeer: fc.boolean(),
    },
    { noNullPrototype: true },
  );
  await fc.assert(
    fc.property(fc.string({ maxLength: 64 }), offers, fc.nat(), (clusterName, offer, recordVersion) => {
      const sent = hello(n1, { clusterName, clusterId: offer.clusterId });
      assert.deepEqual(read(encodeHello(sent)), { kind: 'hello', hello: sent });
      const refusal = { code: 'UNKNOWN_NODE', message: 'no', recordVersion, offer } as const;
      assert.deepEqual(read(encodeRefusal(refusal)), { kind: 'refusal', refusal });
    }),
    { seed: 1 },
  );
});

function decodeAfterPreface(bytes: Uint8Array): unknown {
  const reader = new HandshakeReader();
  reader.push(Uint8Array.from([...encodePreface(), ...bytes]));
  reader.next();
  return reader.next();
}

test('a release survives its encoding, and a changed byte gives a valid message or an invalid frame', async () => {
  const releases = fc.stringMatching(/^\d{1,3}\.\d{1,3}\.\d{1,3}$/);
  const property = fc.property(releases, fc.nat(), fc.nat(255), (release, position, byte) => {
    const bytes = encodeRelease(release);
    assert.deepEqual(decodeAfterPreface(bytes), { kind: 'release', release });
    try {
      decodeAfterPreface(bytes.with(position % bytes.length, byte));
    } catch (error) {
      assert.equal(errorCodeOf(error), 'FRAME_INVALID');
    }
  });
  await fc.assert(property, { seed: 14 });
});

for (const [release, version, report, isRefused] of [
  ['0.11.0', 14, { floorMs: 0, hasRegions: false, groupsChecksum: 0 }, true],
  ['0.12.0', 15, { release: '0.12.0', floorMs: 0, hasRegions: false, groupsChecksum: 0 }, false],
] as const) {
  test(`a node of ${release} is ${isRefused ? 'told to stop all nodes' : 'admitted'}`, () => {
    const body = Buffer.from(JSON.stringify(report));
    const greeting = [encodePreface(version), encodeHello(hello(n1)), Uint8Array.of(7, 0, body.length), body];
    const acceptor = new Handshake(context(hello(n2)), () => undefined);
    const outcome = acceptor.push(Buffer.concat([...greeting, encodeWelcome()]));
    assert.equal(outcome?.kind, isRefused ? 'refused' : 'open');
    if (outcome.kind === 'refused')
      assert.match(outcome.refusal.message, /0\.11\.0 or older.*stop all nodes/);
  });
}
