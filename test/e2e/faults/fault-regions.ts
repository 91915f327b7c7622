/** Regions of real nodes on a `FaultNetwork`. Each node runs on a machine with its own network namespace, data directory and clock. */

import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { responseTable } from '../../../src/api/response-table.ts';
import { eventually, until } from '../../support/wait.ts';
import { runCommand } from '../run-command.ts';
import { ServeProcess } from '../serve-process.ts';
import { FakeClock, fakeClockLibrary } from './fake-clock.ts';
import type { FaultNetwork } from './fault-network.ts';

/** The tombstone floor follows within seconds, so that failures meet purged tombstones. */
const timing = { floorMs: 2_000, floorLagMs: 15_000 };

export class FaultRegion {
  /** Inside the tmpfs that `FaultNetwork` mounts on `/run`. */
  readonly folder: string;
  readonly configPath: string;
  readonly clock: FakeClock;
  ids: readonly string[];
  readonly #network: FaultNetwork;
  readonly #machinePrefix: string;
  readonly #processes = new Map<string, ServeProcess>();

  /** A node's machine is named `machinePrefix` followed by the node's id. */
  constructor(
    network: FaultNetwork,
    {
      name,
      ids,
      machinePrefix = '',
    }: { readonly name: string; readonly ids: readonly string[]; readonly machinePrefix?: string },
  ) {
    this.#network = network;
    this.#machinePrefix = machinePrefix;
    this.ids = ids;
    this.folder = join('/run', name);
    this.configPath = join(this.folder, 'nodes.json');
    mkdirSync(this.folder);
    this.clock = new FakeClock(
      join(this.folder, 'clock'),
      fakeClockLibrary() ?? assert.fail('libfaketime is not installed'),
    );
    const nodes = ids.map((id) => ({ id, addr: this.addressOf(id) }));
    writeFileSync(this.configPath, JSON.stringify({ nodes, n: 3, r: 2, w: 2, vnodes: 8, timing }));
  }

  addressOf(id = this.ids[0]): string {
    return `${this.#network.hostOf(`${this.#machinePrefix}${id}`)}:7000`;
  }

  /** Runs a command against this region, and resolves to its output. Throws if it fails. */
  async run(...words: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await runCommand([...words, '--addr', this.addressOf()]);
    assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Starts nodes without waiting for them. */
  launch(ids = this.ids): void {
    for (const id of ids) this.#spawn(id, ['--config', this.configPath]);
  }

  async start(ids = this.ids): Promise<void> {
    this.launch(ids);
    for (const id of ids) await eventually(() => fetch(`http://${this.addressOf(id)}/health`));
  }

  /** Lets new nodes join, and all present ones leave. */
  async replaceAll(ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      this.#spawn(id, ['--listen', this.addressOf(id), '--join', this.addressOf()]);
      await eventually(() => fetch(`http://${this.addressOf(id)}/health`));
    }
    // `apply` is refused until the node that receives it has heard from the new ones, which can be after they have started.
    await until(() => this.#seesUp(ids), `${this.ids[0]} sees ${ids.join(', ')} as up`);
    const formerIds = this.ids;
    const [, version = ''] = /apply (\d+)/.exec(await this.run('leave', ...formerIds)) ?? [];
    this.ids = ids;
    await this.run('apply', version);
    await this.waitForExit(formerIds);
  }

  async waitForExit(ids = this.ids): Promise<void> {
    await until(
      () => !ids.some((id) => this.#processes.get(id)?.isRunning === true),
      `${ids.join(', ')} exit`,
    );
  }

  async kill(ids = this.ids): Promise<void> {
    await Promise.all(ids.flatMap((id) => this.#processes.get(id)?.end('SIGKILL') ?? []));
  }

  /** Kills nodes, and starts them on empty disks. */
  async wipe(ids = this.ids): Promise<void> {
    await this.kill(ids);
    for (const id of ids) rmSync(join(this.folder, id), { recursive: true });
    await this.start(ids);
  }

  /** The last lines that this region's nodes have logged. */
  get logTail(): string {
    return readFileSync(join(this.folder, 'log'), 'utf8').split('\n').slice(-40).join('\n');
  }

  async #seesUp(ids: readonly string[]): Promise<boolean> {
    const reply = await fetch(`http://${this.addressOf()}/cluster`, {
      headers: { accept: 'application/json' },
    });
    const { members } = responseTable['GET /cluster'].parse(await reply.json());
    return ids.every((id) => members.some((member) => member.id === id && member.up));
  }

  #spawn(id: string, options: readonly string[]): void {
    const node = new ServeProcess(['serve', '--id', id, '--data-dir', join(this.folder, id), ...options], {
      logPath: join(this.folder, 'log'),
      prefix: this.#network.commandOf(`${this.#machinePrefix}${id}`),
      cwd: '/run',
      env: this.clock.environment,
    });
    this.#processes.set(id, node);
  }
}
