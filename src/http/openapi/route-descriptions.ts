/**
 * The summary and parameters of each route, for `/openapi.json` and for `ignored-parameters.ts`. The rules that span several routes are in
 * docs/reference/http-api.md.
 */

import * as z from 'zod';

import { displayTypes } from '../../api/console-schemas.ts';

/** The formats of a body: a schema for JSON, or another media type. The default format comes first. */
export type Content = z.ZodType | string | readonly (z.ZodType | string)[];

export interface RouteDescription {
  readonly summary: string;
  /** The meaning of the response's fields whose names are not enough. */
  readonly fields?: Readonly<Record<string, string>>;
  /** The query parameters that the route honours. The router refuses those of other routes. */
  readonly query?: z.ZodObject;
  /**
   * Set if the router leaves the query alone. With `handler`, the handler calls `refuseIgnoredParameters`, because the body decides which
   * values are met anyway. With `command`, the query holds the arguments of a Redis command.
   */
  readonly queryCheck?: 'handler' | 'command';
  readonly headers?: z.ZodObject;
  /** The response format, unless `response-table.ts` defines it. */
  readonly response?: Content;
  readonly status?: number;
  /** Other responses that are not errors, by status. */
  readonly otherResponses?: Readonly<
    Record<number, { readonly description: string; readonly response?: Content }>
  >;
  /** Marks a health probe, whose 503 response has the same format as its 200 response. */
  readonly isProbe?: true;
  /** The format of the request body, if it is not JSON. */
  readonly body?: Content;
  readonly isBodyOptional?: true;
}

const optionalString = z.string().optional();
const optionalInt = z.int().optional();
/** The media type of binary bodies. Client generators need a concrete type; a wildcard is not enough. */
const binaryType = 'application/octet-stream';
const anyMediaType = [binaryType, '*/*'];
const eventStreamType = 'text/event-stream';
/** A diagnostic response, whose fields may change. */
const diagnosticSchema = z.looseObject({});
const keyQuerySchema = z.object({ key: optionalString, key_base64: optionalString });
const nodeScopeParameter = { of: z.literal('node').optional().describe('return only the data of this node') };
const resultSchema = z.object({ result: z.unknown() });
const resultsSchema = z.array(z.union([resultSchema, z.object({ error: z.string() })]));

const batchReplySchema = z
  .object({ status: z.int(), headers: z.record(z.string(), z.string()), body_base64: z.string() })
  .nullable();
/** The reply to one request of a batch; null if the client must send that request on its own. */
export type BatchReply = z.infer<typeof batchReplySchema>;

const siblingsSchema = z.object({
  siblings: z.array(
    z.object({
      value: optionalString,
      value_base64: optionalString,
      content_type: z.string(),
      stored_type: optionalString,
      written_at: z.int(),
      etag: z.string(),
      expires_at: optionalInt,
    }),
  ),
});

const writeParameters = {
  regions: optionalInt.describe('set to 2 to wait until the write has reached another region'),
  w: optionalInt.describe('the number of replicas that must store the write durably'),
  mode: z.enum(['strict', 'sloppy']).optional(),
  timeout: optionalInt.describe('the request timeout in milliseconds'),
};
const conditionsSchema = z.object({
  'If-Match': optionalString.describe('write only if the key has this ETag; * matches any existing value'),
  'If-None-Match': optionalString.describe('set to * to write only if the key does not exist'),
  'X-Causal-Context': optionalString.describe(
    'the causal context or ETag of the version that this write replaces',
  ),
  'X-Retry-Of': optionalString.describe(
    'copy this header from a reply with an unknown outcome, so that the retried write is applied at most once',
  ),
  'X-Counts-Until': optionalString.describe(
    'a deadline in milliseconds since 1970, after which the write is refused',
  ),
});

