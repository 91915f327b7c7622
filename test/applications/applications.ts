/**
 * The applications of the table in docs/guides/compatible-packages.md, and their installation.
 *
 * Each has a scenario: a program that uses the application unmodified, and prints a line `result <what it observed>` after each step. The
 * first result marks the end of its startup. Results do not depend on time or chance, so they can be compared between servers. A scenario's
 * arguments are the server's port, the timeout in seconds for rspamd and redis-py, and one port for each worker of a queue.
 */

import { existsSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';

import { pinnedRspamd } from '../../scripts/test/environment.mjs';
import tooling from '../../tooling/package.json' with { type: 'json' };
import { installPackages, toolchains, type CommandLine } from '../clients/install.ts';

export interface Installation {
  /** Starts the scenario. */
  readonly command: CommandLine;
  readonly version: string;
}

export interface Application {
  readonly name: string;
  /** What the scenario does, for the table. */
  readonly scenario: string;
  /** Whether the scenario has workers. Without them it uses one node, with or without Sentinel. */
  readonly hasWorkers?: true;
  /** Whether the scenario can keep up its load while the key group that `status` proposes is added (node/fleet.ts). */
  readonly takesAdvice?: true;
  install(): Promise<Installation>;
}

export const applications: readonly Application[] = [
  {
    name: 'rspamd',
    scenario: 'learns 6 mails of 1,000 words, and classifies 2',
    install: async () => {
      if (!existsSync(pinnedRspamd.folder))
        throw new Error(
          'rspamd is missing: run "node scripts/test/install-test-tools.mjs --applications" as root',
        );
      return await useNodeScenario('rspamd.ts', pinnedRspamd.version);
    },
  },
  {
    name: 'django-cacheops',
    scenario: 'caches 2,000 queries, and invalidates them with one `save()`',
    install: () => buildScenario('python', { file: 'cached_queries.py', library: 'django-cacheops' }),
  },
  {
    name: 'RQ',
    scenario: 'enqueues 2,000 jobs at once, runs 200, and empties the queue',
    hasWorkers: true,
    install: () => buildScenario('python', { file: 'rq_jobs.py', library: 'rq' }),
  },
  {
    name: 'Dramatiq',
    scenario: 'sends and runs 2,000 messages, with retries and dead letters',
    hasWorkers: true,
    install: () => buildScenario('python', { file: 'dramatiq_messages.py', library: 'dramatiq' }),
  },
  {
    name: 'Asynq',
    scenario: 'enqueues 600 tasks one by one, and runs them with one fetcher, with retries',
    install: () => buildScenario('go', { file: 'asynq_tasks.go', library: 'github.com/hibiken/asynq' }),
  },
  {
    name: 'Redisson',
    scenario:
      '2,000 entries in a Bloom filter for a million, a map cache and an atomic batch; a contended lock',
    install: () => buildScenario('java', { file: 'RedissonObjects.java', library: 'redisson' }),
  },
  {
    name: 'Spring Session',
    scenario: 'saves 2,000 indexed sessions; finds, renames, deletes and expires some, with events',
    install: () =>
      buildScenario('java', { file: 'SpringSessions.java', library: 'spring-session-data-redis' }),
  },
  {
    name: 'BullMQ',
    scenario: 'with a prefix outside key groups: drains 2,000 jobs, then runs and cleans 2,000',
    hasWorkers: true,
    install: () => useNodeScenario('bullmq.ts', tooling.devDependencies.bullmq),
  },
  {
    name: 'GroupMQ',
    scenario: 'adds and runs 400 jobs in 40 ordered groups',
    hasWorkers: true,
    takesAdvice: true,
    install: () => useNodeScenario('groupmq.ts', tooling.devDependencies.groupmq),
  },
  {
    name: 'Bottleneck',
    scenario: 'runs 400 calls under one shared quota',
    hasWorkers: true,
    takesAdvice: true,
    install: () => useNodeScenario('bottleneck.ts', tooling.devDependencies.bottleneck),
  },
];

function useNodeScenario(file: string, version: string): Promise<Installation> {
  return Promise.resolve({ command: [process.execPath, join(import.meta.dirname, 'node', file)], version });
}

async function buildScenario(
  language: 'python' | 'java' | 'go',
  { file, library }: Readonly<Record<'file' | 'library', string>>,
): Promise<Installation> {
  const source = join(import.meta.dirname, language);
  const folder = join(import.meta.dirname, '../../node_modules/.cache/applications', language);
  await installPackages(language, 'pinned', { source, folder });
  await copyFile(join(source, file), join(folder, file));
  const toolchain = toolchains[language];
  return {
    command: await toolchain.build(folder, file),
    version: (await toolchain.versionOf(folder, library)) ?? '?',
  };
}
