/**
 * Checks names and passwords.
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
  /** Undefined for a token, which identifies its user. */
  readonly name: string | undefined;
  /** The password or token. */
  readonly secret: string;
}

export type Login =
  | { readonly kind: 'known'; readonly user: User }
  | { readonly kind: 'wrong' }
  /** Too many wrong passwords came from this address. */
  | { readonly kind: 'blocked'; readonly waitMs: number }
  /** Too many password checks are queued. */
  | { readonly kind: 'busy' };

const wrong: Login = { kind: 'wrong' };
/** Leaves one core for the event loop, and two of the four threads in Node's pool for disk I/O. */
const usualChecksAtOnce = availableParallelism() > 2 ? 2 : 1;
/** A secret read from a file often ends with a line break, which is never part of a name or secret. */
const lineEnd = /\r?\n$/;
/** Checked in place of the password of an unknown user, so that known and unknown names take equally long. */
const decoy = parsePasswordHash(`$scrypt$ln=14,r=8,p=5$${'A'.repeat(22)}$${'A'.repeat(43)}`);

export class PasswordCheck {
  readonly #failures: FailureCount;
  /** Only this process can compute digests with this key, so the time of a comparison reveals nothing. */
  readonly #key = randomBytes(32);
  /** Cached results of password checks, oldest first. Each is a digest of the name, the stored hash and the password. */
  readonly #right = new Set<string>();
  readonly #wrong = new Set<string>();
  /** Running and queued checks, by address and digest. A client that opens many connections at once needs only one check. */
  readonly #checking = new Map<string, Promise<void>>();
  readonly #queue: CheckQueue;

  constructor(now: () => number, checksAtOnce = usualChecksAtOnce) {
    this.#failures = new FailureCount(now);
    this.#queue = new CheckQueue(checksAtOnce);
  }

  /** Authenticates a client; synchronously for a token and for a cached password. */
  login(users: Users, given: Credentials, address: string): Login | Promise<Login> {
    // Normalize as in the users file; see `passwordFor` and `usersSchema`.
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

/** Decodes a name or password as UTF-8, or as latin1, which some clients still send. */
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
