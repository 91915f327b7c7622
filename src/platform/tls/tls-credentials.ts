/**
 * The credentials of a node: its certificate, the private key, and the authorities that it trusts.
 *
 * To renew them, replace their files. When a connection is made, the files are checked (at most every few seconds), and read again if
 * they have changed. If the new files are invalid, an error is logged and the old credentials stay in use, since the three files are
 * not replaced atomically. Invalid files are read again at each check, because a certificate from a CA whose clock is ahead becomes
 * valid with time. Open connections keep the credentials that they started with.
 */

import { readFileSync, statSync } from 'node:fs';
import { isIP } from 'node:net';
import { constants, X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { networkLimits } from '../network-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import { stampOf } from '../file-stamp.ts';
import { decodeWrittenText } from '../written-text.ts';
import { credentialProblems, namesOf, trustedUntilMs, type CredentialTexts } from './peer-certificate.ts';

/** Paths of PEM files. */
export interface CredentialFiles {
  /** Certificates of the trusted authorities. One of them must have signed the certificate of the other end. */
  readonly ca: string | undefined;
  /** The node's own certificate, followed by the certificates of the authorities between it and `ca`. */
  readonly cert: string;
  readonly key: string;
}

export interface TlsCredentialsOptions {
  readonly files: CredentialFiles;
  /** The names by which peers know the node; undefined for a certificate for clients. */
  readonly names: readonly string[] | undefined;
  /** The host that clients are told to use; undefined for a certificate for peers. */
  readonly clientHost?: string;
  readonly clock: Clock;
  readonly observer: Observer;
}

/** Valid files, all read at the same time. */
export interface Credentials {
  /** The options for both ends of a connection. */
  readonly tls: SecureContextOptions;
  readonly context: SecureContext;
  readonly certificate: X509Certificate;
  /** Wall time at which the other end begins to refuse the certificate. */
  readonly expiresMs: number;
}

export class TlsCredentials {
  readonly #options: TlsCredentialsOptions;
  #current: Credentials;
  /** Identifies the versions of the files in use. */
  #stamp: string;
  /** The reason why newer files are not in use; empty if there are none. */
  #problem = '';
  #lookedMs: number;

  /** Reads the files. Throws `CONFIG_INVALID` with all their defects. */
  constructor(options: TlsCredentialsOptions) {
    this.#options = options;
    this.#lookedMs = options.clock.monotonicNow();
    // The fingerprint is taken first, so that files that change in between are read once more.
    this.#stamp = stampOf(pathsOf(options.files));
    this.#current = readCredentials(options);
    this.#warnOfOtherName();
  }

  /** The credentials for a new connection. */
  current(): Credentials {
    const now = this.#options.clock.monotonicNow();
    if (now - this.#lookedMs < networkLimits.peerCertificateCheckMs) return this.#current;
    this.#lookedMs = now;
    const stamp = stampOf(pathsOf(this.#options.files));
    if (stamp === this.#stamp) this.#problem = '';
    else this.#read(stamp);
    return this.#current;
  }

  /** Reads the files now, changed or not, and logs the outcome. */
  reload(): void {
    this.#problem = '';
    this.#read(stampOf(pathsOf(this.#options.files)));
  }

  #read(stamp: string): void {
    const { observer, names } = this.#options;
    const event = names === undefined ? 'tls' : 'peer-tls';
    try {
      this.#current = readCredentials(this.#options);
      this.#stamp = stamp;
      this.#problem = '';
      const until = new Date(this.#current.expiresMs).toISOString();
      observer.log(
        'info',
        `${event}.reloaded`,
        `new connections use the new certificate, valid until ${until}`,
      );
      this.#warnOfOtherName();
    } catch (error) {
      const reasons = errorMessageOf(error).replaceAll('\n', '; ');
      if (reasons === this.#problem) return;
      this.#problem = reasons;
      observer.count(`${event}.not-reloaded`);
      observer.log(
        'error',
        `${event}.not-reloaded`,
        `the changed certificate files are invalid, so the previous ones stay in use: ${reasons}`,
      );
    }
  }

  /**
   * Warns if the certificate does not cover the host that clients are told to use. This is not an error, since clients may reach the
   * node through a proxy, under a name that the node doesn't know.
   */
  #warnOfOtherName(): void {
    const { clientHost: host, files, observer } = this.#options;
    if (host === undefined) return;
    const { certificate } = this.#current;
    if ((isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined) return;
    const message = `clients that connect to ${host} will refuse ${files.cert}, which names ${namesOf(certificate)}`;
    observer.log('warn', 'tls.other-name', message);
  }
}

function readCredentials({ files, names, clock }: TlsCredentialsOptions): Credentials {
  const problems: string[] = [];
  /** Whether all defects go away with time. */
  let retryable = false;
  const read = (path: string): string => {
    try {
      const { size } = statSync(path);
      if (size > networkLimits.peerCertificateFileBytesMax) {
        throw new Error(
          `it has ${size} bytes, and at most ${networkLimits.peerCertificateFileBytesMax} are allowed`,
        );
      }
      return decodeWrittenText(readFileSync(path));
    } catch (error) {
      problems.push(`${path} cannot be read: ${errorMessageOf(error)}`);
      return '';
    }
  };
  const ca = files.ca === undefined ? undefined : read(files.ca);
  const texts: CredentialTexts = { ca, cert: read(files.cert), key: read(files.key) };
  const field = names === undefined ? 'tls' : 'peerTls';
  if (problems.length === 0) {
    const found = credentialProblems(texts, { names, nowMs: clock.wallNow() });
    problems.push(...found.map(({ file, problem }) => `${files[file]} ${problem}`));
    retryable = found.every(({ passes }) => passes);
  }
  if (problems.length > 0) throw refusal(problems, field, retryable);
  try {
    const { cert, key } = texts;
    const tls = {
      cert,
      key,
      ...(ca === undefined ? {} : { ca }),
      ...(names === undefined ? clientRules : rules),
    };
    const certificate = new X509Certificate(cert);
    return { tls, context: createSecureContext(tls), certificate, expiresMs: trustedUntilMs(texts) };
  } catch (error) {
    throw refusal([`${files.cert} and ${files.key} cannot be used: ${errorMessageOf(error)}`], field);
  }
}

/**
 * Both ends run this program, so they use TLS 1.3 and the cheapest cipher. Sessions are never resumed, since that would admit a
 * peer by a certificate that it has shown earlier.
 */
const rules = {
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256',
  secureOptions: constants.SSL_OP_NO_TICKET,
} satisfies SecureContextOptions;

/** Clients vary, so TLS 1.2 is allowed too. Earlier versions are insecure. */
const clientRules = { minVersion: 'TLSv1.2' } satisfies SecureContextOptions;

function pathsOf({ ca, cert, key }: CredentialFiles): readonly string[] {
  return ca === undefined ? [cert, key] : [ca, cert, key];
}

function refusal(problems: readonly string[], field: 'tls' | 'peerTls', retryable = false): StoreError {
  const message = problems.map((problem) => `${field}: ${problem}`).join('\n');
  return new StoreError('CONFIG_INVALID', message, { retryable });
}
