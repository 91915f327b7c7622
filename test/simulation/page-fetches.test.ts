/** What a node that is no replica of a large collection fetches for one request. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { murmur3 } from '../../src/core/ring/partitioner.ts';
import { decodeMessage } from '../../src/protocol/message-codec.ts';
import { withCountedCluster } from '../support/sim/counted-cluster.ts';

/** A collection has over a thousand leaves, and a request uses `usedCount` of its elements. */
const elementCount = 5_000;
const usedCount = 40;

const formatName = (index: number): string => String(index).padEnd(200, '.');

function createMulti(toCommand: (name: string) => string): readonly string[] {
  return [
    'MULTI',
    ...Array.from({ length: usedCount }, (_, index) => toCommand(formatName(101 * index))),
    'EXEC',
  ];
}

const collections = [
  {
    add: 'SADD',
    toArgs: formatName,
    requests: [
      { commands: [`SRANDMEMBER key ${usedCount}`], pathCount: 1 },
      { commands: [`SRANDMEMBER key -${usedCount}`], pathCount: 1 },
      { commands: [`SPOP key ${usedCount}`], pathCount: 1 },
    ],
  },
  {
    add: 'HSET',
    toArgs: (index: number) => `${formatName(index)} 1`,
    requests: [
      { commands: [`HRANDFIELD key ${usedCount} WITHVALUES`], pathCount: 1 },
      { commands: createMulti((name) => `HGET key ${name}`), pathCount: 1 },
      { commands: createMulti((name) => `HINCRBY key ${name} 1`), pathCount: 1 },
    ],
  },
  {
    add: 'ZADD',
    toArgs: (index: number) => `${index} ${formatName(index)}`,
    requests: [
      { commands: [`ZRANDMEMBER key ${usedCount}`], pathCount: 1 },
      { commands: createMulti((name) => `ZINCRBY key 50 ${name}`), pathCount: 3 },
    ],
  },
];

for (const { add, toArgs, requests } of collections) {
  test(`a sample or a MULTI fetches only its own pages, a level at a time, of a collection built by ${add} [slow]`, () =>
    withCountedCluster({ nodes: 6 }, async (counted) => {
      const { nodes, network } = counted.cluster;
      const replicas = counted.replicasOf('key');
      const args = Array.from({ length: elementCount }, (_, index) => toArgs(index));
      assert.equal(await counted.connect(replicas[0]).call(`${add} key ${args.join(' ')}`), elementCount);
      // Each request goes through another node, whose page cache is empty.
      const others = nodes.filter((node) => !replicas.includes(node));
      for (const [index, { commands, pathCount }] of requests.entries()) {
        await counted.world.sleep(200_000);
        const fetched = { roundTrips: 0, bytes: 0 };
        network.beforeSend = (_, frame) => {
          const message = decodeMessage(frame, murmur3);
          if (message.type === 'request' || message.reply.kind !== 'pages') return;
          fetched.roundTrips++;
          fetched.bytes += frame.length;
        };
        const client = counted.connect(others[index]);
        const reply = (await Promise.all(commands.map((command) => client.call(command)))).at(-1);
        assert.ok(Array.isArray(reply) && reply.length >= usedCount);
        const report = `${(commands[1] ?? commands[0])?.slice(0, 20)}: ${JSON.stringify(fetched)}`;
        // The path to an element has up to three pages of 1 kB, the upper ones shared. An edit may also need a neighbour.
        assert.ok(fetched.roundTrips > 0 && fetched.roundTrips <= 4 * pathCount, report);
        assert.ok(fetched.bytes <= 2_500 * usedCount * pathCount, report);
      }
    }));
}
