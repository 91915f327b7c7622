/**
 * Passwords and tokens as they are stored: as one-way hashes.
 *
 *   $scrypt$ln=14,r=8,p=5$<salt>$<hash>    a password: 2^14 blocks of 8 × 128 bytes, five times; base64 without padding
 *   $sha256$<hash>                         a token
 *
 * People choose passwords that can be guessed, so each guess has to be expensive. A token is 256 random bits, too
 * many to guess, so a fast hash is enough, and a program can send it with each request at no cost.
 */

import { createHash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';

export interface PasswordHash {
  /** As it is stored. */
  readonly text: string;
  /** The base-2 logarithm of the cost, the size of a block, and the repetitions. */
  readonly cost: { readonly ln: number; readonly r: number; readonly p: number };
  readonly salt: Buffer;
  readonly hash: Buffer;
}

/** OWASP's recommended scrypt parameters for 16 MiB of memory. One hash takes a quarter of a second on one core. */
const usualCost: PasswordHash['cost'] = { ln: 14, r: 8, p: 5 };
/** A users file is refused if checking one of its hashes takes more memory, since any client can cause a check. */
const bytesMax = 256 * 1024 * 1024;
const repetitionsMax = 16;
const hashBytes = 32;
const form = /^\$scrypt\$ln=(\d{1,2}),r=(\d{1,2}),p=(\d{1,2})\$([A-Za-z0-9+/]{11,86})\$([A-Za-z0-9+/]{43})$/;
const tokenForm = /^\$sha256\$[A-Za-z0-9+/]{43}$/;

const derive: (
  password: string,
  salt: Buffer,
  length: number,
  options: { readonly N: number; readonly r: number; readonly p: number; readonly maxmem: number },
) => Promise<Buffer> = promisify(scrypt);

/** Hashes a password with a new random salt, off the event loop. */
export async function hashPassword(password: string, cost = usualCost): Promise<PasswordHash> {
  const salt = randomBytes(16);
  const hash = await hashOf(password, cost, salt);
  const { ln, r, p } = cost;
  const text = `$scrypt$ln=${ln},r=${r},p=${p}$${plainBase64(salt)}$${plainBase64(hash)}`;
  return { text, cost, salt, hash };
}

/** Parses a stored hash; undefined for any other text and for a cost beyond the limits. */
export function parsePasswordHash(text: string): PasswordHash | undefined {
  const [, ln, r, p, salt = '', hash = ''] = form.exec(text) ?? [];
  const cost = { ln: Number(ln), r: Number(r), p: Number(p) };
  const isPossible = cost.ln > 0 && cost.r > 0 && cost.p > 0 && cost.p <= repetitionsMax;
  if (!isPossible || lengthOf(cost) > bytesMax) return undefined;
  return { text, cost, salt: Buffer.from(salt, 'base64'), hash: Buffer.from(hash, 'base64') };
}

/** Whether a password matches the hash. The comparison takes constant time. */
export async function isPassword(password: string, { cost, salt, hash }: PasswordHash): Promise<boolean> {
  return timingSafeEqual(await hashOf(password, cost, salt), hash);
}

/** A new token. Its prefix lets secret scanners recognize it. */
export function newToken(): string {
  return `mdt_${randomBytes(32).toString('base64url')}`;
}

/** The stored form of a token. The hash is unsalted, so it can be used to look up the token's user. */
export function tokenHashOf(token: string): string {
  return `$sha256$${createHash('sha256').update(token).digest('base64').replaceAll('=', '')}`;
}

export function isTokenHash(text: string): boolean {
  return tokenForm.test(text);
}

function hashOf(password: string, cost: PasswordHash['cost'], salt: Buffer): Promise<Buffer> {
  const { ln, r, p } = cost;
  // An é is one character or two, depending on the keyboard; both are the same password.
  return derive(password.normalize('NFC'), salt, hashBytes, { N: 2 ** ln, r, p, maxmem: 2 * bytesMax });
}

function lengthOf({ ln, r }: PasswordHash['cost']): number {
  return 128 * r * 2 ** ln;
}

function plainBase64(bytes: Buffer): string {
  return bytes.toString('base64').replaceAll('=', '');
}
