import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import {
  copyFileSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';

import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { withoutPosix } from '../../../test/support/skips.ts';
import { hashToken } from '../../serving/access/password-hash.ts';
import type { NodeId } from '../../core/config.ts';
import { createNameLookup, findCredentialProblems } from '../../platform/tls/peer-certificate.ts';
import { tryHandshake } from '../../platform/tls/trial-handshake.ts';
import { readNodesFile } from '../../config/nodes-file.ts';
import { subjectAltNames, splitCertificates } from './certificate-authority.ts';
import { addMachines, createCluster, renewCertificates, replaceCa } from './cluster-folder.ts';
import { parseMachines } from './machines.ts';

const skip = withoutPosix;
const three = parseMachines(['a=10.0.0.1', 'b=fd00::2', 'c=db.example.org:7000']);

async function shop(
  context: TestContext,
): Promise<{ readonly folder: string; readonly read: (path: string) => string }> {
  const folder = join(await temporaryFolder(context), 'shop');
  await createCluster(folder, { clusterName: 'shop', machines: three, hosts: ['lb.example.org'] });
  return { folder, read: (path) => readFileSync(join(folder, path), 'utf8') };
}

function filesIn(folder: string): Readonly<Record<string, string>> {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  const files = paths.filter((path) => statSync(join(folder, path)).isFile());
  return Object.fromEntries(files.map((path) => [path, readFileSync(join(folder, path), 'utf8')]));
}

test(
  'each machine gets files that its node accepts, and no key but its own [slow]',
  { skip },
  async (context) => {
    const { folder, read } = await shop(context);
    for (const { name, address } of three) {
      const { config, warnings } = await readNodesFile(join(folder, name, 'nodes.json'), name);
      assert.deepEqual([config.clusterName, config.quorum, warnings], ['shop', { n: 3, r: 2, w: 2 }, []]);
      const texts = {
        ca: read(`${name}/ca.crt`),
        cert: read(`${name}/${name}.crt`),
        key: read(`${name}/${name}.key`),
      };
      assert.deepEqual(findCredentialProblems(texts, { names: [name], nowMs: Date.now() }), []);
      assert.deepEqual(subjectAltNames(texts.cert), [name, address.host, 'lb.example.org']);
      const secret = Object.entries(filesIn(join(folder, name))).filter(([, text]) =>
        text.includes('PRIVATE KEY'),
      );
      assert.deepEqual(
        secret.map(([path]) => path),
        [`${name}.key`],
      );
    }
    assert.match(
      read('c/mini-dynamo.service'),
      /^ExecStart=mini-dynamo serve --id c --listen :7000 --config /m,
    );
    for (const path of ['', ...Object.keys(filesIn(folder))])
      assert.equal(statSync(join(folder, path)).mode & 0o077, 0, path);
    assert.deepEqual(JSON.parse(read('a/users.json')), {
      admin: {
        token: hashToken(read('admin.env').trim().replace('MINI_DYNAMO_USER=admin:', '')),
        admin: true,
      },
      app: { token: hashToken(read('app.token').trim()), write: [''], channels: [''] },
      monitor: { token: hashToken(read('monitor.token').trim()), monitor: true },
    });
  },
);

test('init never overwrites, and a refused call writes nothing [slow]', { skip }, async (context) => {
  const { folder } = await shop(context);
  const before = filesIn(folder);
  const add = (...words: readonly string[]): Promise<void> => addMachines(folder, parseMachines(words), []);
  await assert.rejects(
    createCluster(folder, { clusterName: 'shop', machines: parseMachines(['x=10.0.0.9']), hosts: [] }),
    /never overwrites files\. Choose another folder/,
  );
  await assert.rejects(add('d=10.0.0.4', 'a=10.0.0.1'), /a already exists, and init never overwrites/);
  await assert.rejects(add('a=10.0.0.9'), /The other machines know a as 10\.0\.0\.1:9001/);
  await assert.rejects(add('d=10.0.0.1'), /10\.0\.0\.1:9001/);
  await assert.rejects(
    renewCertificates(folder, ['a', 'x'], []),
    /no folder for x\. Machines found: a, b, c/,
  );
  await assert.rejects(addMachines(join(folder, 'a'), three, []), /has no ca\.key/);
  assert.deepEqual(filesIn(folder), before);
});

test(
  'an added machine joins through an existing machine, with the same CA and common names [slow]',
  { skip },
  async (context) => {
    const { folder, read } = await shop(context);
    rmSync(join(folder, 'a'), { recursive: true });
    const before = filesIn(folder);
    await addMachines(folder, parseMachines(['d=10.0.0.4', 'a=10.0.0.1']), []);
    assert.partialDeepStrictEqual(filesIn(folder), before);
    assert.match(read('d/mini-dynamo.service'), / --id d --join 10\.0\.0\.1:9001 /);
    assert.match(read('a/mini-dynamo.service'), / --id a --join \[fd00::2\]:9001 /);
    assert.deepEqual(
      (await readNodesFile(join(folder, 'd/nodes.json'))).nodes.map(({ id }) => id),
      ['a', 'b', 'c', 'd'],
    );
    assert.deepEqual(subjectAltNames(read('d/d.crt')), ['d', '10.0.0.4', 'lb.example.org']);
    assert.ok(new X509Certificate(read('d/d.crt')).verify(new X509Certificate(read('ca.crt')).publicKey));
  },
);

test(
  'a renewal makes new keys for the same names, and keeps the former ones [slow]',
  { skip },
  async (context) => {
    const { folder, read } = await shop(context);
    const before = filesIn(folder);
    assert.partialDeepStrictEqual(await renewCertificates(folder, ['b'], ['new.example.org']), {
      machines: [three[1]],
    });
    assert.deepEqual(subjectAltNames(read('b/b.crt')), ['b', 'fd00::2', 'lb.example.org', 'new.example.org']);
    const after = filesIn(folder);
    assert.deepEqual(
      Object.keys(before)
        .filter((path) => before[path] !== after[path])
        .toSorted(),
      ['b/b.crt', 'b/b.key'],
    );
    assert.ok(Object.values(before).every((text) => Object.values(after).includes(text)));
  },
);

test(
  'certificates are accepted by a machine whose clock lags by most of an hour [slow]',
  { skip },
  async (context) => {
    const { read } = await shop(context);
    const texts = { ca: read('ca.crt'), cert: read('a/a.crt'), key: read('a/a.key') };
    assert.deepEqual(findCredentialProblems(texts, { names: ['a'], nowMs: Date.now() - 3_000_000 }), []);
    assert.ok(Date.parse(new X509Certificate(texts.ca).validFrom) < Date.now() - 3_000_000);
  },
);

test('a machine named ca has a certificate of its own beside that of the CA', { skip }, async (context) => {
  const folder = join(await temporaryFolder(context), 'shop');
  await createCluster(folder, {
    clusterName: 'ca',
    machines: parseMachines(['us=10.0.0.1', 'ca=10.0.0.2']),
    hosts: [],
  });
  await renewCertificates(folder, ['ca'], []);
  const files = filesIn(folder);
  assert.equal(files['ca/ca.crt'], files['ca.crt']);
  assert.deepEqual(subjectAltNames(files['ca/ca.node.crt'] ?? ''), ['ca', '10.0.0.2']);
  assert.match(files['ca/nodes.json'] ?? '', /"peerTls": .*"\{id\}\.node\.crt".*"\{id\}\.node\.key"/);
});

test(
  'the Sentinel port is on the interfaces of the node, and machines on one host get different ports',
  { skip },
  async (context) => {
    const { folder, read } = await shop(context);
    await addMachines(folder, parseMachines(['d=10.0.0.1:26380']), []);
    assert.deepEqual(
      ['a', 'b', 'c', 'd'].map(
        (name) =>
          /^Environment=MINI_DYNAMO_SENTINEL_LISTEN=(.*)$/m.exec(read(`${name}/mini-dynamo.service`))?.[1],
      ),
      ['10.0.0.1:26379', '[fd00::2]:26379', ':26379', '10.0.0.1:26381'],
    );
  },
);

test(
  'a new CA needs no key of the former CA, and signs from any position in ca.crt [slow]',
  { skip },
  async (context) => {
    const { folder, read } = await shop(context);
    const former = read('ca.crt');
    writeFileSync(join(folder, 'ca.key'), read('a/a.key'));
    await assert.rejects(
      renewCertificates(folder, [], []),
      /not the key of any certificate.*#replace-the-ca/,
    );
    rmSync(join(folder, 'ca.key'));
    await replaceCa(folder);
    const [fresh = '', ...others] = splitCertificates(read('a/ca.crt'));
    assert.deepEqual(others, [former]);
    writeFileSync(join(folder, 'ca.crt'), former + fresh);
    await renewCertificates(folder, [], []);
    const texts = { ca: fresh, cert: read('a/a.crt'), key: read('a/a.key') };
    assert.deepEqual(findCredentialProblems(texts, { names: ['a'], nowMs: Date.now() }), []);
  },
);

test('a certificate does not outlive its CA [slow]', { skip }, async (context) => {
  const { folder, read } = await shop(context);
  const longAgoMs = Date.now() - 3_640 * 86_400_000;
  const now = context.mock.method(Date, 'now', () => longAgoMs);
  await replaceCa(folder);
  now.mock.restore();
  const endMs = Date.parse(new X509Certificate(read('ca.crt')).validTo);
  assert.equal((await renewCertificates(folder, ['a'], [])).expiresAtMs, endMs);
});

/** Puts a CA that openssl made into the folder. */
function useOwnCa(folder: string, name: string): void {
  const fixture = join(import.meta.dirname, '../../../test/fixtures/certificate-authorities', name);
  for (const ending of ['crt', 'key']) copyFileSync(`${fixture}.${ending}`, join(folder, `ca.${ending}`));
}

test('under name constraints, a machine is certified by its host alone [slow]', { skip }, async (context) => {
  const { folder, read } = await shop(context);
  useOwnCa(folder, 'constrained');
  await renewCertificates(folder, [], []);
  const added = parseMachines(['d=d.example.org.']);
  await addMachines(folder, added, []);
  const machines = [...three, ...added];
  const namesOf = createNameLookup(
    machines.map(({ name, address }) => ({
      id: name as NodeId,
      machine: name as NodeId,
      host: address.host,
    })),
  );
  for (const { name } of machines) {
    const pems = { ca: read('ca.crt'), cert: read(`${name}/${name}.crt`), key: read(`${name}/${name}.key`) };
    assert.equal(await tryHandshake(pems), undefined);
    assert.deepEqual(findCredentialProblems(pems, { names: namesOf(name as NodeId), nowMs: Date.now() }), []);
  }
  assert.deepEqual(subjectAltNames(read('d/d.crt')), ['d.example.org', 'lb.example.org']);
});

test(
  'a certificate that a handshake refuses is not written, and its names are given [slow]',
  { skip },
  async (context) => {
    const { folder } = await shop(context);
    useOwnCa(folder, 'constrained');
    const before = filesIn(folder);
    await assert.rejects(
      renewCertificates(folder, [], ['lb.example.com']),
      /cannot certify lb\.example\.com for a: .*permitted subtree violation/,
    );
    await assert.rejects(
      addMachines(folder, parseMachines(['d=192.168.0.4']), []),
      /certify 192\.168\.0\.4 for d/,
    );
    await assert.rejects(
      addMachines(folder, parseMachines(['d=10.0.0.1:9002']), []),
      /certify d for d.*shares its host/,
    );
    assert.deepEqual(filesIn(folder), before);
    useOwnCa(folder, 'server-only');
    await assert.rejects(renewCertificates(folder, [], []), /must be serverAuth and clientAuth/);
    useOwnCa(folder, 'intermediate');
    await assert.rejects(renewCertificates(folder, [], []), /not in the ca file"\..* whole chain/);
  },
);

test(
  'an encrypted CA key is refused as such, and a CA without a key identifier signs with a warning [slow]',
  { skip },
  async (context) => {
    const { folder, read } = await shop(context);
    const options = { type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'secret' } as const;
    writeFileSync(join(folder, 'ca.key'), createPrivateKey(read('ca.key')).export(options));
    await assert.rejects(renewCertificates(folder, [], []), /ca\.key is encrypted/);
    useOwnCa(folder, 'no-key-id');
    const write = context.mock.method(process.stderr, 'write', () => true);
    await renewCertificates(folder, ['a'], []);
    assert.match(write.mock.calls.map((call) => call.arguments[0]).join(), /no subject key identifier/);
  },
);

test(
  'one script installs all machines, each with only its own folder, and stops at a failure',
  { skip },
  async (context) => {
    const home = realpathSync(await temporaryFolder(context));
    await createCluster(join(home, 'my: shop'), { clusterName: 'shop', machines: three, hosts: [] });
    writeFileSync(join(home, 'a $b.tgz'), '');
    for (const name of ['ssh', 'scp']) {
      const standIn = `#!/bin/sh\nIFS='|'\necho "${name}|$*"\n[ "$1" != "$DOWN" ]\n`;
      writeFileSync(join(home, name), standIn, { mode: 0o700 });
    }
    const install = (args: readonly string[], down = '') => {
      const env = { PATH: `${home}:${process.env['PATH']}`, DOWN: down };
      const result = spawnSync('sh', ['my: shop/install-all.sh', ...args], {
        cwd: home,
        env,
        encoding: 'utf8',
      });
      return {
        ...result,
        calls:
          result.stdout
            .replaceAll(home, '~')
            .replaceAll(/\.mini-dynamo-install\.[\d*]+/g, 'COPY')
            .match(/^(?:ssh|scp).*/gm) ?? [],
      };
    };
    const complete = install(['a $b.tgz']);
    assert.deepEqual([complete.status, complete.calls.length], [0, 12]);
    assert.deepEqual(complete.calls.slice(4, 8), [
      'scp|-r|~/my: shop/b|root@[fd00::2]:COPY',
      'scp|~/a $b.tgz|root@[fd00::2]:mini-dynamo.tgz',
      'ssh|root@fd00::2|sh|COPY/install.sh|mini-dynamo.tgz',
      'ssh|root@fd00::2|rm|-rf|COPY',
    ]);
    assert.equal(complete.stderr, '');
    const editedPath = join(home, 'my: shop/b/users.json');
    writeFileSync(editedPath, 'edited');
    const warned = install([]);
    assert.match(warned.stderr, /^Warning: b\/users\.json differs from users\.json\..*\n$/);
    assert.deepEqual([warned.status, readFileSync(editedPath, 'utf8')], [0, 'edited']);
    const stopped = install([], 'root@fd00::2');
    assert.deepEqual([stopped.status, stopped.calls.at(-1)], [1, 'ssh|root@fd00::2|rm|-rf|COPY']);
    assert.match(stopped.stderr, /stopped at b\./);
    assert.deepEqual(
      install(['c', 'b=fd00::2']).calls.filter((call) => call.startsWith('scp')),
      ['scp|-r|~/my: shop/c|root@c:COPY', 'scp|-r|~/my: shop/b|root@[fd00::2]:COPY'],
    );
    for (const args of [['missing.tgz'], ['a $b.tgz', 'a', 'missing']]) {
      const mistyped = install(args);
      assert.deepEqual([mistyped.status, mistyped.calls], [1, []]);
    }
  },
);
