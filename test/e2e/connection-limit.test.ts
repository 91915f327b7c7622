/** Real nodes at their connection limit, which the test lowers to 0. */

import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { test } from 'node:test';

import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { repositoryRoot } from './run-command.ts';
import { serveArgs, ServeProcess } from './serve-process.ts';

const limitsUrl = new URL('../../src/platform/network-limits.ts', import.meta.url).href;
/** With no room at all, and nothing old enough to evict, every connection enters the reserve. */
const lowerLimit = `import { networkLimits } from ${JSON.stringify(limitsUrl)};
  Object.assign(networkLimits, { connectionsMax: 0, evictionAgeMsMin: Infinity });`;
const nodeOptions = ['--import', `data:text/javascript,${encodeURIComponent(lowerLimit)}`];
const fixture = (name: string): string => join(repositoryRoot, 'test', 'fixtures', 'client-tls', name);

test('at the connection limit, peers connect and probes get through TLS, but clients do not', async (context) => {
  const tls = { ca: fixture('ca.crt'), cert: fixture('node.crt'), key: fixture('node.key') };
  const cluster = await TemporaryCluster.create({ nodes: 2, settings: { tls, n: 2, r: 2, w: 2 } });
  const servers = ['n1', 'n2'].map(
    (id) => new ServeProcess(serveArgs(cluster, id), { nodeOptions, env: { NODE_OPTIONS: '' } }),
  );
  context.after(async () => {
    await Promise.all(servers.map((server) => server.end('SIGKILL')));
    await cluster.remove();
  });
  const { host, port } = cluster.node('n1').address;
  const answers = (path: string, expected: number | string): Promise<boolean> =>
    new Promise((resolve) => {
      get({ host, port, path, agent: false, ca: readFileSync(tls.ca) })
        .on('response', (reply) => resolve(reply.resume().statusCode === expected))
        .on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === expected));
    });
  const outcomes = { '/ready': 200, '/kv/a': 'ECONNRESET', '/openapi.json': 200 };
  for (const [path, expected] of Object.entries(outcomes)) await until(() => answers(path, expected), path);
});
