/** An application that writes all the time, by TLS and as the user `app` of `init`, and records the acknowledged writes. */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';

import { keepAliveAgent, requestNode } from '../../../src/program/api-client/node-client.ts';
import { clusterSchema, type ClusterPage } from '../../../src/frontends/http/openapi/response-schemas.ts';
import { boundMs } from '../wait-bound.ts';
import { admin, type Machines } from './machines.ts';
import { eventually } from './manual.ts';

const pauseMs = 300;

export class Application {
  /** The keys whose write was acknowledged. Each is its own value. */
  acknowledged: readonly string[] = [];
  readonly #machines: Machines;
  readonly #agent = keepAliveAgent({ host: '', port: 0, tls: {} });
  #written = 0;

  constructor(machines: Machines) {
    this.#machines = machines;
  }

  /** Rejects if the node is silent. */
  async ask(
    id: string,
    path: string,
    { user = 'app', value }: { readonly user?: 'app' | 'monitor'; readonly value?: string } = {},
  ): Promise<{ readonly status: number; readonly text: string }> {
    const tls = { ca: this.#machines.pathOn(admin, '/root/shop/ca.crt'), name: id };
    const token = this.#machines.read(admin, `/root/shop/${user}.token`).trim();
    const reply = await requestNode(
      { host: this.#machines.hostOf(id), port: 9001, tls },
      {
        path,
        ...(value === undefined ? { method: 'GET' } : { method: 'PUT', body: Buffer.from(value) }),
        headers: { authorization: `Bearer ${token}` },
        timeoutMs: boundMs / 10,
        agent: this.#agent,
      },
    );
    assert.ok(reply.kind === 'answered', `${id}: ${reply.kind === 'answered' ? '' : reply.message}`);
    return { status: reply.status, text: String(reply.body) };
  }

  /** Writes through these nodes during `work`, and at least once after it. */
  async writingDuring(ids: readonly string[], work: () => Promise<unknown>): Promise<void> {
    let isOver = false;
    const keepWriting = async (): Promise<void> => {
      for (let turn = 0; !isOver; turn++) {
        await this.write(ids[turn % ids.length] ?? '').catch(() => undefined);
        await sleep(pauseMs);
      }
    };
    await Promise.all([keepWriting(), work().finally(() => (isOver = true))]);
    await eventually(() => this.write(ids[0] ?? ''));
  }

  /** Writes a new key, and resolves to it once it is acknowledged. */
  async write(id: string): Promise<string> {
    const key = `key-${this.#written++}`;
    assert.equal((await this.ask(id, `/kv/${key}`, { value: key })).status, 204);
    this.acknowledged = [...this.acknowledged, key];
    return key;
  }

  async cluster(id: string): Promise<ClusterPage> {
    return clusterSchema.parse(JSON.parse((await this.ask(id, '/cluster', { user: 'monitor' })).text));
  }

  /** Whether exactly these nodes are members, all of them owners, and no change is in progress. */
  async hasOwners(ids: readonly string[]): Promise<boolean> {
    const { members, changing } = await this.cluster(ids[0] ?? '');
    const owners = members.map(({ id, owns }) => (owns > 0 ? id : ''));
    return !changing && owners.toSorted().join() === ids.toSorted().join();
  }

  /** Waits until these nodes are the owners and none of them is needed, and reads every acknowledged key through the last one. */
  async check(ids: readonly string[]): Promise<void> {
    await eventually(async () => {
      assert.ok(await this.hasOwners(ids));
      for (const id of ids) {
        const { status, text } = await this.ask(id, '/spare');
        assert.equal(status, 200, `${id}: ${text}`);
      }
    });
    for (const key of this.acknowledged) assert.equal(await this.read(ids.at(-1) ?? '', key), key);
  }

  /** Undefined for a key that does not exist. */
  read(id: string, key: string): Promise<string | undefined> {
    return eventually(async () => {
      const { status, text } = await this.ask(id, `/kv/${key}`);
      assert.ok(status === 200 || status === 404, text);
      return status === 200 ? text : undefined;
    });
  }
}
