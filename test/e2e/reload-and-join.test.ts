/** Nodes with the files of `init`, each in its own folder: SIGHUP, and joining where clients must show certificates. */

import assert from 'node:assert/strict';
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { findFreePortRange, findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { addMachines, createCluster } from '../../src/cli/init/cluster-folder.ts';
import { parseMachines } from '../../src/cli/init/machines.ts';
import { withoutLinux } from '../support/skips.ts';
import { until } from '../support/wait.ts';
import { ServeProcess } from './serve-process.ts';
import { runCommand } from './run-command.ts';

const skip = withoutLinux;

class Shop {
  readonly folder = mkdtempSync(join(tmpdir(), 'mini-dynamo-reload-'));
  readonly #nodes = new Map<string, ServeProcess>();

  constructor(context: TestContext) {
    context.after(async () => {
      for (const node of this.#nodes.values()) await node.end('SIGTERM');
      rmSync(this.folder, { recursive: true, maxRetries: 10 });
    });
  }

  read(path: string): string {
    return existsSync(join(this.folder, path)) ? readFileSync(join(this.folder, path), 'utf8') : '';
  }

  edit(path: string, from: string, to: string): void {
    writeFileSync(join(this.folder, path), this.read(path).replace(from, to));
  }

  get login(): string {
    return this.read('admin.env').trim().replace(/^.*=/, '');
  }

  /** Starts a node with its standard error in the file `log` of its folder. */
  serve(id: string, ...options: readonly string[]): ServeProcess {
    const node = new ServeProcess(['serve', '--id', id, '--config', 'nodes.json', ...options], {
      logPath: join(this.folder, id, 'log'),
      cwd: join(this.folder, id),
      env: { MINI_DYNAMO_USER: this.login },
    });
    this.#nodes.set(id, node);
    return node;
  }

  async logs(id: string, event: string, count = 1): Promise<void> {
    const node = this.#nodes.get(id) ?? assert.fail(`${id} was not started`);
    await node.waitForLog(new RegExp(`(?: ${RegExp.escape(event)} [^]*?){${count}}`));
  }
}

for (const workers of [1, 2]) {
  test(
    `SIGHUP reloads certificates and users, and reopens the log, with ${workers} worker(s)`,
    { skip },
    async (context) => {
      const shop = new Shop(context);
      const first = (await findFreePortRange(3)) ?? 0;
      await createCluster(shop.folder, {
        clusterName: 'shop',
        machines: parseMachines([`a=127.0.0.1:${first}`]),
        hosts: [],
      });
      if (workers > 1)
        shop.edit(
          'a/nodes.json',
          '"id": "a"',
          `"id": "a", "workers": 2, "peerAddr": "127.0.0.1:${first + 1}"`,
        );
      const node = shop.serve('a');
      await shop.logs('a', workers > 1 ? 'workers.started' : 'node.started');

      renameSync(join(shop.folder, 'a/log'), join(shop.folder, 'a/log.1'));
      node.child.kill('SIGHUP');
      // The files are unchanged, so only the signal makes a node read them.
      for (const event of ['tls.reloaded', 'peer-tls.reloaded']) await shop.logs('a', event, workers);
      assert.doesNotMatch(shop.read('a/log.1'), /reload/);

      shop.edit('a/users.json', '"app"', '"app" broken');
      await shop.logs('a', 'users.not-reloaded', workers);
      shop.edit('a/a.crt', 'BEGIN', 'BROKEN');
      node.child.kill('SIGHUP');
      // A node reports the same problem again only when it is asked to.
      await shop.logs('a', 'users.not-reloaded', 2 * workers);
      await shop.logs('a', 'tls.not-reloaded', workers);
      assert.ok(node.isRunning);
    },
  );
}

test(
  'a node joins with the TLS settings of its file, though it has only its own certificate',
  { skip },
  async (context) => {
    const shop = new Shop(context);
    const [first, second, unused] = await findFreePorts(3);
    await createCluster(shop.folder, {
      clusterName: 'shop',
      machines: parseMachines([`a=127.0.0.1:${first}`]),
      hosts: [],
    });
    for (const path of ['nodes.json', 'a/nodes.json'])
      shop.edit(path, '"tls": {', '"tls": { "clientCertificates": true,');
    await addMachines(shop.folder, parseMachines([`b=127.0.0.1:${second}`]), []);
    shop.serve('a');
    await shop.logs('a', 'node.started');
    // That member is down, so the node tries another member from the file.
    shop.serve('b', '--join', `127.0.0.1:${unused}`);
    await shop.logs('b', 'peer.connected');
    // Commands on either machine reach both nodes.
    for (const id of ['a', 'b']) {
      let output = '';
      const seesBoth = async (): Promise<boolean> => {
        const { stdout, stderr } = await runCommand(['health', '--user', shop.login], {
          cwd: join(shop.folder, id),
        });
        output = stdout + stderr;
        return /^a +ok\nb +ok$/m.test(output);
      };
      await until(seesBoth, () => output);
    }
  },
);
