/** compose.yaml and the nodes files, checked against each other: a cluster that is described three times. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import * as z from 'zod';
import { unsupported } from '../support/skips.ts';
import { formatAddress } from '../../src/program/address.ts';
import { readNodesFile } from '../../src/config/nodes-file.ts';

const repository = path.join(import.meta.dirname, '../..');

const Compose = z.object({
  services: z.record(
    z.string(),
    z.object({
      profiles: z.array(z.string()).optional(),
      hostname: z.string(),
      image: z.literal('mini-dynamo'),
      pull_policy: z.literal('never'),
      build: z.string().optional(),
      environment: z.record(z.string(), z.string()),
      command: z.array(z.string()),
      ports: z.array(z.string()),
      volumes: z.array(z.string()),
      // Only fields that every Docker Engine knows: an older one starts nothing if it meets a newer field.
      healthcheck: z.strictObject({
        test: z.array(z.string()),
        interval: z.string(),
        timeout: z.literal('10s'),
        retries: z.number(),
        start_period: z.string(),
      }),
    }),
  ),
  volumes: z.record(z.string(), z.null()),
});

const compose = Compose.parse(
  parse(readFileSync(path.join(repository, 'compose.yaml'), 'utf8'), { merge: true }),
);
const local = await readNodesFile(path.join(repository, 'nodes.json'));
const docker = await readNodesFile(path.join(repository, 'nodes.docker.json'));
/** It is in no nodes file. */
const joining = { id: 'n4', address: { host: 'n4', port: 9004 } };

test('nodes.docker.json differs from nodes.json in the host names only', () => {
  const expected = local.nodes.map((node) => ({ ...node, address: { ...node.address, host: node.id } }));
  assert.deepEqual(docker, { ...local, path: docker.path, nodes: expected });
});

test('every node of nodes.docker.json is a service of its own with the same name, and n4 joins them when asked', () => {
  const asked = Object.entries(compose.services).filter(([, { profiles }]) => profiles !== undefined);
  assert.deepEqual(
    asked.map(([id, { profiles }]) => [id, profiles]),
    [['n4', ['more']]],
  );
  assert.deepEqual(
    Object.keys(compose.services),
    [...docker.nodes, joining].map(({ id }) => id),
  );
});

for (const node of [...docker.nodes, joining]) {
  const { id, address } = node;
  test(`service ${id} has its name, its port, its volume and a health check`, () => {
    const service = compose.services[id];
    assert.ok(service !== undefined);
    assert.equal(service.hostname, address.host);
    const sentinelPort = 26_379 + address.port - 9_001;
    assert.deepEqual(
      service.ports,
      [address.port, sentinelPort].map((port) => `127.0.0.1:${port}:${port}`),
    );
    assert.deepEqual(service.environment, {
      MINI_DYNAMO_SENTINEL_LISTEN: `:${sentinelPort}`,
      MINI_DYNAMO_TRUSTED_NETWORK: 'true',
    });
    assert.equal(service.build, id === 'n1' ? '.' : undefined, 'one service builds the image of all');
    assert.deepEqual(service.volumes, [`${id}:/data`]);
    assert.ok(Object.hasOwn(compose.volumes, id));
    const here = formatAddress({ host: '127.0.0.1', port: address.port });
    assert.deepEqual(service.healthcheck.test.slice(-3), ['health', '--addr', here]);
    const listen = `--listen :${address.port}`;
    const [first] = docker.nodes;
    assert.ok(first !== undefined);
    const serve =
      node === joining
        ? `serve --id ${id} ${listen} --addr ${formatAddress(address)} --join ${formatAddress(first.address)} --data-dir /data`
        : `serve --id ${id} --config nodes.docker.json ${listen} --data-dir /data`;
    assert.deepEqual(service.command, serve.split(' '));
  });
}

const client = spawnSync('docker', ['compose', 'version'], { encoding: 'utf8' });
const hasCompose = client.status === 0;

test(
  'docker compose itself accepts compose.yaml',
  { skip: !hasCompose && unsupported('there is no Docker with the compose plugin') },
  () => {
    const config = spawnSync('docker', ['compose', 'config', '--quiet'], {
      cwd: repository,
      encoding: 'utf8',
    });
    assert.equal(config.status, 0, config.stderr);
  },
);
