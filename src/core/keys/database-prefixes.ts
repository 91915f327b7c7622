/** The key prefixes of the Redis databases (redis/command/database.ts), for the layers below the Redis frontend. */

/** The prefix of each database's stored keys, by number. Database 0 has none: it holds all keys without a reserved prefix. */
export const databasePrefixes: readonly string[] = Array.from({ length: 16 }, (_, index) =>
  index === 0 ? '' : `@db${index}/`,
);

/** The prefix of internal keys, which belong to no database. */
export const internalKeyPrefix = '@db0/';
