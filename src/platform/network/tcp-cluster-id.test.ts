/** Nodes of two clusters from one nodes file, with and without an id, whose addresses get mixed up. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withTcpMembers, type TcpMember } from '../../../test/support/platform/transport-contract-members.ts';
import { nodeId } from '../../../test/support/platform/transport-contract-raw-peer.ts';
import { withTlsMembers } from '../../../test/support/platform/transport-contract-tls.ts';
import { RecordingHandler } from '../../../test/support/ports/transport-contract.ts';
import { baseLevel } from '../../core/cluster/cluster-level.ts';
import type { TransportConfig } from '../../ports/transport.ts';
import { ClusterIdentity } from '../../node/peers/identity/cluster-identity.ts';
import { networkLimits } from '../network-limits.ts';
import { SystemClock } from '../system-clock.ts';

const [n1, n2] = [nodeId('n1'), nodeId('n2')];
const [shop, staging] = ['a'.repeat(32), 'b'.repeat(32)];
const record: TransportConfig = { version: 2, level: baseLevel };

type Pair = readonly [TcpMember, TcpMember];

/** Two clusters of n1 and n2, each with the right addresses. */
function withClusters(
  body: (one: Pair, other: Pair) => Promise<void>,
  withMembers = withTcpMembers,
): Promise<void> {
  const withPair = (inner: (pair: Pair) => Promise<void>): Promise<void> =>
    withMembers(
      [n1, n2],
      async ([first, second]) => {
        assert.ok(first !== undefined && second !== undefined);
        await inner([first, second]);
      },
      { record, probeIntervalMs: 50 },
    );
  return withPair((one) => withPair((other) => body(one, other)));
}

async function start(member: TcpMember, id: string | undefined): Promise<RecordingHandler> {
  const identity = new ClusterIdentity(member.admission, member.observer, () => true);
  if (id !== undefined) identity.applyRecord({ id, version: 2 });
  member.admission.cluster = identity;
  const handler = new RecordingHandler();
  await member.transport.start(handler);
  return handler;
}

/** `from` finds `to` at the address that it has for the node of that name. */
function misdirect(from: TcpMember, to: TcpMember): void {
  from.transport.setPeers([{ id: to.id, address: `127.0.0.1:${to.port}` }], record);
}

function remember(member: TcpMember, peer: TcpMember, generation: string, incarnation = 1): void {
  void member.admission.persist({ id: peer.id, incarnation, life: 1, log: { ...peer.log, generation } });
}

for (const [channel, withMembers] of [
  ['plain', withTcpMembers],
  ['TLS', withTlsMembers],
] as const) {
  test(`nodes with different ids refuse each other before they check or store incarnations (${channel})`, () =>
    withClusters(async ([dialler], [, stranger]) => {
      // By its incarnation alone, the dialler would count as rolled back.
      remember(stranger, dialler, 'other', 9);
      misdirect(dialler, stranger);
      const handlers = [await start(stranger, staging), await start(dialler, shop)];
      await stranger.observer.untilCounted('peers.refused', 1);
      assert.match(
        stranger.observer.messages('peer.refused')[0] ?? '',
        /^WRONG_CLUSTER: n2 belongs to cluster b+, n1 to cluster a+:/,
      );
      await dialler.observer.untilLogged('peer.refused-us', /^WRONG_CLUSTER/);
      assert.deepEqual(
        handlers.flatMap(({ events }) => events),
        [],
      );
      assert.deepEqual([dialler.admission.refusals, dialler.admission.get(n2)], [[], undefined]);
    }, withMembers));

  for (const empty of [0, 1] as const) {
    test(`n${empty + 1} with an empty disk adopts the id of a member that it reaches both ways (${channel})`, () =>
      withClusters(async (pair) => {
        for (const member of pair) member.options = { ...member.options, probeIntervalMs: 3_600_000 };
        const lacking = await start(pair[empty], undefined);
        await start(pair[empty === 0 ? 1 : 0], shop);
        await lacking.untilCount('connected', 1);
        assert.equal(pair[empty].admission.cluster?.id, shop);
      }, withMembers));
  }
}

test('two nodes that refuse each other log both reasons, and only once', (context) =>
  withClusters(async ([member, empty]) => {
    let nowMs = 0;
    context.mock.method(
      SystemClock.prototype,
      'monotonicNow',
      () => (nowMs += networkLimits.connectionLogIntervalMs),
    );
    member.admission.checkSide = () => 'its former disk is awaited';
    await start(empty, undefined);
    await start(member, shop);
    await empty.observer.untilLogged('peer.refused-us', /^WRONG_CLUSTER: its former disk is awaited/);
    await member.observer.untilLogged('peer.refused-us', /^NO_CLUSTER_ID/);
    await empty.observer.untilCounted('peers.refused', 3);
    for (const { observer } of [member, empty])
      assert.deepEqual(
        ['peer.refused', 'peer.refused-us'].map((event) => observer.messages(event).length),
        [1, 1],
      );
  }));

for (const [who, diallerId, acceptorId] of [
  ['is dialled by', shop, undefined],
  ['dials', undefined, shop],
] as const) {
  test(`a node with an empty disk that ${who} a foreign node adopts nothing, and is not remembered`, () =>
    withClusters(async ([dialler], [, acceptor]) => {
      misdirect(dialler, acceptor);
      const handlers = [await start(acceptor, acceptorId), await start(dialler, diallerId)];
      await Promise.race([
        acceptor.observer.untilCounted('peers.refused', 3),
        acceptor.observer.untilCounted('peers.connected', 1),
      ]);
      assert.match(acceptor.observer.messages('peer.refused')[0] ?? '', /^NO_CLUSTER_ID/);
      assert.deepEqual(
        [dialler.admission.cluster?.id, acceptor.admission.cluster?.id],
        [diallerId, acceptorId],
      );
      assert.deepEqual([dialler.admission.get(n2), acceptor.admission.get(n1)], [undefined, undefined]);
      assert.deepEqual(
        handlers.flatMap(({ events }) => events),
        [],
      );
    }));
}

