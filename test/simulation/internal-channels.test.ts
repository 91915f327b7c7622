/** The names and the bytes of the internal channels, as the last release reads them. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WatchHandover } from '../../src/http/keys/watch-handover.ts';
import { SimulatedRedis } from '../support/redis/simulated-redis.ts';
import { second, withSimCluster } from '../support/node/sim-harness.ts';

/** One message of each channel. `#` stands for a number, and the binary filter is given in hexadecimal. */
const samples = {
  caches:
    '{"node":"n1","settings":{"caches":[{"prefix":"cache:","bytes":#}],"setAtMs":#},' +
    '"cuts":[{"prefix":"cache:","cutMs":#}],' +
    '"measured":{"tookMs":#,"goneKeys":#,"goneBytes":#,"version":#,"agoMs":#,"ages":[[]]},' +
    '"reportsTo":"n1","totals":{"usedBytes":[#],"halfAgeMs":[null],"goneKeys":#,"goneBytes":#}}',
  'channel-filter': `${'00'.repeat(64)}40${'00'.repeat(63)}`,
  clients: '{"from":"n1","number":#,"words":["CLIENT","KILL","ID","1234"]}',
  'cluster-clients': '{"up":["n1","n2","n3"]}',
  'expired-keys': '["é",#]',
  'key-news': '{"node":"n1","incarnation":#,"number":#,"wants":true,"changed":[["é",#]]}',
  'redirected-keys': '{"to":#,"names":["é"]}',
  'watch-handover': 'new old',
};

test('each internal channel carries the bytes that released nodes understand', () =>
  withSimCluster({ caches: [{ prefix: 'cache:', bytes: 50_000 }] }, async (harness) => {
    const heard = new Map(Object.keys(samples).map((name) => [name, new Set<string>()]));
    for (const [name, texts] of heard) {
      harness.node(2).messages.subscribe('nodes', Buffer.from(name), {
        receive: ({ content }) => {
          const text = Buffer.from(content).toString(name === 'channel-filter' ? 'hex' : 'utf8');
          texts.add(text.replaceAll(/(?<=[:,[])[\d.]+/g, '#'));
          return false;
        },
      });
    }
    const redis = new SimulatedRedis(harness.world);
    const run = async (node: number, ...requests: readonly string[]): Promise<unknown> => {
      const client = redis.connect(harness.machine(node));
      let reply: unknown;
      for (const request of requests) reply = await client?.call(request);
      return reply;
    };
    const clientId = await run(2, 'CLIENT ID');
    await run(1, 'CLIENT SETNAME cluster-mode', 'CLUSTER SLOTS', 'SUBSCRIBE __keyevent@0__:expired');
    await run(2, 'CONFIG SET notify-keyspace-events Ex', 'PUBLISH nobody hello');
    await run(
      1,
      `CLIENT TRACKING ON REDIRECT ${String(clientId)}`,
      'GET é',
      'SET é 1 PX 500',
      'CLIENT KILL ID 1234',
    );
    const stream = { id: 'new', onGap: () => undefined, onReplaced: () => undefined };
    new WatchHandover(harness.node(1)).announce(stream, 'old');
    await harness.world.sleep(3 * second);
    for (const [name, sample] of Object.entries(samples)) {
      const texts = [...(heard.get(name) ?? [])];
      assert.ok(texts.includes(sample), `${name} carried:\n${texts.join('\n')}`);
    }
  }));
