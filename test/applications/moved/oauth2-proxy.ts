/** oauth2-proxy with its sessions in Redis. Visitors sign in by password, so it never calls its provider. */

import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { MovedApplication } from './moved-application.ts';

const login = { username: 'ada', password: 'secret' };

export class Oauth2Proxy extends MovedApplication {
  protected readonly port = 4180;
  readonly #cookies: Readonly<Record<'signedIn' | 'signedOut', string>>[] = [];

  async start(url: string): Promise<void> {
    const hash = createHash('sha1').update(login.password).digest('base64');
    writeFileSync(join(this.folder, 'htpasswd'), `${login.username}:{SHA}${hash}\n`);
    const options = [
      ...[`--http-address=:${this.port}`, '--upstream=static://200', '--htpasswd-file=htpasswd'],
      ...['--client-id=unused', '--client-secret=unused', '--email-domain=*'],
      ...[`--cookie-secret=${'x'.repeat(32)}`, '--cookie-secure=false'],
      ...['--session-store-type=redis', `--redis-connection-url=${url}`],
    ];
    await this.serve(['oauth2-proxy', ...options], '/ready');
  }

  async visit(): Promise<void> {
    const [signedIn, signedOut] = [await this.#signIn(), await this.#signIn()];
    await this.expect(302, '/oauth2/sign_out', { headers: { cookie: signedOut } });
    this.#cookies.push({ signedIn, signedOut });
  }

  async check(): Promise<void> {
    for (const { signedIn, signedOut } of this.#cookies) {
      await this.expect(202, '/oauth2/auth', { headers: { cookie: signedIn } });
      await this.expect(401, '/oauth2/auth', { headers: { cookie: signedOut } });
    }
  }

  async #signIn(): Promise<string> {
    return (await this.expect(302, '/oauth2/sign_in', { method: 'POST', body: new URLSearchParams(login) }))
      .cookie;
  }
}