/** The `/kv` paths, which are not in the route table. */
export const keyPaths: Readonly<Record<string, Readonly<Record<string, RouteDescription>>>> = {
  '/kv/{key}': {
    get: {
      summary: 'Reads the value of a key.',
      query: z.object({
        r: optionalInt.describe('the number of replicas that must respond'),
        mode: writeParameters.mode,
        timeout: writeParameters.timeout,
        read: z
          .enum(['home'])
          .optional()
          .describe('read from the key’s home region, which executes its writes'),
      }),
      headers: z.object({
        'If-None-Match': optionalString.describe('return 304 if this ETag is still current'),
        'If-Match': optionalString.describe('return 412 unless this ETag is current'),
        Prefer: optionalString.describe(
          'with wait=2, the node waits up to 2 seconds for a change before returning 304 or 404',
        ),
        Range: optionalString.describe('items=0- reads a large collection in parts'),
      }),
      response: anyMediaType,
      otherResponses: {
        206: { description: 'A part of a large collection.', response: anyMediaType },
        300: {
          description: 'The key has several concurrent values (siblings).',
          response: [siblingsSchema, 'multipart/mixed'],
        },
        304: { description: 'The key still has this version.' },
      },
    },
    put: {
      summary: 'Writes a value, and stores its Content-Type with it.',
      query: z.object({
        ...writeParameters,
        ttl: optionalInt.describe('time to live in milliseconds'),
        expires_at: optionalInt.describe('when the value expires, in milliseconds since 1970'),
      }),
      headers: conditionsSchema,
      body: binaryType,
      status: 204,
    },
    delete: {
      summary: 'Deletes a key. Succeeds even if the key does not exist.',
      query: z.object(writeParameters),
      headers: conditionsSchema,
      status: 204,
    },
    post: {
      summary:
        'Atomically adds to an integer, and returns the sum. With `method`, stands for a PUT or DELETE.',
      query: z.object({
        add: optionalString.describe('required without `method`'),
        method: optionalString.describe('PUT or DELETE, whose parameters and body then apply'),
        least: optionalString.describe('the minimum allowed result; a lower result fails with 412'),
        most: optionalString.describe('the maximum allowed result; a higher result fails with 412'),
        ttl: optionalInt,
        timeout: writeParameters.timeout,
        regions: writeParameters.regions,
      }),
      headers: conditionsSchema,
      response: z.unknown().meta({ type: 'integer', format: 'int64' }),
      otherResponses: {
        204: {
          description:
            'The request had `method`, or it had a Content-Range and its items were appended to the collection.',
        },
      },
    },
  },
};

