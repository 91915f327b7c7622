/** Mutations of the rules by which a migration from Redis protects its source and its target. */

import type { Mutation } from './mutation.ts';

const folder = 'src/tools/redis-migration';
const tests = [`${folder}/plan/migration-plan.test.ts`];

export const migrationMutations: readonly Mutation[] = [
  {
    name: 'migration-keeps-databases-apart',
    guarantee: 'a copied key never overwrites a key of another database',
    file: `${folder}/store-keys.ts`,
    find: 'database === 0 && toKeyName(target, key) === undefined',
    replace: 'false',
    tests: [`${folder}/store-keys.test.ts`],
  },
  {
    name: 'migration-plan-keeps-idle-times',
    guarantee: 'a plan reads no value if that would reset its idle time',
    file: `${folder}/plan/refused-keys.ts`,
    find: 'if (!reader.canReadValues) {',
    replace: 'if (false) {',
    tests,
  },
  {
    name: 'migration-plan-groups-only-known-keys',
    guarantee: 'a plan proposes no key group unless it has seen all keys',
    file: `${folder}/plan/queue-groups.ts`,
    find: 'if (!reader.hasListedAll)',
    replace: 'if (false)',
    tests,
  },
  {
    name: 'migration-plan-admits-hidden-settings',
    guarantee: 'a plan never takes a setting that the source hides for the default',
    file: `${folder}/plan/source-settings.ts`,
    find: 'if (!fields.has(name))',
    replace: 'if (false)',
    tests,
  },
  {
    name: 'migration-reports-a-shard',
    guarantee: 'one shard of a Redis Cluster never passes as the whole, even if it hides the others',
    file: `${folder}/cluster-shard.ts`,
    find: 'return { otherMasters: [] };',
    replace: 'return undefined;',
    tests,
  },
  {
    name: 'migration-retries-snapshot-keys',
    guarantee: 'a key that times out during the snapshot is retried',
    file: `${folder}/follower.ts`,
    find: 'if (error instanceof KeyUnavailableError)',
    replace: 'if (error === undefined)',
    tests: [`${folder}/unwritten-keys.test.ts`],
  },
  {
    name: 'migration-full-sync-ends-drain',
    guarantee: 'a follower has not caught up if a full sync has discarded its pending changes',
    file: `${folder}/follower.ts`,
    find: 'return this.#isInitialSyncDone && !hasUnreadChanges;',
    replace: 'return !hasUnreadChanges;',
    tests: [`${folder}/unwritten-keys.test.ts`],
  },
  {
    name: 'migration-shows-unwritten-keys',
    guarantee: 'the progress line counts the keys that are not written',
    file: `${folder}/follower.ts`,
    find: 'keys copied${unwritten}',
    replace: 'keys copied',
    tests: [`${folder}/unwritten-keys.test.ts`],
  },
  {
    name: 'migration-remembers-unwritten-keys',
    guarantee: 'a key that an earlier run could not write counts as not written until it is',
    file: `${folder}/follower.ts`,
    find: "copier.refusedKeys.set(keyId, 'the previous run could not write it');",
    replace: '',
    tests: [`${folder}/unwritten-keys.test.ts`],
  },
  {
    name: 'migration-drains-retried-keys',
    guarantee: 'an interrupted follower waits for the keys that it retries',
    file: `${folder}/follower.ts`,
    find: '?? Infinity) <= endOffset',
    replace: '?? Infinity) < endOffset',
    tests: [`${folder}/unwritten-keys.test.ts`],
  },
  {
    name: 'migration-withholds-caught-up',
    guarantee: 'follow never says "caught up" while a key is not written',
    file: 'src/cli/commands/follow.ts',
    find: 'isStreamCopied && refusedKeys.size === 0',
    replace: 'isStreamCopied',
    tests: [`${folder}/unwritten-keys.test.ts`],
  },
  {
    name: 'migration-plan-always-names-flushes',
    guarantee: 'a plan says that flushes are refused, even if the server has seen none',
    file: 'src/cli/output/migration-plan-text.ts',
    find: '...flushAdvice,',
    replace: '...(plan.flushes.length > 0 ? flushAdvice : []),',
    tests: ['src/cli/output/migration-plan-text.test.ts'],
  },
  {
    name: 'migration-unread-changes',
    guarantee: 'the follower has not caught up if the server has changes that the lost link did not deliver',
    file: 'src/tools/redis-migration/follower.ts',
    find: ' && !hasUnreadChanges;',
    replace: ';',
    tests: ['src/tools/redis-migration/unwritten-keys.test.ts'],
  },
];
