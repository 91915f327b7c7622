/**
 * rspamd's Bayes classifier, with the stock `statistic.conf`. Learning a mail is one transaction with a hash for each of about 4,000 tokens.
 * rspamd reports success even if that transaction fails, so the scenario also reads what was stored.
 */

import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { Redis } from 'ioredis';

import { fetchText } from '../../support/servers/server-process.ts';
import { pinnedRspamd } from '../../../scripts/test/environment.mjs';
import { waitUntil } from '../../../src/program/wait-until.ts';
import { waitTimeoutMs } from '../../e2e/wait-timeout.ts';

const [port = 0, timeoutSeconds] = process.argv.slice(2).map(Number);
const controller = new URL('http://127.0.0.1:11334');
const kinds = ['spam', 'ham'] as const;

const daemon = await startRspamd();
const redis = new Redis(port, '127.0.0.1');
console.log('result started');
for (const kind of kinds) {
  for (const firstWord of [0, 800, 1_600])
    console.log(`result learned ${kind}: ${await post(`/learn${kind}`, composeMail(kind, firstWord))}`);
}
for (const kind of kinds) {
  const { symbols } = JSON.parse(await post('/checkv2', composeMail(kind, 400))) as { symbols: object };
  console.log(`result classified ${kind}: ${JSON.stringify(symbols)}`);
}
// rspamd skips random words of a long mail, so it stores between 20,500 and 21,500 tokens. One mail accounts for over 2,500.
const tokens = new Set((await redis.scanStream({ match: 'RS_*', count: 1_000 }).toArray()).flat());
console.log(
  `result stored ${tokens.size > 19_500 ? 'all' : tokens.size} tokens, and mails: ${(await redis.hmget('RS', 'learns_spam', 'learns_ham')).join()}`,
);
// The next run needs the controller's port.
daemon.removeAllListeners('close').kill();
await once(daemon, 'close');
process.exit(0);

/** A mail with 1,000 consecutive words of an endless text. Each kind has a text of its own. */
function composeMail(kind: string, firstWord: number): string {
  const words = Array.from({ length: 1_000 }, (_, index) =>
    String.fromCodePoint(
      ...hash('sha1', `${kind} ${firstWord + index}`, 'buffer')
        .subarray(0, 7)
        .map((byte) => 97 + (byte % 26)),
    ),
  );
  const headers = [
    'From: ada@example.org',
    `Message-ID: <${kind}${firstWord}@example.org>`,
    'Subject: news',
    'Content-Type: text/plain',
  ];
  return [...headers, '', words.join(' ').replaceAll(/(.{71}) /g, '$1\r\n'), ''].join('\r\n');
}

async function post(path: string, body: string): Promise<string> {
  return await (await fetch(new URL(path, controller), { method: 'POST', body })).text();
}

/** Starts only the controller, with its files in the current folder, and without the modules that need the internet. */
async function startRspamd(): Promise<ChildProcess> {
  // Compiling the stock list of top-level domains would take longer than the scenario.
  writeFileSync('domains', 'org\n');
  mkdirSync('local.d');
  writeFileSync(
    'local.d/classifier-bayes.conf',
    `servers = "127.0.0.1:${port}"; timeout = ${timeoutSeconds}; min_learns = 1;`,
  );
  writeFileSync(
    'rspamd.conf',
    `options { filters = ""; url_tld = "$DBDIR/domains"; hs_cache_dir = "$DBDIR"; dns { nameserver = "127.0.0.1"; } }
     lang_detection { languages = "$SHAREDIR/languages"; }
     logging { type = "console"; level = "error"; }
     actions { reject = 15; }
     worker "controller" { bind_socket = "${controller.host}"; secure_ip = "127.0.0.1"; }
     .include "$CONFDIR/statistic.conf"
    `,
  );
  const { folder } = pinnedRspamd;
  const share = join(folder, 'usr/share/rspamd');
  const variables = {
    CONFDIR: join(folder, 'etc/rspamd'),
    SHAREDIR: share,
    LUALIBDIR: join(share, 'lualib'),
    RULESDIR: join(share, 'rules'),
    LOCAL_CONFDIR: process.cwd(),
    DBDIR: process.cwd(),
    RUNDIR: process.cwd(),
  };
  const definitions = Object.entries(variables).map(([name, value]) => `--var=${name}=${value}`);
  // `--insecure` lets it run as the root user of the namespace.
  const rspamd = spawn(
    join(folder, 'usr/bin/rspamd'),
    ['--no-fork', '--insecure', '--config', 'rspamd.conf', ...definitions],
    {
      env: { ...process.env, LD_LIBRARY_PATH: join(folder, 'usr/lib/rspamd') },
      stdio: ['ignore', 'ignore', 'pipe'],
    },
  );
  rspamd.on('close', () => process.exit(1)).stderr.pipe(process.stderr);
  assert.ok(
    await waitUntil(async () => (await fetchText(new URL('/ping', controller))) !== '', {
      timeoutMs: waitTimeoutMs,
    }),
  );
  return rspamd;
}
