/**
 * The users of a real node, at its start and after a change, and what SIGHUP does. Each test waits for the node to log that it has acted,
 * and then expects the effect at once.
 */

import assert from 'node:assert/strict';
import { readFileSync, renameSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';

import { hashToken } from '../../src/serving/access/password-hash.ts';
import { formatAddress } from '../../src/program/address.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { withoutLinux } from '../support/skips.ts';
import { repositoryRoot, runCommand } from './run-command.ts';
import { serveArgs, ServeProcess } from './serve-process.ts';
import { patientTiming } from './wait-timeout.ts';

/** A single node whose output goes to a file. */
class LoggedNode extends ServeProcess {
  readonly cluster: TemporaryCluster;

  private constructor(cluster: TemporaryCluster) {
    super(serveArgs(cluster, 'n1'), { logPath: join(cluster.folder, 'log') });
    this.cluster = cluster;
  }

  static async start(context: TestContext, settings: object): Promise<LoggedNode> {
    const cluster = await TemporaryCluster.create({
      nodes: 1,
      settings: { n: 1, r: 1, w: 1, timing: patientTiming, ...settings },
    });
    const node = new LoggedNode(cluster);
    context.after(() => node.end('SIGKILL'));
    context.after(() => cluster.remove());
    for (const event of ['node.started', 'node.ready']) await node.waitForEvent(event);
    return node;
  }

  async waitForEvent(event: string): Promise<void> {
    await this.waitForLog(new RegExp(` ${RegExp.escape(event)} `));
  }

  /** Resolves to the status of an HTTP write. */
  async put(key: string, token?: string): Promise<number> {
    const url = `http://${formatAddress(this.cluster.node('n1').address)}/kv/${key}`;
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    const reply = await fetch(url, { method: 'PUT', body: 'value', headers });
    await reply.arrayBuffer();
    return reply.status;
  }

  /** Sends inline Redis commands on a new plaintext connection, and resolves to all replies. */
  send(...commands: readonly string[]): Promise<string> {
    const { host, port } = this.cluster.node('n1').address;
    const socket = connect({ host, port });
    socket.write([...commands, 'QUIT', ''].join('\r\n'));
    return text(socket);
  }
}

test('HTTP and Redis clients have the permissions of their user, until that user is removed', async (context) => {
  const users = {
    alice: { token: hashToken('alice-token'), write: ['cart/'] },
    ops: { token: hashToken('ops-token'), admin: true },
  };
  const node = await LoggedNode.start(context, { users });
  assert.equal(await node.put('cart/1'), 401);
  assert.equal(await node.put('cart/1', 'alice-token'), 204);
  assert.equal(await node.put('other', 'alice-token'), 403);
  assert.match(await node.send('SET cart/1 x'), /^-NOAUTH /);
  assert.match(
    await node.send('AUTH alice alice-token', 'SET cart/1 x', 'SET other x'),
    /^\+OK\r\n\+OK\r\n-NOPERM /,
  );
  assert.doesNotMatch(node.log, /users\.reloaded/, 'the node started without its users');

  const removal = await runCommand(['user', 'remove', 'alice', '--from', node.cluster.local.configPath]);
  assert.equal(removal.code, 0, removal.stderr);
  await node.waitForEvent('users.reloaded');
  assert.equal(await node.put('cart/1', 'alice-token'), 401);
  assert.match(await node.send('AUTH alice alice-token'), /^-WRONGPASS /);
  assert.equal(await node.put('cart/1', 'ops-token'), 204);
});

test(
  'at SIGHUP, a node reopens its log and reloads its certificate',
  { skip: withoutLinux },
  async (context) => {
    const [ca, cert, key] = ['ca.crt', 'node.crt', 'node.key'].map((name) =>
      join(repositoryRoot, 'test', 'fixtures', 'client-tls', name),
    );
    const node = await LoggedNode.start(context, { tls: { ca, cert, key } });
    const logPath = join(node.cluster.folder, 'log');
    renameSync(logPath, `${logPath}.1`);
    const readRotated = (): string => readFileSync(`${logPath}.1`, 'utf8');
    node.child.kill('SIGHUP');
    await node.waitUntil(() => (readRotated() + node.log).includes(' node.reloading '));
    // The signal's handler is synchronous, so it has returned by the time that the node replies.
    assert.match(await node.send('PING'), /^-ERR this node speaks TLS only/);
    assert.doesNotMatch(readRotated(), /reload/);
    // The files are unchanged, so only the signal makes the node read them.
    assert.match(node.log, / tls\.reloaded /);
  },
);