export const routeDescriptions: Readonly<Partial<Record<string, RouteDescription>>> = {
  'GET /openapi.json': { summary: 'This document.', response: diagnosticSchema },
  'GET /openapi': { summary: 'This document as an HTML page.', response: 'text/html' },
  'GET /health': {
    summary: 'Whether this node is healthy.',
    response: ['text/plain', z.looseObject({ ok: z.boolean() })],
    isProbe: true,
  },
  'GET /ready': {
    summary: 'Whether this node can currently reach read and write quorums.',
    query: z.object({
      keys: optionalString.describe('`most`: be ready if most keys have a quorum, rather than all keys'),
    }),
    isProbe: true,
  },
  'GET /spare': { summary: 'Whether the cluster can tolerate stopping this node now.', isProbe: true },
  'GET /metrics': { summary: 'Metrics for Prometheus.', response: 'text/plain' },
  'GET /keys': {
    summary:
      'Lists keys one page at a time: in no particular order, or sorted and with their values within one key group.',
    query: z.object({
      prefix: optionalString,
      limit: optionalInt,
      cursor: optionalString.describe('the cursor returned with the previous page'),
      versions: z.literal('true').optional().describe('without order: add the version of each key’s record'),
      order: z
        .enum(['asc', 'desc'])
        .optional()
        .describe('list in byte order, with values; the prefix must be within one key group'),
      start: optionalString.describe('with order: omit the keys that are less than this key'),
      end: optionalString.describe('with order: omit this key and all greater keys'),
    }),
  },
  'POST /keys': {
    summary: 'Updates several keys in one transaction, if all conditions hold.',
    queryCheck: 'handler',
    headers: conditionsSchema.pick({ 'X-Retry-Of': true, 'X-Counts-Until': true }),
    status: 204,
  },
  'GET /keys/tree': {
    summary: 'Lists the keys and sub-prefixes under a prefix.',
    query: z.object({
      prefix: optionalString,
      cursor: optionalString.describe('the cursor returned with the previous page'),
      match: optionalString.describe('a pattern such as *cart*'),
      type: z.enum(displayTypes).optional(),
    }),
  },
  'POST /keys/about': { summary: 'The types of keys, and when they expire.' },
  'POST /keys/batch': {
    summary: 'Reads or writes several keys, each like a request to /kv. It is not atomic.',
    queryCheck: 'handler',
    response: z.object({ replies: z.array(batchReplySchema) }),
  },
  'GET /keys/activity': {
    summary: 'The recent writers of a key, and the users viewing it in the web console.',
    query: keyQuerySchema.extend({
      ...nodeScopeParameter,
      window: optionalString.describe('distinguishes browser windows of the same user'),
      name: optionalString.describe('the name of the viewer, if the cluster has no users'),
      changed: z.enum(['yes', 'no']).optional().describe('whether this viewer has unsaved changes'),
    }),
  },
  'POST /keys/watch': {
    summary: 'Streams an event whenever a watched key changes.',
    response: eventStreamType,
  },
  'POST /keys/turn': {
    summary: 'Takes an advisory lock on keys, and sends an event when it is granted.',
    response: eventStreamType,
  },
  'POST /commands': {
    summary:
      'Runs Redis commands. An error has `"outcome": "unknown"` if it replaces the reply of a command that was executed.',
    queryCheck: 'handler',
    response: z.object({ replies: z.array(z.unknown()) }),
  },
  'POST /commands/wait': {
    summary: 'Sends an event when a blocking Redis command would find data. Does not run the command.',
    response: eventStreamType,
  },
  'GET /commands': { summary: 'The supported Redis commands.' },
  'GET /ring': { summary: 'The replica addresses of each partition, for client-side routing.' },
  'GET /user': { summary: 'The authenticated user and its permissions.' },
  'POST /messages': {
    summary: 'Publishes a message to a pub/sub channel.',
    query: z.object({ channel: z.string() }),
    body: binaryType,
    response: z.object({ delivered: z.int() }),
  },
  'GET /messages': {
    summary: 'Subscribes to pub/sub channels, as server-sent events.',
    query: z.object({ channel: optionalString, pattern: optionalString }),
    response: eventStreamType,
  },
  'POST /redis': {
    summary: 'Runs a Redis command, in the format used by @upstash/redis.',
    queryCheck: 'handler',
    response: resultSchema,
  },
  'POST /redis/pipeline': {
    summary: 'Runs several Redis commands.',
    queryCheck: 'handler',
    response: resultsSchema,
  },
  'POST /redis/multi-exec': {
    summary: 'Runs several Redis commands in one transaction.',
    queryCheck: 'handler',
    response: resultsSchema,
  },
  'GET /redis/*': {
    summary: 'Runs the Redis command in the path.',
    queryCheck: 'command',
    response: resultSchema,
  },
  'POST /redis/*': {
    summary: 'Runs the Redis command in the path, with the body as its last argument.',
    queryCheck: 'command',
    body: binaryType,
    isBodyOptional: true,
    response: resultSchema,
  },
  'PUT /redis/*': {
    summary: 'Runs the Redis command in the path, with the body as its last argument.',
    queryCheck: 'command',
    body: binaryType,
    isBodyOptional: true,
    response: resultSchema,
  },
  'GET /redis/subscribe/*': {
    summary: 'Subscribes to channels, in the format used by @upstash/redis.',
    response: eventStreamType,
  },
  'POST /redis/subscribe/*': {
    summary: 'Subscribes to channels, in the format used by @upstash/redis.',
    response: eventStreamType,
  },
  'GET /redis/psubscribe/*': {
    summary: 'Subscribes to channel patterns, in the format used by @upstash/redis.',
    response: eventStreamType,
  },
  'POST /redis/psubscribe/*': {
    summary: 'Subscribes to channel patterns, in the format used by @upstash/redis.',
    response: eventStreamType,
  },
  'GET /cluster': {
    summary: 'The members and their status.',
    fields: {
      speaks: 'a member’s highest compatibility level',
      groups_taking_in: 'the key groups that still migrate',
    },
  },
  'GET /cluster/plan': {
    summary: 'The partitions that the staged membership changes would move.',
    fields: {
      endangered: 'the partitions that may lose writes',
    },
  },
  'POST /cluster/members': {
    summary: 'Adds members. They own no partitions until a plan is applied.',
    status: 202,
  },
  'POST /cluster/wishes': {
    summary: 'Stages membership changes: leave, remove, replace, weight or zone.',
    status: 202,
  },
  'POST /cluster/apply': { summary: 'Applies the plan, and starts moving partitions.', status: 202 },
  'POST /cluster/give-up': {
    summary: 'Force-removes permanently lost members, even without a majority.',
    status: 202,
  },
  'POST /cluster/cancel': {
    summary: 'Discards the staged changes, and reverts a change in progress.',
    status: 202,
  },
  'POST /cluster/settings': { summary: 'Changes settings that all nodes share.', status: 202 },
  'POST /cluster/upgrade': { summary: 'Raises the compatibility level of the cluster.', status: 202 },
  'GET /cluster/regions': {
    summary: 'The regions and their replication lag.',
    fields: {
      behind_ms: 'this region’s replication lag',
      lag_ms: 'the other region’s lag; -1 during the initial sync',
    },
  },
  'POST /cluster/regions': { summary: 'Links this cluster to another region.', status: 202 },
  'POST /cluster/regions/remove': { summary: 'Removes a region.', status: 202 },
  'POST /internal/get': { summary: 'This node’s local copy of a key.' },
  'POST /internal/put': { summary: 'Merges a record into this node’s store.', response: diagnosticSchema },
  'POST /internal/keys': {
    summary: 'Lists this node’s local keys and their versions, one page at a time.',
    response: diagnosticSchema,
  },
  'GET /debug/why': {
    summary: 'Each node’s copy of a key, and how that copy arrived.',
    query: keyQuerySchema,
  },
  'GET /debug/ring': {
    summary: 'The partitions per node, and the replicas of a given key.',
    query: keyQuerySchema,
  },
  'GET /debug/tasks': { summary: 'The background tasks, each with its last error.' },
  'GET /debug/load': { summary: 'Running and queued requests.' },
  'GET /debug/hints': {
    summary: 'Hints that this node stores for other nodes.',
    fields: {
      cancelled: 'hints dropped because their target acknowledged the original write after all',
      stale: 'hints dropped because they are older than the tombstone floor',
      left_out: 'hints not stored because their target is up but overloaded',
      full: 'hints not stored because hint storage is full',
    },
  },
  'GET /debug/ae': {
    summary: 'Anti-entropy status: differences between replicas.',
    fields: {
      evidence: '`complete` if the node has all its data',
      cause:
        'why it may not: its disk is `fresh`, `lost`, `rolled-back` or `damaged`, or it has `gained` partitions',
      unfinished: 'partitions whose records this node must still fetch from the peer',
      ahead: 'partitions in which the peer lacks versions that this node has',
      foreign: 'records of partitions that this node no longer owns, awaiting transfer',
    },
  },
  'GET /debug/deleted-keys': {
    summary: 'Lists the deleted keys of a node that has no live keys.',
    query: z.object({ cursor: optionalString }),
  },
  'GET /debug/floor': {
    summary: 'The tombstone GC watermark (floor) of each partition.',
    fields: {
      promise_ms: 'the node refuses writes with timestamps up to this time',
      strays_refused: 'versions older than the tombstone floor that were refused on arrival',
      strays_dropped: 'such versions that were dropped during recovery from data loss',
    },
  },
  'GET /debug/persist': {
    summary: 'Storage statistics.',
    fields: {
      gone_before_ms: 'a cache’s eviction cutoff: keys last used before this time are evicted',
      warning: 'why a cache’s size limit does not bound it',
    },
  },
  'GET /debug/peers': {
    summary: 'This node’s view of its peers.',
    fields: {
      lagging: 'round trips to the peer are persistently late',
      limping: 'the member has stepped down because its replies are late',
      busy: 'the peer’s heartbeats report a busy CPU',
    },
  },
  'GET /debug/figures': { summary: 'Statistics of this node for the console.' },
  'GET /debug/cluster': { summary: 'Statistics of all nodes for the console.' },
  'GET /debug/traffic': {
    summary: "The cluster's recent traffic, its hot keys, and the causes of slow requests.",
    query: z.object({
      wait_ms: z.string().optional().describe('the longest wait for the other nodes, in milliseconds'),
      samples: z.literal('none').optional().describe('leaves out the samples'),
    }),
  },
  'GET /debug/traffic/node': {
    summary: "This node's part of /debug/traffic.",
    query: z.object({
      prefixes: z.string().optional().describe('key prefixes in base64url, separated by commas'),
      samples: z.literal('none').optional().describe('leaves out the intervals'),
    }),
  },
  'GET /debug/requests': {
    summary: 'Recent failed and slow requests.',
    fields: {
      reason: 'the phase that took longest',
      result:
        '`done`, `not-read`, `not-applied`, `unknown`, or `failed`: a script or batch that may be partly applied',
      runs: 'how often the command ran. At most one run takes effect',
      unreported: 'the nodes whose requests are missing',
    },
    query: z.object(nodeScopeParameter),
  },
  'GET /debug/repair': { summary: 'The progress of a repair.' },
  'POST /debug/repair': {
    summary: 'Starts a repair with the other replicas.',
    status: 202,
  },
  'GET /debug/scrub': { summary: 'The progress of a scrub.' },
  'POST /debug/scrub': { summary: 'Starts a scrub, which verifies all stored data.', status: 202 },
  'GET /debug/compact': { summary: 'The progress of a compaction.' },
  'POST /debug/compact': { summary: 'Starts a compaction, which frees superseded versions.', status: 202 },
  'GET /debug/backup': { summary: 'The progress of a backup copy.' },
  'POST /debug/backup': {
    summary: 'Starts copying this node’s store for a backup.',
    query: z.object({ moment: optionalString }),
    status: 202,
  },
  'DELETE /debug/backup': {
    summary: 'Deletes a backup copy.',
    query: z.object({ copy: z.string() }),
    status: 204,
  },
  'POST /debug/backup/moment': {
    summary: 'Coordinates a consistent cut, so that all nodes back up the same point in time.',
    query: z.object({ hold_ms: optionalString }),
  },
  'POST /debug/backup/done': {
    summary: 'Records that a cluster-wide backup has finished.',
    status: 204,
  },
  'GET /debug/backup/file': {
    summary: 'Reads one chunk of a file in a backup copy.',
    query: z.object({ copy: z.string(), path: z.string(), from: z.string() }),
    response: binaryType,
  },
};
