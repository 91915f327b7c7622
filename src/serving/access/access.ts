/**
 * Authentication and authorisation. The HTTP and Redis frontends both consult this module before they serve a request.
 *
 * If the cluster has no users, authentication is disabled: `users` is undefined, and every client has full access.
 */

import type { Observer } from '../../ports/observer.ts';
import { clientLimits } from '../client-limits.ts';
import { AuditLog } from './audit-log.ts';
import { toRateLimitSource } from './failure-counter.ts';
import { PasswordChecker, type Credentials, type LoginResult } from './password-checker.ts';
import type { Permission } from './permission.ts';
import type { User, Users } from './users.ts';

export interface AccessOptions {
  /** The cluster's users. If omitted, authentication is disabled. */
  readonly users?: Users | undefined;
  readonly observer: Observer;
  /** Returns the time in milliseconds on a monotonic clock. */
  readonly now?: () => number;
  readonly wallNow?: () => number;
}

/** Describes a refused request for the log. It must contain neither passwords nor data keys, since keys may also be secret. */
export interface RefusedRequest {
  /** The user name; undefined if the client has not identified itself. */
  readonly user: string | undefined;
  readonly address: string;
  /** The text after "<user> was refused: " in the log message. */
  readonly reason: string;
}

export class Access {
  #users: Users | undefined;
  isAuthDisabled: boolean;
  readonly audit: AuditLog;
  readonly #usersListeners = new Set<() => void>();
  readonly #observer: Observer;
  readonly #now: () => number;
  readonly #passwordChecker: PasswordChecker;
  /**
   * For each kind of refusal, the time of its last log entry and the number of occurrences since then. Ordered by that time, oldest first.
   */
  readonly #loggedRefusals = new Map<string, { readonly atMs: number; count: number }>();

  constructor({ users, observer, now = () => performance.now(), wallNow = () => Date.now() }: AccessOptions) {
    this.#users = users;
    this.isAuthDisabled = users === undefined;
    this.audit = new AuditLog(observer, { now, wallNow });
    this.#observer = observer;
    this.#now = now;
    this.#passwordChecker = new PasswordChecker(now);
  }

  /** The current users. They are replaced when the users file changes. */
  get users(): Users | undefined {
    return this.#users;
  }

  set users(users: Users | undefined) {
    this.#users = users;
    this.isAuthDisabled = users === undefined;
    for (const listener of this.#usersListeners) listener();
  }

  /** Registers a callback that runs whenever the users change. Returns a function that unregisters it. */
  onUsersChange(listener: () => void): () => void {
    this.#usersListeners.add(listener);
    return () => void this.#usersListeners.delete(listener);
  }

  /** Creates an `Access` with a different set of users, and the same log and clock. */
  withUsers(users: Users | undefined): Access {
    return new Access({ users, observer: this.#observer, now: this.#now });
  }

  /** Authenticates a client: synchronously if the result is cached, otherwise after a password check. Logs failures. */
  login(users: Users, credentials: Credentials, address: string): LoginResult | Promise<LoginResult> {
    const login = this.#passwordChecker.login(users, credentials, address);
    const logFailure = (result: LoginResult): LoginResult => {
      if (result.kind !== 'authenticated') {
        this.recordRefusal({
          user: credentials.name,
          address,
          reason: `login ${loginFailureReasons[result.kind]}`,
        });
      }
      return result;
    };
    return login instanceof Promise ? login.then(logFailure) : logFailure(login);
  }

  /** Counts a refusal, and logs it unless the same refusal was logged recently. */
  recordRefusal({ user, address, reason }: RefusedRequest): void {
    this.#observer.count('access.refused');
    // Treat all unknown user names as one, and group IPv6 addresses by network. Otherwise a client could flood the log by varying its name
    // or address.
    const knownUser = user !== undefined && this.users?.findByName(user) !== undefined ? user : '';
    const logKey = JSON.stringify([knownUser, toRateLimitSource(address), reason]);
    const nowMs = this.#now();
    const last = this.#loggedRefusals.get(logKey);
    if (last !== undefined && nowMs - last.atMs < clientLimits.refusalLogMs) {
      last.count++;
      return;
    }
    this.#loggedRefusals.delete(logKey);
    if (this.#loggedRefusals.size >= clientLimits.refusalsLoggedMax) {
      const [oldest = ''] = this.#loggedRefusals.keys();
      this.#loggedRefusals.delete(oldest);
    }
    this.#loggedRefusals.set(logKey, { atMs: nowMs, count: 0 });
    // An unknown name may be a password or a token in the wrong field.
    const unknownLabel = user === undefined ? 'an unauthenticated client' : 'an unknown user';
    const userLabel = knownUser === '' ? unknownLabel : JSON.stringify(knownUser);
    this.#observer.log('warn', 'access.refused', `${userLabel} was refused: ${reason}`, {
      address,
      ...(last === undefined || last.count === 0 ? {} : { unlogged: last.count }),
    });
  }
}

const loginFailureReasons = {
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
      return keys.length === 0 ? user.mayWriteAny : keys.every((key) => user.mayWrite(key));
    case 'script':
      return (user.mayWriteAny || !user.isAnonymous) && keys.every((key) => user.mayRead(key));
    case 'flush':
      return user.mayFlushAny;
    case 'monitor':
      return user.isMonitor;
    case 'admin':
      return user.isAdmin;
    case undefined:
      return false;
  }
}
