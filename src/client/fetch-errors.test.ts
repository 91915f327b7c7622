/** `test/e2e/runtimes` provokes real errors in each runtime. These are the errors that it cannot provoke, and those of other versions. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { idleClock } from '../../test/support/sim/idle-clock.ts';
import { connect, type Client } from './client.ts';
import { ClientSession } from './failover.ts';
import { wasNeverSent } from './fetch-errors.ts';

const failure = (message: string, fields: object = {}): Error => Object.assign(new Error(message), fields);
const wrapped = (cause: Error): Error => new TypeError('fetch failed', { cause });
const systemError = (syscall: string, code: string): Error =>
  failure(`${syscall} ${code}`, { syscall, code });
const untrusted = (): Error =>
  wrapped(failure('unable to verify', { code: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' }));

test('an error from before the request proves that nothing was sent', () => {
  const attempts = [systemError('connect', 'ETIMEDOUT'), systemError('connect', 'ENETUNREACH')];
  for (const error of [
    systemError('getaddrinfo', 'EAI_AGAIN'),
    failure('', { code: 'ETIMEDOUT', errors: attempts }),
    failure('Connect Timeout Error', { code: 'UND_ERR_CONNECT_TIMEOUT' }),
    failure('Was there a typo in the url or port?', { code: 'FailedToOpenSocket' }),
    failure('Unable to connect', { code: 'ConnectionRefused' }),
    failure('error sending request for url (http://a/): client error (Connect): dns error'),
    failure('request to http://a/ failed, reason: connect ECONNREFUSED 10.0.0.1:80'),
    failure('ECONNREFUSED'),
  ]) {
    assert.ok(wasNeverSent(error) && wasNeverSent(wrapped(error)), error.message);
  }
});

test('no other error does, whatever key its URL names', () => {
  const url = `http://a/kv/${encodeURIComponent('ECONNREFUSED client error (Connect) CERT_HAS_EXPIRED')}`;
  for (const error of [
    ...['ETIMEDOUT', 'EHOSTUNREACH', 'ECONNREFUSED'].map((code) => systemError('read', code)),
    systemError('write', 'ENETUNREACH'),
    failure('', { errors: [systemError('connect', 'ECONNREFUSED'), systemError('read', 'ECONNRESET')] }),
    failure('', { errors: [] }),
    failure('The TLS handshake failed', { code: 'EPROTO' }),
    failure('alert certificate required', { code: 'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED' }),
    failure('Headers Timeout Error', { code: 'UND_ERR_HEADERS_TIMEOUT' }),
    failure(`error sending request for ${url}: client error (SendRequest): connection closed`),
    failure('Failed to fetch'),
  ]) {
    assert.ok(!wasNeverSent(error) && !wasNeverSent(wrapped(error)), error.message);
  }
});

/** A client of the nodes a and b, and the hosts of its attempts. */
function connectTo(answer: (url: string, attempt: number) => Response): { db: Client; hosts: string[] } {
  const hosts: string[] = [];
  const fetch = async (url: string): Promise<Response> => {
    if (/\/(?:ready\?|keys\/watch)/.test(url)) throw untrusted();
    return await Promise.resolve(answer(url, hosts.push(new URL(url).host)));
  };
  const clock = idleClock();
  // A watch waits for a change without a time limit.
  const after: typeof clock.after = (delayMs, callback) =>
    delayMs === Infinity ? () => undefined : clock.after(delayMs, callback);
  const db = connect(['https://a', 'https://b'], {
    environment: { fetch, ...clock, after, random: () => 0 },
  });
  return { db, hosts };
}

test('a call fails after two rounds in which it trusts no node', async () => {
  const { db, hosts } = connectTo(() => {
    throw untrusted();
  });
  await assert.rejects(db.get('k'), { code: 'UNREACHABLE', message: /NODE_EXTRA_CA_CERTS.*DENO_CERT/ });
  assert.deepEqual(hosts.toSorted(), ['a', 'a', 'b', 'b']);
});

test('a call goes on while one node fails for another reason, and its error still names the untrusted CA', async () => {
  const { db, hosts } = connectTo((url) => {
    throw url.startsWith('https://a') ? untrusted() : systemError('connect', 'ECONNREFUSED');
  });
  await assert.rejects(db.put('k', 1), { outcome: 'not-applied', message: /NODE_EXTRA_CA_CERTS/ });
  assert.ok(hosts.length > 10, String(hosts));
});

test('a write that may have been applied stays unknown when its retries meet an untrusted CA', async () => {
  const { db } = connectTo((_, attempt) => {
    throw attempt === 1 ? systemError('read', 'ECONNRESET') : untrusted();
  });
  await assert.rejects(db.put('k', 1, { ifVersion: '1-0-n1.a' }), {
    code: 'UNREACHABLE',
    outcome: 'unknown',
  });
});

test('a subscription and a running watch outlast an untrusted CA', async () => {
  const subscriber = connectTo((_, attempt) => {
    if (attempt <= 10) throw untrusted();
    return new Response(new ReadableStream());
  });
  (await subscriber.db.subscribe('news', () => undefined)).end();

  const watcher = connectTo((_, attempt) => {
    if (attempt > 1 && attempt <= 10) throw untrusted();
    return Response.json(attempt, { headers: { ETag: `"${attempt}-0-n1.a"` } });
  });
  const values: unknown[] = [];
  for await (const found of watcher.db.watch('k')) if (values.push(found?.value) === 2) break;
  assert.deepEqual(values, [1, 11]);
});

test('the attempts on replicas count as no round of their own', async () => {
  const attempt = async (replica: string, failures: readonly Error[]): Promise<number> => {
    const remaining = [...failures];
    const fetch = async (): Promise<Response> => {
      const error = remaining.shift();
      return await (error === undefined ? Promise.resolve(new Response()) : Promise.reject(error));
    };
    const session = new ClientSession(['https://a'], {
      environment: { fetch, ...idleClock(), random: () => 0 },
    });
    const node = { baseUrl: replica, headers: {} };
    return (await session.send({ method: 'GET', path: '/kv/k', node })).status;
  };
  // The configured node is a replica too, so one round tries it twice.
  assert.equal(await attempt('https://a', [untrusted(), untrusted()]), 200);
  // A replica that is only restarting spoils the first round.
  const refused = systemError('connect', 'ECONNREFUSED');
  assert.equal(await attempt('https://b', [refused, untrusted(), untrusted()]), 200);
  await assert.rejects(attempt('https://a', [untrusted(), untrusted(), untrusted()]), /NODE_EXTRA_CA_CERTS/);
});
