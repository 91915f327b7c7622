/**
 * The applications of the failover table, one for each client of examples/failover.
 *
 * An application's source is a template in the folder of its language. `{{example}}` stands for the client's file in examples/failover,
 * unchanged, and `{{example go-redis-subscriber.go}}` for another file of that folder.
 *
 * Five times a second, an application adds the current time to a set, and prints `wrote <time>` once that
 * is acknowledged. With a queue library, a job does the write. An application prints `heard` for each message that its subscriber receives.
 * If its client can read from replicas, it first makes one such read.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export const languages = ['node', 'python', 'go', 'java', 'ruby'] as const;
export type Language = (typeof languages)[number];

export interface Application {
  readonly name: string;
  /** The file in examples/failover that creates its client. */
  readonly example: string;
  readonly language: Language;
  /** The source files, each with a template `<file>.in`. The first is the main program. */
  readonly files: readonly [string, ...string[]];
  /** The file whose template to use, if that is another application's. */
  readonly template?: string;
  /** The packages whose versions the table shows. */
  readonly packages: readonly string[];
  /** The key of its set; its name by default. */
  readonly key?: string;
  readonly subscribes: boolean;
  /** Set if it connects to HAProxy with the file from `init`, or with `deploy/haproxy.cfg`. With the former, it prints `disconnected`. */
  readonly proxy?: 'one URL' | 'pass-through';
  /** Set if it routes by key, as in cluster mode. Its channel, and the prefix of its key, is then `VICTIM_TAG`: a hash tag of the node that will fail. */
  readonly isClusterMode?: true;
}

export const applications: readonly Application[] = [
  {
    name: 'mini-dynamo',
    example: 'client-library.mjs',
    language: 'node',
    files: ['library.mjs'],
    packages: ['mini-dynamo'],
    subscribes: true,
    isClusterMode: true,
  },
  {
    name: 'ioredis',
    example: 'ioredis-sentinel.mjs',
    language: 'node',
    files: ['ioredis.mjs'],
    packages: ['ioredis'],
    subscribes: true,
  },
  {
    name: 'node-redis',
    example: 'node-redis-sentinel.mjs',
    language: 'node',
    files: ['node-redis.mjs'],
    packages: ['redis'],
    subscribes: true,
  },
  {
    name: 'BullMQ',
    example: 'bullmq-sentinel.mjs',
    language: 'node',
    files: ['bullmq.mjs'],
    packages: ['bullmq'],
    subscribes: true,
  },
  {
    name: 'redis-py',
    example: 'redis-py-sentinel.py',
    language: 'python',
    files: ['redis_py.py'],
    packages: ['redis'],
    subscribes: true,
  },
  {
    name: 'Celery',
    example: 'celery-sentinel.py',
    language: 'python',
    files: ['celery_jobs.py'],
    packages: ['celery'],
    subscribes: true,
  },
  {
    name: 'django-redis',
    example: 'django-redis-sentinel.py',
    language: 'python',
    files: ['django_cache.py'],
    packages: ['django-redis'],
    key: ':1:django-redis',
    subscribes: false,
  },
  {
    name: 'go-redis',
    example: 'go-redis-sentinel.go',
    language: 'go',
    files: ['main.go'],
    packages: ['github.com/redis/go-redis/v9'],
    subscribes: true,
  },
  {
    name: 'Spring',
    example: 'spring-sentinel.properties',
    language: 'java',
    files: ['Application.java', 'application.properties'],
    packages: ['spring-boot', 'lettuce-core'],
    subscribes: true,
  },
  {
    name: 'Jedis',
    example: 'jedis-sentinel.java',
    language: 'java',
    files: ['JedisApplication.java'],
    packages: ['jedis'],
    subscribes: true,
  },
  {
    name: 'Sidekiq',
    example: 'sidekiq-sentinel.rb',
    language: 'ruby',
    files: ['sidekiq.rb'],
    packages: ['sidekiq'],
    subscribes: false,
  },
  {
    name: 'ioredis in cluster mode',
    example: 'ioredis-cluster.mjs',
    language: 'node',
    files: ['ioredis-cluster.mjs'],
    packages: ['ioredis'],
    subscribes: true,
    isClusterMode: true,
  },
  {
    name: 'node-redis in cluster mode',
    example: 'node-redis-cluster.mjs',
    language: 'node',
    files: ['node-redis-cluster.mjs'],
    packages: ['redis'],
    subscribes: true,
    isClusterMode: true,
  },
  {
    name: 'redis-py in cluster mode',
    example: 'redis-py-cluster.py',
    language: 'python',
    files: ['redis_py_cluster.py'],
    packages: ['redis'],
    subscribes: true,
    isClusterMode: true,
  },
  {
    name: 'go-redis in cluster mode',
    example: 'go-redis-cluster.go',
    language: 'go',
    files: ['cluster.go'],
    packages: ['github.com/redis/go-redis/v9'],
    subscribes: true,
    isClusterMode: true,
  },
  {
    name: 'ioredis with one URL',
    example: 'ioredis-one-url.mjs',
    language: 'node',
    files: ['one-url.mjs'],
    packages: ['ioredis'],
    subscribes: true,
    proxy: 'one URL',
  },
  {
    name: 'redis-py with one URL',
    example: 'redis-py-one-url.py',
    language: 'python',
    files: ['one_url.py'],
    packages: ['redis'],
    subscribes: true,
    proxy: 'one URL',
  },
  {
    name: 'rueidis with one URL',
    example: 'rueidis-one-url.go',
    language: 'go',
    files: ['rueidis.go'],
    packages: ['github.com/redis/rueidis'],
    subscribes: true,
    proxy: 'one URL',
  },
  {
    name: 'ioredis via HAProxy',
    example: 'ioredis-haproxy.mjs',
    language: 'node',
    files: ['haproxy.mjs'],
    packages: ['ioredis'],
    subscribes: true,
    proxy: 'pass-through',
  },
  {
    name: 'Valkey GLIDE via HAProxy',
    example: 'glide-haproxy.mjs',
    language: 'node',
    files: ['glide.mjs', 'glide-client.mjs'],
    packages: ['@valkey/valkey-glide'],
    subscribes: true,
    proxy: 'pass-through',
  },
  {
    name: 'Celery via HAProxy',
    example: 'celery-haproxy.py',
    language: 'python',
    files: ['celery_proxied.py'],
    template: 'celery_jobs.py',
    packages: ['celery'],
    subscribes: true,
    proxy: 'pass-through',
  },
];

/** The text of a file in examples/failover. */
export function readExample(file: string): string {
  return readFileSync(join(import.meta.dirname, '..', '..', 'examples', 'failover', file), 'utf8');
}

/** Fills the template of one of an application's files with the examples. */
export function readSource({ name, example, language, template }: Application, file: string): string {
  return readFileSync(join(import.meta.dirname, language, `${template ?? file}.in`), 'utf8')
    .replaceAll('{{name}}', name)
    .replaceAll(/\{\{example(?: ([^}]+))?\}\}/g, (_, other: string | undefined) =>
      readExample(other ?? example),
    );
}
