/**
 * Verifies user names and passwords.
 *
 * A password check is slow by design, so it is queued and runs off the event loop. Its result is cached, because clients send their
 * password with each request. An address with too many wrong guesses is blocked for a while, but cached credentials still work from
 * that address.
 */

import { isUtf8 } from 'node:buffer';
import { createHmac, randomBytes } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { clientLimits } from '../client-limits.ts';
import { FailureCount, sourceOf } from './failure-count.ts';
import { CheckQueue } from './check-queue.ts';
import { isPassword, parsePasswordHash, tokenHashOf } from './password-hash.ts';
import type { User, Users } from './users.ts';

export interface Credentials {
  /** The user name. It is undefined if the secret is a token, since a token identifies its user. */
  readonly name: string | undefined;
  /** The password or token. */
  readonly secret: string;
}

export type Login =
  | { readonly kind: 'known'; readonly user: User }
  | { readonly kind: 'wrong' }
  /** This address has sent too many wrong passwords. */
  | { readonly kind: 'blocked'; readonly waitMs: number }
  /** Too many password checks are queued. */
  | { readonly kind: 'busy' };

const wrong: Login = { kind: 'wrong' };
/** Default number of concurrent checks. It leaves one core free for the event loop, and two of libuv's four threads free for disk I/O. */
const usualChecksAtOnce = availableParallelism() > 2 ? 2 : 1;
/** Matches a trailing line break, which is stripped from names and secrets. A secret read from a file often ends with one. */
const lineEnd = /\r?\n$/;
/** A dummy hash that is checked if the user is unknown, so that response times do not reveal which names exist. */
const decoy = parsePasswordHash(`$scrypt$ln=14,r=8,p=5$${'A'.repeat(22)}$${'A'.repeat(43)}`);

export class PasswordCheck {
  readonly #failures: FailureCount;
  /** The HMAC key for the cached digests. Only this process knows it, so the timing of a digest comparison reveals nothing. */
  readonly #key = randomBytes(32);
  /** Caches of correct and of wrong logins, oldest first. Each entry is a digest of the name, the stored hash and the password. */
  readonly #right = new Set<string>();
  readonly #wrong = new Set<string>();
  /** Running and queued checks, by address and digest. Concurrent logins with the same credentials from one address share a check. */
  readonly #checking = new Map<string, Promise<void>>();
  readonly #queue: CheckQueue;

  constructor(now: () => number, checksAtOnce = usualChecksAtOnce) {
    this.#failures = new FailureCount(now);
    this.#queue = new CheckQueue(checksAtOnce);
  }

  /** Authenticates a client. The result is synchronous for a token or a cached password. */
  login(users: Users, given: Credentials, address: string): Login | Promise<Login> {
    // Normalise the credentials in the same way as the users file does; see `passwordFor` and `usersSchema`.
    const name = given.name?.replace(lineEnd, '').normalize('NFC');
    const secret = given.secret.replace(lineEnd, '');
    const owner = users.withToken(tokenHashOf(secret));
    if (owner !== undefined && (name === undefined || name === owner.name))
      return { kind: 'known', user: owner };
    if (name === undefined) return wrong;
    const user = users.named(name);
    const hash = user?.password ?? decoy;
    if (hash === undefined) return wrong;
    const digest = createHmac('sha256', this.#key)
      .update(JSON.stringify([name, hash.text, secret]))
      .digest('base64');
    const remembered = (): Login | undefined => {
      if (this.#wrong.has(digest)) return wrong;
      return user !== undefined && this.#right.has(digest) ? { kind: 'known', user } : undefined;
    };
    const blocked = (): Login | undefined => {
      const waitMs = this.#failures.waitMsOf(address);
      return waitMs > 0 ? { kind: 'blocked', waitMs } : undefined;
    };
    const known = remembered() ?? blocked();
    if (known !== undefined) return known;

    const source = sourceOf(address);
    const id = `${source} ${digest}`;
    let check = this.#checking.get(id);
    if (check === undefined) {
      if (this.#checking.size >= clientLimits.loginsWaitingMax) return { kind: 'busy' };
      check = this.#queue
        .run(source, async () => {
          // While this check waited, the same password may have been checked for another address, or this address may have been blocked.
          if ((remembered() ?? blocked()) !== undefined) return;
          const isRight = (await isPassword(secret, hash)) && user !== undefined;
          remember(isRight ? this.#right : this.#wrong, digest);
          if (!isRight) this.#failures.add(address);
        })
        .finally(() => this.#checking.delete(id));
      this.#checking.set(id, check);
    }
    return check.then(() => remembered() ?? blocked() ?? { kind: 'busy' });
  }
}

/** Decodes a name or password as UTF-8. Falls back to Latin-1, which some clients still send. */
export function textOfSecret(bytes: Buffer = Buffer.alloc(0)): string {
  return bytes.toString(isUtf8(bytes) ? 'utf8' : 'latin1');
}

function remember(digests: Set<string>, digest: string): void {
  if (digests.size >= clientLimits.loginsRememberedMax) {
    const [oldest = ''] = digests;
    digests.delete(oldest);
  }
  digests.add(digest);
}
