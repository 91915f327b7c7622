/**
 * Schemas of the responses that the web console displays. Both the server and the browser code use these types, so this file must not
 * import anything that requires Node.
 */

import * as z from 'zod';

/** The fields that identify a key: `key`, or `key_base64` if the key is not valid UTF-8. */
const keyFields = { key: z.string().exactOptional(), key_base64: z.string().exactOptional() };

/** The value types that the console displays. Strings are `text` or `json`, depending on their content type. */
export const displayTypes = ['text', 'json', 'hash', 'list', 'set', 'zset', 'stream'] as const;
export type DisplayType = (typeof displayTypes)[number];

export const treeSchema = z.object({
  keys: z.array(z.object(keyFields)),
  branches: z.array(
    z.object({
      ...keyFields,
      seen: z.number().describe('the number of keys that this page found in this branch'),
      about: z.number().describe('the estimated number of keys in this branch'),
    }),
  ),
  more_branches: z
    .boolean()
    .optional()
    .describe(
      'whether there may be top-level branches that this page omits; set only on the first page of an unfiltered, multi-page listing',
    ),
  share: z.number().describe('the fraction of all keys that this page scanned, from 0 to 1'),
  cursor: z.string().nullable(),
  type: z.enum(displayTypes).optional(),
});
export type TreePage = z.infer<typeof treeSchema>;

export const keyInfoSchema = z.object({
  keys: z.array(
    z.object({
      ...keyFields,
      type: z
        .enum(displayTypes)
        .nullable()
        .describe(
          'null if the key does not exist or the user may not read it; the remaining fields are then omitted',
        ),
      version: z.string().exactOptional().describe('an opaque id that changes with each write'),
      values: z
        .number()
        .exactOptional()
        .describe('the number of values; more than 1 if the key has siblings'),
      bytes: z.number().exactOptional(),
      elements: z
        .number()
        .nullable()
        .exactOptional()
        .describe('the number of elements in a collection; null for a string value'),
      expires_at: z.number().nullable().exactOptional(),
    }),
  ),
});
export type KeyInfoPage = z.infer<typeof keyInfoSchema>;

const changeSchema = z.object({ node: z.string(), at: z.number(), client: z.string(), request: z.string() });
export const activitySchema = z.object({
  writer: changeSchema.nullable(),
  changes: z.array(changeSchema),
  viewers: z.array(z.object({ window: z.string(), name: z.string(), has_changed: z.boolean() })),
  may_write: z.boolean().optional().describe('whether this user may write the key; omitted with of=node'),
});
export type ActivityPage = z.infer<typeof activitySchema>;

export const userSchema = z.object({
  name: z.string().nullable(),
  admin: z.boolean(),
  monitor: z.boolean(),
  reads_all: z.boolean(),
  read_prefixes: z.array(z.string()).optional().describe('of the stored keys that the user may read'),
  databases: z.array(z.number()).optional().describe('to which the user is confined, whatever the prefixes'),
  writes: z.boolean(),
});
export type UserPage = z.infer<typeof userSchema>;

export const commandsSchema = z.object({
  commands: z.array(z.object({ name: z.string(), syntax: z.string(), summary: z.string() })),
});
export type CommandsPage = z.infer<typeof commandsSchema>;

const requestSchema = z.object({
  node: z.string(),
  at: z.number(),
  took_ms: z.number(),
  client: z.string(),
  address: z.string(),
  request: z.string(),
  ...keyFields,
  code: z.string(),
  result: z
    .enum(['done', 'not-read', 'not-applied', 'unknown', 'failed'])
    .describe('the machine-readable outcome'),
  acknowledged: z.number().optional(),
  required: z.number().optional(),
  outcome: z.string().describe('the human-readable outcome'),
  cause: z.string(),
  reason: z
    .string()
    .optional()
    .describe('the phase in which the request spent most of its time, such as `contention`'),
  queued_ms: z.number().optional(),
  runs: z.number().optional().describe('1, unless the request had to start again'),
  rounds: z.number().optional().describe('Paxos rounds'),
  phases_ms: z.record(z.string(), z.number()).optional(),
});
export const requestsSchema = z.object({
  failed_last_minute: z.number(),
  failed: z.array(requestSchema),
  slow: z.array(requestSchema),
  more_failed: z.boolean().describe('whether `failed_last_minute` is only a lower bound'),
  more_slow: z.boolean().describe('whether more requests were slow than are listed'),
  unreported: z
    .array(z.string())
    .optional()
    .describe('the nodes whose requests are unknown, because they did not respond'),
  running_ms: z
    .number()
    .optional()
    .describe(
      'the shortest uptime of the nodes that responded; a node forgets its requests when it restarts',
    ),
});
export type RequestsPage = z.infer<typeof requestsSchema>;

/** The cache limits and usage. A reply that concerns no cache omits `caches`. */
export const cachesSchema = z.object({
  caches: z
    .array(
      z.object({
        prefix: z.string(),
        bytes: z.number(),
        used_bytes: z.number().nullable(),
        gone_before_ms: z.number().nullable(),
        warning: z.string().optional().describe('why the size limit does not bound the cache'),
      }),
    )
    .default([]),
});
export type CachesPage = z.infer<typeof cachesSchema>;

export const statsSchema = z.object({
  id: z.string(),
  /** The node's release. A simulated node has none. */
  program: z.string().optional(),
  /** The number of key requests served since the node started. `running_ms` is the uptime. */
  operations: z.number(),
  running_ms: z.number(),
  /** Load samples for the last few minutes. */
  recent: z.object({
    every_ms: z.number(),
    samples_max: z.number(),
    requests: z.array(z.number()),
    answer_ms: z.array(z.number().nullable()),
  }),
  keys: z.number(),
  /** The number of hints for each target replica. */
  hints: z.record(z.string(), z.number()),
  level: z.string(),
  floor: z.string(),
  witness: z.string(),
  remarks: z.array(z.string()),
  /** Those `remarks` that load alone can cause. */
  symptoms: z.array(z.string()),
});

/** One member's entry. The statistics are absent if the member did not respond (`silent`) or is `down`. */
const memberSchema = statsSchema
  .omit({ remarks: true, symptoms: true })
  .partial()
  .extend({
    id: z.string(),
    state: z.string().describe('up, slow, silent or down'),
    url: z.string().nullable(),
    start: z.string().optional().describe('the command that restarts the node'),
    silent_ms: z.number().optional(),
  });

export const clusterStatsSchema = z.object({
  id: z.string(),
  epoch: z.number(),
  cluster_level: z.number(),
  siblings: z.array(z.union([z.string(), z.object({ prefix: z.string() })])).readonly(),
  quorum: z.object({ n: z.number(), r: z.number(), w: z.number() }),
  read: z.boolean(),
  write: z.boolean(),
  alone: z.boolean().optional().describe('this node reaches no other node, so it may be cut off itself'),
  members: z.array(memberSchema),
  remarks: z.array(z.string()),
  symptoms: z.array(z.string()).describe('those remarks that load alone can cause'),
});
export type ClusterStats = z.infer<typeof clusterStatsSchema>;
