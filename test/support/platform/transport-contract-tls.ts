/** Loads the certificates in `test/fixtures/peer-tls` for tests of internode TLS, and creates cluster members that use them. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SecureContextOptions } from 'node:tls';
import type { NodeId } from '../../../src/core/config.ts';
import { silentObserver } from '../../../src/ports/observer.ts';
import { TlsCredentials, type CredentialFiles } from '../../../src/platform/tls/tls-credentials.ts';
import { PeerTls, type PeerTlsOptions } from '../../../src/platform/tls/peer-tls.ts';
import { SystemClock } from '../../../src/platform/system-clock.ts';
import { withTcpMembers, type MemberOptions, type TcpMember } from './transport-contract-members.ts';

/** Credential files in which the CA is mandatory, as it is for connections between nodes. */
type PeerFiles = CredentialFiles & { readonly ca: string };

export const certificateFolder = join(import.meta.dirname, '..', '..', 'fixtures', 'peer-tls');

/** The paths of the CA, certificate and key for a fixture name, such as `n1` or `n1-expired`. */
export function certificateFiles(name: string, ca = 'ca'): PeerFiles {
  const resolve = (file: string): string => join(certificateFolder, file);
  return { ca: resolve(`${ca}.crt`), cert: resolve(`${name}.crt`), key: resolve(`${name}.key`) };
}

/** TLS options for a peer that the test controls. The certificate is not validated, so it may be invalid. */
export function readSecureContext(name: string, ca = 'ca'): SecureContextOptions {
  const files = certificateFiles(name, ca);
  const read = (path: string): string => readFileSync(path, 'utf8');
  return { ca: read(files.ca), cert: read(files.cert), key: read(files.key) };
}

export function loadCredentials(name: string): TlsCredentials {
  const clock = new SystemClock();
  return new TlsCredentials({
    files: certificateFiles(name),
    names: [name],
    clock,
    observer: silentObserver,
  });
}

/** The TLS configuration of a node. By default, it uses the certificate named after the node's id. */
export function tlsOf(id: NodeId, changes: Partial<PeerTlsOptions> = {}): PeerTls {
  const clock = new SystemClock();
  return new PeerTls({
    self: id,
    mode: 'required',
    credentials: loadCredentials(id),
    namesOf: (peer) => [peer],
    clock,
    ...changes,
  });
}

/** Like `withTcpMembers`, but over TLS. Certificates exist only for n1 to n4. */
export function withTlsMembers(
  ids: readonly NodeId[],
  body: (members: readonly TcpMember[]) => Promise<void>,
  options: MemberOptions = {},
): Promise<void> {
  const { handshakeTimeoutMs } = options;
  const changes = handshakeTimeoutMs === undefined ? {} : { handshakeTimeoutMs };
  const tlsById = new Map(ids.map((id) => [id, tlsOf(id, changes)]));
  return withTcpMembers(ids, body, { tlsOf: (id) => tlsById.get(id), ...options });
}
