import assert from 'node:assert/strict';
import { copyFile, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { StoreError } from '../../core/errors.ts';
import { networkLimits } from '../network-limits.ts';
import { TlsCredentials, type CredentialFiles } from './tls-credentials.ts';
import { SystemClock } from '../system-clock.ts';
import { RecordingObserver } from '../../../test/support/platform/transport-contract-members.ts';
import { certificateFiles } from '../../../test/support/platform/transport-contract-tls.ts';

let folder = '';
before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tls-credentials-'));
});
after(() => rm(folder, { recursive: true }));

/** A clock that tests can set forward. Its wall time is a fixed date, which they can shift. */
class ManualClock extends SystemClock {
  aheadMs = 0;
  wallAheadMs = 0;

  override wallNow(): number {
    return Date.UTC(2027, 0) + this.wallAheadMs;
  }

  override monotonicNow(): number {
    return super.monotonicNow() + this.aheadMs;
  }
}

/** Replaces each file atomically, as every tool that renews certificates does. */
async function install(name: string, as: string): Promise<CredentialFiles> {
  const from = certificateFiles(name);
  const to = { ca: join(folder, 'ca.crt'), cert: join(folder, `${as}.crt`), key: join(folder, `${as}.key`) };
  for (const file of ['ca', 'cert', 'key'] as const) {
    await copyFile(from[file], `${to[file]}.new`);
    await rename(`${to[file]}.new`, to[file]);
  }
  return to;
}

function openWith(files: CredentialFiles): {
  credentials: TlsCredentials;
  clock: ManualClock;
  observer: RecordingObserver;
} {
  const clock = new ManualClock();
  const observer = new RecordingObserver();
  return {
    credentials: new TlsCredentials({ files, names: ['n1', 'n2'], clock, observer }),
    clock,
    observer,
  };
}

function refusalOf(files: CredentialFiles): string {
  try {
    openWith(files);
  } catch (error) {
    assert.ok(error instanceof StoreError);
    assert.equal(error.code, 'CONFIG_INVALID');
    return error.message;
  }
  assert.fail('accepted');
}

test('files that are missing, too large or invalid are refused, each with its path', async () => {
  const files = certificateFiles('n1');
  const gone = join(folder, 'gone.key');
  assert.match(refusalOf({ ...files, key: gone }), /^peerTls: .*gone\.key cannot be read: ENOENT/);
  assert.match(refusalOf({ ...files, ca: folder }), /cannot be read: EISDIR/);
  const long = join(folder, 'long.crt');
  await writeFile(long, Buffer.alloc(networkLimits.peerCertificateFileBytesMax + 1));
  assert.match(refusalOf({ ...files, ca: long }), /long\.crt cannot be read: it has 1048577 bytes/);
  assert.match(refusalOf(certificateFiles('n1-expired')), /^peerTls: .*n1-expired\.crt expired on/);
  assert.match(
    refusalOf({ ...files, key: certificateFiles('n2').key }),
    /^peerTls: .*n2\.key does not belong to/,
  );
});

test('replaced files are used for new connections after the next check', async () => {
  const files = await install('n1', 'renewed');
  const { credentials, clock, observer } = openWith(files);
  const first = credentials.current();
  assert.match(String(first.tls.cert), /BEGIN CERTIFICATE/);
  await install('n2', 'renewed');
  assert.equal(credentials.current(), first, 'not looked at yet');
  clock.aheadMs = networkLimits.peerCertificateCheckMs;
  const second = credentials.current();
  assert.notEqual(second, first);
  assert.notEqual(second.tls.cert, first.tls.cert);
  assert.match(observer.messages('peer-tls.reloaded').join(), /new certificate, valid until 21\d\d-/);
  clock.aheadMs *= 2;
  assert.equal(credentials.current(), second, 'unchanged files are not read again');
});

test('invalid new files are reported once, and not used until they are fixed', async () => {
  const files = await install('n1', 'spoilt');
  const { credentials, clock, observer } = openWith(files);
  const first = credentials.current();
  await copyFile(certificateFiles('n2').cert, files.cert);
  for (let look = 1; look <= 3; look++) {
    clock.aheadMs += networkLimits.peerCertificateCheckMs;
    assert.equal(credentials.current(), first);
  }
  assert.equal(observer.messages('peer-tls.not-reloaded').length, 1);
  assert.match(
    observer.messages('peer-tls.not-reloaded').join(),
    /spoilt\.key does not belong to the certificate/,
  );
  assert.equal(observer.counters.get('peer-tls.not-reloaded'), 1);
  await rm(files.key);
  clock.aheadMs += networkLimits.peerCertificateCheckMs;
  assert.equal(credentials.current(), first);
  await copyFile(certificateFiles('n2').key, files.key);
  clock.aheadMs += networkLimits.peerCertificateCheckMs;
  assert.notEqual(credentials.current(), first);
});

test('new files that are not valid yet are used once they become valid', async () => {
  const files = await install('n1', 'early');
  const { credentials, clock, observer } = openWith(files);
  const first = credentials.current();
  await install('n2', 'early');
  clock.wallAheadMs = -10 * 365 * 86_400_000;
  for (let look = 1; look <= 3; look++) {
    clock.aheadMs += networkLimits.peerCertificateCheckMs;
    assert.equal(credentials.current(), first);
  }
  assert.match(observer.messages('peer-tls.not-reloaded').join(), /early\.crt is valid only from/);
  assert.equal(observer.messages('peer-tls.not-reloaded').length, 1);
  clock.wallAheadMs = 0;
  clock.aheadMs += networkLimits.peerCertificateCheckMs;
  assert.notEqual(credentials.current(), first);
});

test('a certificate that does not name the host for clients causes a warning whenever it is loaded', async () => {
  const fixtures = join(import.meta.dirname, '..', '..', '..', 'test', 'fixtures', 'client-tls');
  const files = {
    ca: join(fixtures, 'ca.crt'),
    cert: join(folder, 'clients.crt'),
    key: join(folder, 'clients.key'),
  };
  const use = async (name: string): Promise<void> => {
    await copyFile(join(fixtures, `${name}.crt`), files.cert);
    await copyFile(join(fixtures, `${name}.key`), files.key);
  };
  await use('node');
  const clock = new ManualClock();
  const observer = new RecordingObserver();
  const options = { files, names: undefined, clientHost: '127.0.0.1', clock, observer };
  const credentials = new TlsCredentials(options);
  assert.deepEqual(observer.messages('tls.other-name'), []);
  await use('client');
  clock.aheadMs += networkLimits.peerCertificateCheckMs;
  credentials.current();
  const warning =
    /^clients that connect to 127\.0\.0\.1 will refuse .*clients\.crt, which is issued for DNS:client$/;
  assert.match(observer.messages('tls.other-name').join(), warning);
  const atStart = new RecordingObserver();
  assert.ok(new TlsCredentials({ ...options, observer: atStart }));
  assert.match(atStart.messages('tls.other-name').join(), warning);
});
