import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import {
  createNameLookup,
  findCredentialProblems,
  isValidFor,
  trustedUntilMs,
  type CredentialPems,
} from './peer-certificate.ts';
import { nodeId } from '../../../test/support/platform/transport-contract-raw-peer.ts';
import { certificateFiles } from '../../../test/support/platform/transport-contract-tls.ts';

/** A fixed date, because the CA certificate `short-ca` expires in 2036. */
const nowMs = Date.UTC(2027, 0);

type PeerTexts = CredentialPems & { readonly ca: string };

function textsOf(name: string, changes: Partial<PeerTexts> = {}): PeerTexts {
  const { ca, cert, key } = certificateFiles(name);
  const read = (path: string): string => readFileSync(path, 'utf8');
  return { ca: read(ca), cert: read(cert), key: read(key), ...changes };
}

function problemsOf(texts: CredentialPems, names = ['n1'], atMs = nowMs): string {
  return findCredentialProblems(texts, { names, nowMs: atMs })
    .map(({ file, problem }) => `${file} ${problem}`)
    .join('\n');
}

function certificateOf(name: string): X509Certificate {
  return new X509Certificate(textsOf(name).cert);
}

test('valid files are accepted, also with an intermediate CA or with the host as the name', () => {
  assert.equal(problemsOf(textsOf('n1')), '');
  assert.equal(problemsOf(textsOf('n2-by-middle'), ['n2']), '');
  assert.equal(problemsOf(textsOf('by-host'), ['n7', 'db1.example']), '');
  assert.equal(problemsOf(textsOf('by-host'), ['n7', '192.0.2.7']), '');
  const several = `${textsOf('n1-other-ca', { ca: '' }).cert}${textsOf('n1').ca}`;
  assert.equal(problemsOf(textsOf('n1', { ca: several })), '', 'any of several authorities will do');
});

test('each defect that peers would refuse is reported, with the file and the remedy', () => {
  const { key, ca } = textsOf('n1');
  for (const [texts, problem] of [
    [textsOf('n1', { key: textsOf('n2').key }), /^key does not belong to the certificate$/],
    [textsOf('n1-expired'), /^cert expired on Nov .* GMT: renew it$/],
    [textsOf('n1-other-ca'), /^cert was signed by CN=mini-dynamo test other-ca, which is not in the ca file/],
    [textsOf('n2'), /^cert is issued for DNS:n2; its subjectAltName must include DNS:n1$/],
    [
      textsOf('n1-wildcard'),
      /^cert is issued for DNS:\*, DNS:\*\.nodes\.example; its subjectAltName must include DNS:n1$/,
    ],
    [
      textsOf('n1-server-only'),
      /^cert is not valid for both server and client use: .* serverAuth and clientAuth$/,
    ],
    [textsOf('n1', { ca: 'x' }), /^ca has no certificate: .*BEGIN CERTIFICATE/],
    [textsOf('n1', { cert: key }), /^cert has no certificate/],
    [textsOf('n1', { cert: ca.replace(/[A-Z]{5}/, '#####') }), /^cert has no certificate|cannot be read/],
    [textsOf('n1', { key: ca }), /^key has no private key: .*BEGIN PRIVATE KEY/],
    [textsOf('n1', { key: key.replace(/\n..../, '\nAAAA') }), /^key has a private key that cannot be read/],
    [
      textsOf('n1', {
        key: readFileSync(certificateFiles('n1').key.replace('.key', '-encrypted.key'), 'utf8'),
      }),
      /^key is encrypted/,
    ],
  ] as const) {
    assert.match(problemsOf(texts), problem);
  }
  assert.match(
    problemsOf(textsOf('n1'), ['n1'], Date.UTC(2020, 0)),
    /^cert is valid only from .*: check the clocks/,
  );
});

test('all problems are reported together', () => {
  const problems = problemsOf(textsOf('n1-expired', { key: 'none', ca: 'none' }), ['n2']);
  assert.match(problems, /^ca has no .*\nkey has no .*\ncert expired .*\ncert is issued for DNS:n1;/);
});

