/**
 * Authentication and authorisation. The HTTP and Redis frontends both consult this module before they serve a request.
 *
 * If the cluster has no users, authentication is disabled: `users` is undefined, and every client has full access.
 */

import type { Observer } from '../../ports/observer.ts';
import { clientLimits } from '../client-limits.ts';
import { sourceOf } from './failure-count.ts';
import { PasswordCheck, type Credentials, type Login } from './password-check.ts';
import type { Permission } from './permission.ts';
import type { User, Users } from './users.ts';

export interface AccessOptions {
  /** The cluster's users. If omitted, authentication is disabled. */
  readonly users?: Users | undefined;
  readonly observer: Observer;
  /** Returns the time in milliseconds on a monotonic clock. */
  readonly now?: () => number;
}

/** Describes a refused request for the log. It must contain neither passwords nor data keys, since keys may also be secret. */
export interface RefusedRequest {
  /** The user name; undefined if the client has not identified itself. */
  readonly user: string | undefined;
  readonly address: string;
  /** The text after "<user> was refused: " in the log message. */
  readonly reason: string;
}

/** Describes an administrative action for the audit log. It must not contain keys. */
export interface Act {
  /** The user name; undefined if authentication is disabled. */
  readonly user: string | undefined;
  readonly address: string;
  /** The text after "<user> asked for " in the log message. */
  readonly act: string;
}

export class Access {
  #users: Users | undefined;
  /** True if authentication is disabled, so that every client has full access. */
  isOpen: boolean;
  readonly #onChange = new Set<() => void>();
  readonly #observer: Observer;
  readonly #now: () => number;
  readonly #passwords: PasswordCheck;
  /**
   * For each kind of refusal, the time of its last log entry and the number of occurrences since then. Ordered by that time, oldest first.
   */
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

  /** Registers a callback that runs whenever the users change. Returns a function that unregisters it. */
  onChange(judgeAgain: () => void): () => void {
    this.#onChange.add(judgeAgain);
    return () => void this.#onChange.delete(judgeAgain);
  }

  /** Creates an `Access` with a different set of users, and the same log and clock. */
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

  /** Writes an audit log entry before an action that changes, deletes or copies the whole store. */
  asked({ user, address, act }: Act): void {
    this.#observer.log('info', 'operator.asked', `${user ?? 'an unauthenticated client'} asked for ${act}`, {
      address,
    });
  }

  /** Counts a refusal, and logs it unless the same refusal was logged recently. */
  refused({ user, address, reason }: RefusedRequest): void {
    this.#observer.count('access.refused');
    // Treat all unknown user names as one, and group IPv6 addresses by network. Otherwise a client could flood the log by varying its name
    // or address.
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
    const who = user === undefined ? 'an unauthenticated client' : JSON.stringify(user.slice(0, 64));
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

/** Whether the user has the permission for all of `keys`. */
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
