/** The site in `symfony.php`, on PHP's own web server. */

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { MovedApplication } from './moved-application.ts';

export class Symfony extends MovedApplication {
  protected readonly port = 8000;
  readonly #ids: string[] = [];

  async start(url: string): Promise<void> {
    const site = join(import.meta.dirname, 'symfony.php');
    await this.serve(['env', `REDIS_URL=${url}`, 'php', '-S', `0.0.0.0:${this.port}`, site], '/');
  }

  async visit(id: string): Promise<void> {
    // Each message waits for the next visit, so one is in the queue at the cut-over.
    await this.expect(200, '/consume');
    await this.expect(200, `/visit?id=${id}`);
    this.#ids.push(id);
  }

  async check(): Promise<void> {
    await this.expect(200, '/consume');
    for (const id of this.#ids) {
      const { text } = await this.expect(200, `/check?id=${id}`);
      assert.deepEqual(JSON.parse(text), { cached: id, isLocked: true, isHandled: true });
    }
  }
}