test('a node with an empty disk admits no foreign node without an id before it has adopted the id of its cluster', () =>
  withClusters(async ([member, empty], [stranger, elsewhere]) => {
    misdirect(stranger, empty);
    // The member's address for the empty node is stale as well, so the adoption has to wait.
    misdirect(member, elsewhere);
    await start(member, shop);
    await start(stranger, undefined);
    const handler = await start(empty, undefined);
    await Promise.race([empty.observer.untilCounted('peers.refused', 3), handler.untilCount('connected', 1)]);
    assert.deepEqual([handler.events, empty.admission.get(n1)], [[], undefined]);
    misdirect(member, empty);
    await handler.untilCount('connected', 1);
    assert.equal(empty.admission.cluster?.id, shop);
  }));

test('founding members connect although the address of a third member leads to another cluster', () =>
  withTcpMembers(
    [n1, n2, nodeId('n3')],
    async ([first, second, stranger]) => {
      assert.ok(first !== undefined && second !== undefined && stranger !== undefined);
      stranger.transport.setPeers([], record);
      await start(stranger, staging);
      const handler = await start(second, undefined);
      await second.observer.untilLogged('peer.refused-us', /./);
      await start(first, undefined);
      await handler.untilCount('connected', 1);
      assert.deepEqual([second.transport.isConnected(n1), second.admission.cluster?.id], [true, undefined]);
    },
    { record },
  ));

test('a data directory of another cluster without an id stays out, even at the right address', () =>
  withClusters(async ([member, stranger]) => {
    remember(stranger, member, 'other');
    const handler = await start(stranger, undefined);
    await start(member, shop);
    await stranger.observer.untilLogged('cluster-id.declined', /was used with another n1/);
    await stranger.observer.untilCounted('peers.refused', 3);
    assert.deepEqual([stranger.admission.cluster?.id, handler.events], [undefined, []]);
  }));

for (const who of ['it remembers the member', 'the member remembers it']) {
  test(`a node that missed the id adopts it over one direction if ${who}`, () =>
    withClusters(async ([lagging, member], [elsewhere]) => {
      misdirect(member, elsewhere);
      if (who === 'it remembers the member') remember(lagging, member, member.log.generation);
      else remember(member, lagging, lagging.log.generation);
      await start(member, shop);
      await (await start(lagging, undefined)).untilCount('connected', 1);
      assert.equal(lagging.admission.cluster?.id, shop);
    }));
}

test('a node that adopts an id closes the connections that it made without one', () =>
  withTcpMembers(
    [n1, n2, nodeId('n3')],
    async ([empty, stranger, member]) => {
      assert.ok(empty !== undefined && stranger !== undefined && member !== undefined);
      await start(stranger, undefined);
      const handler = await start(empty, undefined);
      await handler.untilCount('connected', 1);
      await start(member, shop);
      await handler.untilCount('disconnected', 1);
      assert.match(empty.observer.messages('peer.disconnected')[0] ?? '', /n2: /);
    },
    { record, probeIntervalMs: 50 },
  ));

for (const [whose, id, fingerprint, told] of [
  ['its own cluster', shop, 0xfeedface, ['n2 7']],
  ['another cluster', staging, 0xfeedface, []],
  ['a cluster without an id', undefined, 0xfeedface, []],
  ['a cluster that has given up a region like its own', staging, 5, []],
] as const) {
  test(`a node ${told.length > 0 ? 'learns' : 'does not learn'} of its removal from ${whose}`, () =>
    withClusters(async ([dialler, acceptor]) => {
      acceptor.options = { ...acceptor.options, fingerprint };
      const lastRegions = {
        here: 'us',
        home: 'us',
        others: [],
        former: [{ founding: 0xfeedface, since: 6 }],
      };
      acceptor.transport.setPeers([], { ...record, version: 7, lastRegions });
      await start(acceptor, id);
      const handler = await start(dialler, shop);
      await dialler.observer.untilLogged('peer.refused-us', /./);
      assert.deepEqual(handler.unknownTo.slice(0, 1), told);
    }));
}

for (const [whose, id, isLetIn] of [
  ['the id of that region', staging, true],
  ['another id', 'c'.repeat(32), false],
  ['no id', undefined, false],
] as const) {
  test(`a node of another region with ${whose} is ${isLetIn ? 'let in' : 'refused'}, and adopts nothing`, () =>
    withClusters(async ([far, near]) => {
      const link = (from: TcpMember, to: TcpMember, founding: number, regionId: string): void => {
        const nodes = [{ id: to.id, address: `127.0.0.1:${to.port}` }];
        const regions = { here: from.id, home: n1, others: [{ name: to.id, id: regionId, founding, nodes }] };
        from.transport.setPeers(
          nodes.map((node) => ({ ...node, founding })),
          { ...record, regions },
        );
      };
      far.options = { ...far.options, fingerprint: 5 };
      link(far, near, 0xfeedface, shop);
      link(near, far, 5, staging);
      const handler = await start(near, shop);
      await start(far, id);
      if (isLetIn) await handler.untilCount('connected', 1);
      else
        await far.observer.untilLogged(
          'peer.refused-us',
          /^WRONG_CLUSTER: n2 knows region n1 as cluster b+,/,
        );
      assert.deepEqual([near.transport.isConnected(n1), far.admission.cluster?.id], [isLetIn, id]);
    }));
}
