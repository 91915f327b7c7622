/** Gitea with its sessions, cache, queues and locks in Redis. A visitor signs in, and opens an issue, whose webhook passes through a queue. */

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';

import { eventually } from '../../support/wait.ts';
import { MovedApplication } from './moved-application.ts';

const login = { user_name: 'ada', password: 'long-secret' };
/** On the address that this process has in the machines' network. */
const webhookUrl = new URL('http://10.0.0.254:3002');

export class Gitea extends MovedApplication {
  protected readonly port = 3001;
  /** The session cookie of each visit, by the title of its issue. */
  readonly #visits = new Map<string, string>();
  readonly #announcedTitles = new Set<string>();

  async start(url: string): Promise<void> {
    const path = join(this.folder, 'app.ini');
    const sections = {
      server: [`HTTP_PORT=${this.port}`, 'DISABLE_SSH=true', 'OFFLINE_MODE=true'],
      database: ['DB_TYPE=sqlite3', 'SQLITE_JOURNAL_MODE=WAL'],
      security: ['INSTALL_LOCK=true'],
      'cron.update_checker': ['ENABLED=false'],
      webhook: [`ALLOWED_HOST_LIST=${webhookUrl.hostname}`],
      session: ['PROVIDER=redis', `PROVIDER_CONFIG=${url}`],
      cache: ['ADAPTER=redis', `HOST=${url}`],
      queue: ['TYPE=redis', `CONN_STR=${url}`],
      global_lock: ['SERVICE_TYPE=redis', `SERVICE_CONN_STR=${url}`],
    };
    const lines = Object.entries(sections).flatMap(([name, settings]) => [`[${name}]`, ...settings]);
    writeFileSync(path, ['I_AM_BEING_UNSAFE_RUNNING_AS_ROOT=true', ...lines].join('\n'));
    await this.serve(
      ['env', `HOME=${this.folder}`, 'gitea', 'web', '--work-path', this.folder, '--config', path],
      '/api/healthz',
    );
    if (this.#visits.size === 0) await this.#createRepository();
  }

  async visit(title: string): Promise<void> {
    const { cookie } = await this.expect(303, '/user/login', {
      method: 'POST',
      body: new URLSearchParams(login),
    });
    // Gitea saves a session only after it has replied.
    await this.expect(200, '/user/settings', { headers: { cookie } });
    await this.#create('repos/ada/shop/issues', { title });
    this.#visits.set(title, cookie);
  }

  async check(): Promise<void> {
    for (const [title, cookie] of this.#visits) {
      await this.expect(200, '/user/settings', { headers: { cookie } });
      await eventually(async () => assert.ok(this.#announcedTitles.has(title), `no webhook for ${title}`));
    }
  }

  async #createRepository(): Promise<void> {
    createServer((request, response) => {
      void json(request).then((event) => {
        this.#announcedTitles.add((event as { issue: { title: string } }).issue.title);
        return response.end();
      });
    }).listen(Number(webhookUrl.port), webhookUrl.hostname);
    const body = new URLSearchParams({ ...login, retype: login.password, email: 'ada@example.org' });
    await this.expect(303, '/user/sign_up', { method: 'POST', body });
    await this.#create('user/repos', { name: 'shop' });
    const config = { url: webhookUrl.href, content_type: 'json' };
    await this.#create('repos/ada/shop/hooks', { type: 'gitea', active: true, events: ['issues'], config });
  }

  async #create(path: string, fields: object): Promise<void> {
    const headers = {
      authorization: `Basic ${btoa(`${login.user_name}:${login.password}`)}`,
      'content-type': 'application/json',
    };
    await this.expect(201, `/api/v1/${path}`, { method: 'POST', headers, body: JSON.stringify(fields) });
  }
}
