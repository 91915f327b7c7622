import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { join } from 'node:path';
import { test } from 'node:test';

import { emptyFileNodes } from '../../config/record-nodes.ts';
import { ClusterAdminClient } from './cluster-admin-client.ts';

const host = '127.0.0.1';
const fixture = (file: string): string =>
  join(import.meta.dirname, '../../../test/fixtures/client-tls', file);
const [ca, cert, key] = [fixture('ca.crt'), fixture('node.crt'), fixture('node.key')];

const refuse: RequestListener = (_request, response) => response.writeHead(409).end();
const servers: Record<string, () => Server> = {
  'requires client certificates': () =>
    createTlsServer(
      { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key), requestCert: true },
      refuse,
    ),
  'does not use TLS': () => createServer(refuse),
};

for (const [title, create] of Object.entries(servers))
  test(`the client of a cluster with TLS reaches another cluster that ${title}`, async (context) => {
    const server = create().listen(0, host);
    context.after(() => server.close());
    await once(server, 'listening');
    const bound = server.address();
    assert.ok(typeof bound === 'object' && bound !== null);
    const address = { host, port: bound.port };
    const tls = { ca, clientCertificate: { cert, key } };
    const admin = new ClusterAdminClient([{ ...address, tls }], emptyFileNodes);
    await assert.rejects(admin.forOtherCluster(address).request('GET /cluster'), /status 409/);
  });