test('a certificate without its intermediate CA does not chain to the root', () => {
  const [leaf = '', middle = ''] = textsOf('n2-by-middle').cert.split(/(?<=END CERTIFICATE-----\n)/);
  assert.match(
    problemsOf(textsOf('n2-by-middle', { cert: leaf }), ['n2']),
    /^cert was signed by .*middle, which is not/,
  );
  // Nodes with such files would start, and then refuse each other.
  assert.match(
    problemsOf(textsOf('n2-by-middle', { ca: middle }), ['n2']),
    /^ca contains CN=mini-dynamo test middle, but not its issuer CN=mini-dynamo test ca: add /,
  );
  const { ca } = textsOf('n1');
  assert.equal(problemsOf(textsOf('n2-by-middle', { cert: leaf, ca: middle + ca }), ['n2']), '');
});

test('a certificate is trusted until it expires, or until the last CA that could have signed it expires', () => {
  const endOf = (pem: string): number => Date.parse(new X509Certificate(pem).validTo);
  const texts = textsOf('n1-short-ca', { ca: readFileSync(certificateFiles('n1', 'short-ca').ca, 'utf8') });
  assert.ok(endOf(texts.ca) < endOf(texts.cert));
  assert.equal(trustedUntilMs(texts), endOf(texts.ca));
  assert.equal(problemsOf(texts), '');
  assert.match(
    problemsOf(texts, ['n1'], endOf(texts.ca)),
    /^ca contains the CA certificate CN=mini-dynamo test short-ca, which expired on .* GMT: renew it$/,
  );
  const several = texts.ca + textsOf('n1').ca;
  assert.equal(trustedUntilMs({ ...texts, ca: several }), endOf(texts.ca), 'another authority does not help');
  const byMiddle = textsOf('n2-by-middle');
  assert.equal(trustedUntilMs(byMiddle), Math.min(...[byMiddle.cert, byMiddle.ca].map(endOf)));
  const known = { ca: undefined, cert: texts.cert, key: texts.key };
  assert.equal(trustedUntilMs(known), endOf(texts.cert), 'an authority that the node does not know');
});

test('a certificate is valid only for names that it contains literally', () => {
  assert.equal(isValidFor(certificateOf('n1'), ['n1']), true);
  assert.equal(isValidFor(certificateOf('n1'), ['n2']), false);
  assert.equal(isValidFor(certificateOf('n1'), ['n11']), false);
  assert.equal(isValidFor(certificateOf('n1-wildcard'), ['n1', 'db1.nodes.example']), false);
  assert.equal(
    isValidFor(certificateOf('by-host'), ['by-host']),
    false,
    'the common name counts for nothing',
  );
  assert.equal(isValidFor(certificateOf('by-host'), ['n1', '192.0.2.7']), true);
  assert.equal(isValidFor(certificateOf('by-host'), ['192.0.2.8']), false);
});

test('a host identifies a node only if no other machine uses it as its host or id', () => {
  const [a, b, c, d] = [nodeId('a'), nodeId('B'), nodeId('c'), nodeId('d')];
  const [e, e2] = [nodeId('e'), nodeId('e-2')];
  const names = createNameLookup([
    { id: a, host: 'one.example', machine: a },
    { id: b, host: '10.0.0.1', machine: b },
    { id: c, host: '10.0.0.1', machine: c },
    { id: d, host: 'b', machine: d },
    { id: e, host: 'five.example', machine: e },
    { id: e2, host: 'five.example', machine: e },
  ]);
  assert.deepEqual(names(a), ['a', 'one.example']);
  assert.deepEqual(names(b), ['B']);
  assert.deepEqual(names(c), ['c']);
  assert.deepEqual(names(d), ['d']);
  assert.deepEqual(names(e2), ['e-2', 'e', 'five.example'], 'a worker may have the certificate of its node');
  assert.deepEqual(names(nodeId('f')), ['f']);
});
