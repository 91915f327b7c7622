/** Runs HAProxy with the `proxy.cfg` from `init` on another port, and reads its statistics. */

import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';

import { until } from '../../support/wait.ts';
import { Program } from './client-port-clients.ts';
import { serverPath } from './documented-proxies.ts';

const host = '127.0.0.1';

/** A row of HAProxy's `show stat`, by column. */
export type ServerRow = Readonly<Record<string, string | undefined>>;

/** HAProxy in a folder of its own, with a cluster's `proxy.cfg`. */
export class Haproxy {
  readonly port: number;
  readonly program: Program;
  readonly #socketPath: string;

  constructor(options: {
    readonly clusterFolder: string;
    readonly caPath: string;
    readonly port: number;
    readonly connectionsMax?: number;
  }) {
    const { clusterFolder, caPath, port, connectionsMax = 100 } = options;
    const folder = join(clusterFolder, String(port));
    const [configPath, statsPath] = [join(folder, 'proxy.cfg'), join(folder, 'stats.cfg')];
    this.port = port;
    this.#socketPath = join(folder, 'stats');
    mkdirSync(folder);
    copyFileSync(caPath, join(folder, 'ca.crt'));
    const config = readFileSync(join(clusterFolder, 'proxy.cfg'), 'utf8');
    assert.ok(config.includes(`bind ${host}:6380\n`), config);
    writeFileSync(configPath, config.replace(`bind ${host}:6380`, `bind ${host}:${port}`));
    writeFileSync(statsPath, `global\n  stats socket ${this.#socketPath}\n`);
    const files = ['-f', configPath, '-f', statsPath];
    this.program = new Program('haproxy', [
      serverPath('haproxy'),
      '-db',
      '-n',
      String(connectionsMax),
      ...files,
    ]);
  }

  /** The rows of all frontends, backends and servers. Empty until the proxy has started. */
  async readRows(): Promise<readonly ServerRow[]> {
    this.program.assertRunning();
    const socket = connect(this.#socketPath);
    socket.write('show stat\n');
    const table = await text(socket).catch(() => '');
    const [columns = [], ...lines] = table.split('\n').map((line) => line.replace(/^# /, '').split(','));
    return lines.map((cells) => Object.fromEntries(columns.map((name, index) => [name, cells[index]])));
  }

  /** The servers of the backend that carries the traffic, and of the one that finds the master. Empty until the proxy has started. */
  async readServers(): Promise<Readonly<Record<'traffic' | 'master', readonly ServerRow[]>>> {
    const rows = (await this.readRows()).filter((row) => row['svname'] !== 'BACKEND');
    return {
      traffic: rows.filter((row) => row['pxname'] === 'mini-dynamo'),
      master: rows.filter((row) => row['pxname'] === 'mini-dynamo-master'),
    };
  }

  /** Waits until all nodes pass their checks and exactly one is the master. Resolves to its id. */
  async waitForMaster(): Promise<string> {
    let masters: readonly string[] = [];
    await until(
      async () => {
        const { traffic, master } = await this.readServers();
        masters = listHealthy(master);
        return masters.length === 1 && listHealthy(traffic).length === traffic.length;
      },
      () => this.program.output,
    );
    return masters[0] ?? '';
  }
}

/** A server is `UP` before its first check, so the result of the last check counts too. */
export function listHealthy(rows: readonly ServerRow[]): readonly string[] {
  return rows
    .filter((row) => row['status'] === 'UP' && row['check_status']?.endsWith('L7OK') === true)
    .map((row) => row['svname'] ?? '');
}
