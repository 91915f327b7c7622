/**
 * Authentication and authorization. Both frontends call it before they serve a request.
 *
 * In a cluster without users every client may do everything. `users` is then undefined, and a request needs no other check.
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
  /** Milliseconds on a monotonic clock. */
  readonly now?: () => number;
}

/** A request that was refused, for the log. It names neither keys, which may be secret, nor passwords. */
export interface RefusedRequest {
  /** Undefined for an unknown user. */
  readonly user: string | undefined;
  readonly address: string;
  /** The text after "<user> was refused: " in the log message. */
  readonly reason: string;
}

/** An administrative action, for the audit log. It names no keys. */
export interface Act {
  /** Undefined where there are no users. */
  readonly user: string | undefined;
  readonly address: string;
  /** The text after "<user> asked for " in the log message. */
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
  /** When each kind of refusal was last logged, and how often it has occurred since; oldest first. */
  readonly #logged = new Map<string, { readonly atMs: number; count: number }>();

  constructor({ users, observer, now = () => performance.now() }: AccessOptions) {
    this.#users = users;
    this.isOpen = users === undefined;
    this.#observer = observer;
    this.#now = now;
    this.#passwords = new PasswordCheck(now);
  }

  /** The current users. They are replaced when the users file changes. */
  get users(): Users | undefined {
    return this.#users;
  }

  set users(users: Users | undefined) {
    this.#users = users;
    this.isOpen = users === undefined;
    for (const judgeAgain of this.#onChange) judgeAgain();
  }

  /** Calls back whenever the users change; returns a function that unsubscribes. */
  onChange(judgeAgain: () => void): () => void {
    this.#onChange.add(judgeAgain);
    return () => void this.#onChange.delete(judgeAgain);
  }

  /** An `Access` for other users, with the same log and clock. */
  with(users: Users | undefined): Access {
    return new Access({ users, observer: this.#observer, now: this.#now });
  }

  /** Authenticates a client: synchronously if the result is cached, otherwise after a password check. Logs failures. */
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

  /** Logs an action that changes, deletes or copies the whole store, with its user, before the action starts. */
  asked({ user, address, act }: Act): void {
    this.#observer.log('info', 'operator.asked', `${user ?? 'somebody'} asked for ${act}`, { address });
  }

  /** Counts a refusal, and logs it unless the same refusal was logged recently. */
  refused({ user, address, reason }: RefusedRequest): void {
    this.#observer.count('access.refused');
    // Unauthenticated clients can invent any number of names and, with IPv6, use any number of addresses.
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
  busy: 'while too many password checks are queued',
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
