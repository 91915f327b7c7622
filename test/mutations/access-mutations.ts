/** Lines that keep those out who have not logged in, or may not do what they ask for. */

import type { Mutation } from './mutation.ts';

const passwords = 'src/frontends/access/password-checker.test.ts';
const byHttp = 'src/frontends/http/access/request-admission.test.ts';
const byRedis = 'src/frontends/redis/command/authorize-call.test.ts';

export const accessMutations: readonly Mutation[] = [
  {
    name: 'access-every-key-counts',
    guarantee: 'a multi-key command needs permission for each of its keys',
    file: 'src/frontends/access/access.ts',
    find: ': keys.every((key) => user.mayWrite(key));',
    replace: ': keys.some((key) => user.mayWrite(key));',
    tests: [byRedis],
  },
  {
    name: 'flush-needs-all-keys',
    guarantee: 'a user who may not write all keys cannot flush',
    file: 'src/frontends/access/users.ts',
    find: '(mayFlush && this.mayWriteAll)',
    replace: 'mayFlush',
    tests: [byRedis],
  },
  {
    name: 'access-without-a-key',
    guarantee: 'a script that declares no key needs write permission for some key',
    file: 'src/frontends/access/access.ts',
    find: 'keys.length === 0 ? user.mayWriteAny : keys',
    replace: 'keys',
    tests: [byRedis],
  },
  {
    name: 'access-no-row-no-answer',
    guarantee: 'a command that declares no permission is refused',
    file: 'src/frontends/access/access.ts',
    find: `case undefined:
      return false;`,
    replace: `case undefined:
      return true;`,
    tests: [byRedis],
  },
  {
    name: 'access-plain-lane',
    guarantee: 'the HTTP fast path authenticates users too',
    file: 'src/frontends/http/http-server.ts',
    find: 'if (users === undefined) return keyHandler.handle(exchange, target);',
    replace: 'if (users !== undefined) return keyHandler.handle(exchange, target);',
    tests: [byHttp],
  },
  {
    name: 'access-made-up-token',
    guarantee: 'a token in a URL lets a browser write by GET only if it was checked',
    file: 'src/frontends/http/access/request-admission.ts',
    find: '(user !== undefined && queryAuthorization(target) !== undefined)',
    replace: 'queryAuthorization(target) !== undefined',
    tests: ['src/frontends/http/commands/redis-routes.test.ts'],
  },
  {
    name: 'access-keys-listed',
    guarantee: 'lists leave out keys that the user may not read',
    file: 'src/frontends/redis/keys/scan-commands.ts',
    find: 'return visibleEntry !== undefined && session.mayRead(visibleEntry.key);',
    replace: 'return visibleEntry !== undefined;',
    tests: [byRedis],
  },
  {
    name: 'access-cursors-tell-nothing',
    guarantee: 'a cursor does not tell whether keys exist that its user may not read',
    file: 'src/frontends/access/scan-readable.ts',
    find: '.filter(isVisible)',
    replace: '',
    tests: ['src/frontends/access/scan-readable.test.ts'],
  },
  {
    name: 'access-transaction-broken',
    guarantee: 'a transaction with a refused command does not run',
    file: 'src/frontends/redis/connection/request-runner.ts',
    find: 'if (refusal !== undefined) {\n        if (transaction !== undefined) transaction.isAborted = true;',
    replace: 'if (refusal !== undefined) {',
    tests: [byRedis],
  },
  {
    name: 'access-transaction-judged-again',
    guarantee: 'a transaction cannot use a permission that its user has lost since it began',
    file: 'src/frontends/redis/transactions/transaction.ts',
    find: 'this.calls.some((call) => authorizeCall(session, call) !== undefined)',
    replace: 'this.calls.length < 0',
    tests: [byRedis],
  },
  {
    name: 'access-secret-changed',
    guarantee: "a connection must authenticate again after its user's secret has changed",
    file: 'src/frontends/access/users.ts',
    find: 'return this.password?.text === other.password?.text && this.token === other.token;',
    replace: 'return this.name === other.name;',
    tests: [byRedis],
  },
  {
    name: 'access-guesses-counted',
    guarantee: 'an address that guesses passwords has to wait',
    file: 'src/frontends/access/password-checker.ts',
    find: 'if (!isValid) this.#failures.add(address);',
    replace: '',
    tests: [passwords],
  },
  {
    name: 'access-guesses-that-wait',
    guarantee: 'concurrent guesses are not checked once the limit is reached',
    file: 'src/frontends/access/password-checker.ts',
    find: 'if ((findCached() ?? checkBlocked()) !== undefined) return;',
    replace: '',
    tests: [passwords],
  },
  {
    name: 'access-login-remembered',
    guarantee: 'a password is checked once, not with each request',
    file: 'src/frontends/access/password-checker.ts',
    find: 'const earlyResult = findCached() ?? checkBlocked();',
    replace: 'const earlyResult = checkBlocked();',
    tests: [passwords],
  },
  {
    name: 'access-broken-file',
    guarantee: 'removing the users from the file does not open the store to everybody',
    file: 'src/server/users-watcher.ts',
    find: 'throw new Error(`${nodesFile} no longer has users; a restart would turn authentication off`);',
    replace: 'access.users = undefined; return;',
    tests: ['src/server/users-watcher.test.ts'],
  },
  {
    name: 'access-same-file',
    guarantee:
      'an edited users file keeps its inode, so its service can read it and a container sees the change',
    file: 'src/program/rewrite-file.ts',
    find: 'await overwriteOrRestore(realPath, bytes);',
    replace: "await (await import('node:fs/promises')).rename(copyPath, realPath);",
    tests: ['src/config/users-edit.test.ts'],
  },
  {
    name: 'access-tracked-keys-are-judged',
    guarantee: 'a removed user gets no more invalidations',
    file: 'src/frontends/redis/tracking/client-tracking.ts',
    find: "state !== undefined && this.#mayRead(client, Buffer.from(key, 'latin1'))",
    replace: 'state !== undefined',
    tests: ['src/frontends/redis/tracking/client-tracking.test.ts'],
  },
  {
    name: 'access-news-are-judged',
    guarantee: 'a user who is removed while waiting for a key to change receives nothing',
    file: 'src/frontends/http/kv/long-poll-exchange.ts',
    find: 'access.users?.findCurrent(user)?.mayRead(key) === true',
    replace: 'user.mayRead(key)',
    tests: ['src/frontends/http/kv/long-poll-exchange.test.ts'],
  },
];
