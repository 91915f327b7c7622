/**
 * The TLS credentials of a node: its certificate, its private key, and the CAs that it trusts.
 *
 * To renew the credentials, replace their files. A new connection triggers a check of the files, at most once every few seconds, and
 * changed files are reloaded. The three files cannot be replaced atomically, so a check may find them invalid. An error is then logged, and
 * the old credentials stay in use. Invalid files are read again at each check, because a certificate can become valid with time, for
 * example if its CA's clock is ahead. Open connections keep the credentials that they started with, even after they expire.
 * Reloading needs no signal, because Kubernetes sends none when it updates a secret.
 */

import { readFileSync, statSync } from 'node:fs';
import { isIP } from 'node:net';
import { constants, X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { networkLimits } from '../network-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import { fingerprintFiles } from '../file-fingerprint.ts';
import { decodeTextFile } from '../text-file.ts';
import {
  findCredentialProblems,
  formatSubjectAltName,
  trustedUntilMs,
  withoutFinalDot,
  type CredentialPems,
} from './peer-certificate.ts';

/** Paths of PEM files. */
export interface CredentialFiles {
  /** The certificates of the trusted CAs. One of them must have signed the remote end's certificate. */
  readonly ca: string | undefined;
  /** The node's own certificate, followed by those of any intermediate CAs. */
  readonly cert: string;
  readonly key: string;
}

export interface TlsCredentialsOptions {
  readonly files: CredentialFiles;
  /** The names by which peers know the node; undefined if the certificate is presented to clients. */
  readonly names: readonly string[] | undefined;
  /** The host name advertised to clients; undefined if the certificate is presented to peers. */
  readonly clientHost?: string;
  readonly clock: Clock;
  readonly observer: Observer;
}

/** A validated snapshot of the files. */
export interface Credentials {
  /** The TLS options, for both inbound and outbound connections. */
  readonly tls: SecureContextOptions;
  readonly context: SecureContext;
  readonly certificate: X509Certificate;
  /** The wall-clock time of the earliest expiry in the certificate chain. */
  readonly expiresMs: number;
}

export class TlsCredentials {
  readonly #options: TlsCredentialsOptions;
  #current: Credentials;
  /** A fingerprint of the files in use, to detect changes. */
  #fingerprint: string;
  /** The reason why the last reload failed; empty if the credentials in use match the files on disk. */
  #lastReloadError = '';
  #checkedAtMs: number;

  /** Reads the files. If they are invalid, throws `CONFIG_INVALID` with a list of all problems. */
  constructor(options: TlsCredentialsOptions) {
    this.#options = options;
    this.#checkedAtMs = options.clock.monotonicNow();
    // Take the fingerprint before reading, so that a file that changes in between is reloaded at the next check.
    this.#fingerprint = fingerprintFiles(pathsOf(options.files));
    this.#current = readCredentials(options);
    this.#warnOnHostMismatch();
  }

  /** The credentials for a new connection. */
  current(): Credentials {
    const now = this.#options.clock.monotonicNow();
    if (now - this.#checkedAtMs < networkLimits.peerCertificateCheckMs) return this.#current;
    this.#checkedAtMs = now;
    const fingerprint = fingerprintFiles(pathsOf(this.#options.files));
    if (fingerprint === this.#fingerprint) this.#lastReloadError = '';
    else this.#read(fingerprint);
    return this.#current;
  }

  /** Reloads the files, even if they are unchanged, and logs the outcome. */
  reload(): void {
    this.#lastReloadError = '';
    this.#read(fingerprintFiles(pathsOf(this.#options.files)));
  }

  #read(fingerprint: string): void {
    const { observer, names } = this.#options;
    const eventPrefix = names === undefined ? 'tls' : 'peer-tls';
    try {
      this.#current = readCredentials(this.#options);
      this.#fingerprint = fingerprint;
      this.#lastReloadError = '';
      const expiryText = new Date(this.#current.expiresMs).toISOString();
      observer.log(
        'info',
        `${eventPrefix}.reloaded`,
        `new connections use the new certificate, valid until ${expiryText}`,
      );
      this.#warnOnHostMismatch();
    } catch (error) {
      const reasons = errorMessageOf(error).replaceAll('\n', '; ');
      if (reasons === this.#lastReloadError) return;
      this.#lastReloadError = reasons;
      observer.count(`${eventPrefix}.not-reloaded`);
      observer.log(
        'error',
        `${eventPrefix}.not-reloaded`,
        `the changed certificate files are invalid, so the previous ones stay in use: ${reasons}`,
      );
    }
  }

  /**
   * Warns if the certificate does not cover the host name advertised to clients. This is not an error, since clients may reach the node
   * through a proxy, under a name that the node doesn't know.
   */
  #warnOnHostMismatch(): void {
    const { clientHost: host, files, observer } = this.#options;
    if (host === undefined) return;
    const { certificate } = this.#current;
    if (
      (isIP(host) === 0 ? certificate.checkHost(withoutFinalDot(host)) : certificate.checkIP(host)) !==
      undefined
    )
      return;
    const message = `clients that connect to ${host} will refuse ${files.cert}, which is issued for ${formatSubjectAltName(certificate)}`;
    observer.log('warn', 'tls.other-name', message);
  }
}

function readCredentials({ files, names, clock }: TlsCredentialsOptions): Credentials {
  const problems: string[] = [];
  /** Whether all problems are temporary. */
  let retryable = false;
  const read = (path: string): string => {
    try {
      const { size } = statSync(path);
      if (size > networkLimits.peerCertificateFileBytesMax) {
        throw new Error(
          `it has ${size} bytes, and at most ${networkLimits.peerCertificateFileBytesMax} are allowed`,
        );
      }
      return decodeTextFile(readFileSync(path));
    } catch (error) {
      problems.push(`${path} cannot be read: ${errorMessageOf(error)}`);
      return '';
    }
  };
  const ca = files.ca === undefined ? undefined : read(files.ca);
  const pems: CredentialPems = { ca, cert: read(files.cert), key: read(files.key) };
  const field = names === undefined ? 'tls' : 'peerTls';
  if (problems.length === 0) {
    const pemProblems = findCredentialProblems(pems, { names, nowMs: clock.wallNow() });
    problems.push(...pemProblems.map(({ file, problem }) => `${files[file]} ${problem}`));
    retryable = pemProblems.every(({ isTransient }) => isTransient);
  }
  if (problems.length > 0) throw configError(problems, field, retryable);
  try {
    const { cert, key } = pems;
    const tls = {
      cert,
      key,
      ...(ca === undefined ? {} : { ca }),
      ...(names === undefined ? clientTlsOptions : peerTlsOptions),
    };
    const certificate = new X509Certificate(cert);
    return { tls, context: createSecureContext(tls), certificate, expiresMs: trustedUntilMs(pems) };
  } catch (error) {
    throw configError([`${files.cert} and ${files.key} cannot be used: ${errorMessageOf(error)}`], field);
  }
}

/**
 * TLS settings between nodes. Both ends run this program, so they can require TLS 1.3 and prefer the fastest cipher. Session resumption is
 * disabled, because it would admit a peer without checking its certificate again.
 */
const peerTlsOptions = {
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256',
  secureOptions: constants.SSL_OP_NO_TICKET,
} satisfies SecureContextOptions;

/** Clients vary, so TLS 1.2 is allowed too. Earlier versions are insecure. */
const clientTlsOptions = { minVersion: 'TLSv1.2' } satisfies SecureContextOptions;

function pathsOf({ ca, cert, key }: CredentialFiles): readonly string[] {
  return ca === undefined ? [cert, key] : [ca, cert, key];
}

function configError(problems: readonly string[], field: 'tls' | 'peerTls', retryable = false): StoreError {
  const message = problems.map((problem) => `${field}: ${problem}`).join('\n');
  return new StoreError('CONFIG_INVALID', message, { retryable });
}
