/**
 * Checks logins and knows the users. Both frontends ask it before they serve a request.
 *
 * In a cluster without users every client may do everything. `users` is then undefined, and a request checks only that.
 */

import type { Observer } from '../../ports/observer.ts';
import { clientLimits } from '../client-limits.ts';
import { sourceOf } from './failure-count.ts';
import { PasswordCheck, type Credentials, type Login } from './password-check.ts';
import type { Permission } from './permission.ts';
import type { User, Users } from './users.ts';

export interface AccessOptions {
  /** None by default. */
  readonly users?: Users | undefined;
  readonly observer: Observer;
  /** Milliseconds of a clock that never jumps. */
  readonly now?: () => number;
}

/** A request that was refused, for the log. It names neither keys, which may be secret, nor passwords. */
export interface RefusedRequest {
  /** Undefined for an unknown user. */
  readonly user: string | undefined;
  readonly address: string;
  /** Completes "… was refused: ". */
  readonly reason: string;
}

/** Something that was allowed, and that people will ask about. It names no keys either. */
export interface Act {
  /** Undefined where there are no users. */
  readonly user: string | undefined;
  readonly address: string;
  /** Completes "… asked for ". */
  readonly act: string;
}

export class Access {
  #users: Users | undefined;
  /** There are no users, so every client may do everything. */
  isOpen: boolean;
  readonly #onChange = new Set<() => void>();
  readonly #observer: Observer;
  readonly #now: () => number;
  readonly #passwords: PasswordCheck;
  /** When each refusal was logged last, and how often it came since; the oldest first. */
  readonly #logged = new Map<string, { readonly atMs: number; count: number }>();

  constructor({ users, observer, now = () => performance.now() }: AccessOptions) {
    this.#users = users;
    this.isOpen = users === undefined;
    this.#observer = observer;
    this.#now = now;
    this.#passwords = new PasswordCheck(now);
  }

  /** They change when their file does. */
  get users(): Users | undefined {
    return this.#users;
  }

  set users(users: Users | undefined) {
    this.#users = users;
    this.isOpen = users === undefined;
    for (const judgeAgain of this.#onChange) judgeAgain();
  }

  /** Calls back whenever the users have changed; returns the function that ends that. */
  onChange(judgeAgain: () => void): () => void {
    this.#onChange.add(judgeAgain);
    return () => void this.#onChange.delete(judgeAgain);
  }

  /** An `Access` for other users, with the same log and clock. */
  with(users: Users | undefined): Access {
    return new Access({ users, observer: this.#observer, now: this.#now });
  }

  /** Finds the user of a login: at once if it is known, and otherwise after a check. Logs a failure. */
  login(users: Users, credentials: Credentials, address: string): Login | Promise<Login> {
    const login = this.#passwords.login(users, credentials, address);
    const noted = (result: Login): Login => {
      if (result.kind !== 'known') {
        this.refused({ user: credentials.name, address, reason: `login ${reasons[result.kind]}` });
      }
      return result;
    };
    return login instanceof Promise ? login.then(noted) : noted(login);
  }

  /** Logs an act that changes, deletes or copies the whole store, with its user, before the act begins. */
  asked({ user, address, act }: Act): void {
    this.#observer.log('info', 'operator.asked', `${user ?? 'somebody'} asked for ${act}`, { address });
  }

  /** Counts a refusal, and logs it unless the same one was logged lately. */
  refused({ user, address, reason }: RefusedRequest): void {
    this.#observer.count('access.refused');
    // Strangers can think of any number of names and, by IPv6, have any number of addresses.
    const known = user !== undefined && this.users?.named(user) !== undefined ? user : '';
    const source = JSON.stringify([known, sourceOf(address), reason]);
    const nowMs = this.#now();
    const last = this.#logged.get(source);
    if (last !== undefined && nowMs - last.atMs < clientLimits.refusalLogMs) {
      last.count++;
      return;
    }
    this.#logged.delete(source);
    if (this.#logged.size >= clientLimits.refusalsLoggedMax) {
      const [oldest = ''] = this.#logged.keys();
      this.#logged.delete(oldest);
    }
    this.#logged.set(source, { atMs: nowMs, count: 0 });
    const who = user === undefined ? 'a stranger' : JSON.stringify(user.slice(0, 64));
    this.#observer.log('warn', 'access.refused', `${who} was refused: ${reason}`, {
      address,
      ...(last === undefined || last.count === 0 ? {} : { unlogged: last.count }),
    });
  }
}

const reasons = {
  wrong: 'with a wrong name or password',
  blocked: 'after too many wrong passwords from this address',
  busy: 'while too many others log in',
} as const;

/** Whether a user has a permission, for every one of the keys that the request names. */
export function isAllowed(
  user: User,
  permission: Permission | undefined,
  keys: readonly Uint8Array[],
): boolean {
  switch (permission) {
    case 'none':
    case 'user':
      return true;
    case 'read':
      return keys.every((key) => user.mayRead(key));
    case 'write':
      return keys.length === 0 ? user.mayWriteSome : keys.every((key) => user.mayWrite(key));
    case 'script':
      return (user.mayWriteSome || !user.isForStrangers) && keys.every((key) => user.mayRead(key));
    case 'monitor':
      return user.isMonitor;
    case 'admin':
      return user.isAdmin;
    case undefined:
      return false;
  }
}
