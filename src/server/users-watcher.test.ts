import assert from 'node:assert/strict';
import { mkdtemp, open, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { ManualClock } from '../../test/support/sim/manual-clock.ts';
import { withoutLinux } from '../../test/support/skips.ts';
import { until } from '../../test/support/wait.ts';
import { Access } from '../serving/access/access.ts';
import { hashToken } from '../serving/access/password-hash.ts';
import { silentObserver, type Observer } from '../ports/observer.ts';
import { TaskList } from '../node/base/background-task.ts';
import { programLimits } from '../program/program-limits.ts';
import { UsersWatcher } from './users-watcher.ts';

const nodes = { nodes: [{ id: 'n1', addr: '127.0.0.1:9001' }], n: 1, r: 1, w: 1 };
const alice = { token: hashToken('a'), write: ['cart/'] };
const bob = { token: hashToken('b'), admin: true };

function createWatcher(
  context: TestContext,
  nodesFile: string,
): { readonly watch: UsersWatcher; readonly access: Access; readonly logged: readonly string[] } {
  const logged: string[] = [];
  const observer: Observer = {
    ...silentObserver,
    log: (level, event, message) => void logged.push(`${level} ${event} ${message}`),
  };
  const access = new Access({ observer });
  // The clock is frozen, so the tests call `check` themselves.
  const clock = {
    wallNow: () => 0,
    monotonicNow: () => 0,
    startTimer: () => () => undefined,
    setImmediate: () => undefined,
  };
  const watch = new UsersWatcher({ nodesFile, access, tasks: new TaskList(), clock, observer });
  context.after(() => watch.stop());
  return { watch, access, logged };
}

test('changed users apply at the next check, and an invalid file keeps the previous users', async (context) => {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-users-'));
  context.after(() => rm(folder, { recursive: true }));
  const { watch, access, logged } = createWatcher(context, join(folder, 'nodes.json'));
  const after = async (text: unknown, file = 'nodes.json'): Promise<readonly string[] | undefined> => {
    await writeFile(join(folder, file), typeof text === 'string' ? text : JSON.stringify(text));
    await watch.check();
    return access.users?.entries.map(({ name }) => name);
  };

  assert.equal(await after(nodes), undefined);
  assert.deepEqual(await after({ ...nodes, users: { alice } }), ['alice']);
  assert.deepEqual(await after('{"nodes": ['), ['alice']);
  assert.deepEqual(await after({ ...nodes, users: { alice, bob: { ...bob, admin: 'yes' } } }), ['alice']);
  assert.deepEqual(await after(nodes), ['alice']);
  assert.deepEqual(await after({ ...nodes, users: 'users.json' }), ['alice']);
  assert.deepEqual(await after({ bob }, 'users.json'), ['bob']);
  assert.deepEqual(await after({ alice, bob }, 'users.json'), ['alice', 'bob']);
  await watch.check();
  assert.deepEqual(
    logged.map((line) => line.replaceAll(folder, '').replace(/; Add a user.*/, '')),
    [
      'info users.reloaded reloaded the users: alice',
      'error users.not-reloaded reload failed, keeping the current users: /nodes.json is not valid JSON: at line 1, column 12, a closing ] is missing',
      'error users.not-reloaded reload failed, keeping the current users: /nodes.json: users.bob.admin is "yes", but must be true or false: whether the user may do everything',
      'error users.not-reloaded reload failed, keeping the current users: /nodes.json no longer has users; a restart would turn authentication off',
      'error users.not-reloaded reload failed, keeping the current users: /users.json cannot be read: it does not exist (ENOENT)',
      'info users.reloaded reloaded the users: bob',
      'info users.reloaded reloaded the users: alice, bob',
    ],
  );
});

test(
  'a file that was replaced outside the container is logged once',
  { skip: withoutLinux },
  async (context) => {
    const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-users-'));
    context.after(() => rm(folder, { recursive: true }));
    const path = join(folder, 'nodes.json');
    await writeFile(path, JSON.stringify({ ...nodes, users: { alice } }));
    const mounted = await open(path);
    context.after(() => mounted.close());
    const { watch, logged } = createWatcher(context, `/proc/self/fd/${mounted.fd}`);
    await watch.check();
    assert.equal(logged.length, 1, logged.join('\n'));
    await rm(path);
    await watch.check();
    await watch.check();
    assert.equal(logged.length, 2, logged.join('\n'));
    assert.match(logged[1] ?? '', /^error users\.not-reloaded .*was replaced outside this container/);
  },
);

test('the task counts as failing for as long as the users cannot be reloaded, and quotes no file', async (context) => {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-users-'));
  context.after(() => rm(folder, { recursive: true }));
  const [nodesFile, clock, tasks] = [join(folder, 'nodes.json'), new ManualClock(), new TaskList()];
  const observer = silentObserver;
  const watcher = new UsersWatcher({ nodesFile, access: new Access({ observer }), tasks, clock, observer });
  context.after(() => watcher.stop());
  const runUntil = async (users: object, isDone: (failureCount: number) => boolean): Promise<void> => {
    await writeFile(nodesFile, JSON.stringify({ ...nodes, users }));
    await until(() => {
      clock.advance(programLimits.usersCheckMs);
      return tasks.status().some(({ failureCount }) => isDone(failureCount));
    });
  };
  await runUntil({ bob: { ...bob, admin: 'yes' } }, (failureCount) => failureCount >= 3);
  const lastError = tasks.status()[0]?.lastError;
  assert.deepEqual([lastError?.code, lastError?.message.includes('bob')], ['CONFIG_INVALID', false]);
  await runUntil({ bob }, (failureCount) => failureCount === 0);
});
