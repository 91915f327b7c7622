/** The purpose and query of each route, for `/openapi.json`. docs/http-api.md says more. */

import * as z from 'zod';

import { knownTypes } from './console-answers.ts';

/** The formats of a body: a schema for JSON, or another media type. The default format comes first. */
export type Content = z.ZodType | string | readonly (z.ZodType | string)[];

export interface Description {
  readonly summary: string;
  readonly query?: z.ZodObject;
  readonly headers?: z.ZodObject;
  /** The response format, unless `answer-table.ts` defines it. */
  readonly answer?: Content;
  readonly status?: number;
  /** Other responses that are not errors, by status. */
  readonly others?: Readonly<Record<number, { readonly description: string; readonly answer?: Content }>>;
  /** The route returns 503 with the same body as 200. */
  readonly isProbe?: true;
  /** A request body that is not JSON. */
  readonly body?: Content;
  readonly isBodyOptional?: true;
}

const text = z.string().optional();
const number = z.int().optional();
/** Generators need a concrete type to read or send bytes. */
const bytes = 'application/octet-stream';
const anything = [bytes, '*/*'];
const events = 'text/event-stream';
/** A diagnostic response, whose fields may change. */
const page = z.looseObject({});
const key = z.object({ key: text, key_base64: text });
const ofNode = { of: z.literal('node').optional().describe('only what this node remembers') };
const result = z.object({ result: z.unknown() });
const results = z.array(z.union([result, z.object({ error: z.string() })]));

const siblings = z.object({
  siblings: z.array(
    z.object({
      value: text,
      value_base64: text,
      content_type: z.string(),
      stored_type: text,
      written_at: z.int(),
      etag: z.string(),
      expires_at: number,
    }),
  ),
});

const ofWrite = {
  regions: number.describe('2 waits until another region has it, too'),
  w: number.describe('replicas that must have it on disk'),
  mode: z.enum(['strict', 'sloppy']).optional(),
  timeout: number.describe('milliseconds'),
};
const conditions = z.object({
  'If-Match': text.describe('only if the key has this version, or with * any value'),
  'If-None-Match': text.describe('with *, only if the key has no value'),
  'X-Causal-Context': text.describe('that of the read which this write replaces, or its ETag'),
  'X-Retry-Of': text.describe('that of an answer with an unknown outcome, to repeat the write once'),
  'X-Counts-Until': text.describe('milliseconds since 1970, after which the write is refused'),
});

/** The `/kv` paths, which are not in the route table. */
export const keyPaths: Readonly<Record<string, Readonly<Record<string, Description>>>> = {
  '/kv/{key}': {
    get: {
      summary: 'The value of a key.',
      query: z.object({
        r: number.describe('replicas that must answer'),
        mode: ofWrite.mode,
        timeout: ofWrite.timeout,
        read: z.enum(['home']).optional().describe('asks the home region of the key'),
      }),
      headers: z.object({
        'If-None-Match': text.describe('the ETag of a version: 304 if it is still that'),
        'If-Match': text.describe('the ETag of a version: 412 if it is another'),
        Prefer: text.describe('wait=2 waits so many seconds for a change instead of 304 or 404'),
        Range: text.describe('items=0- reads a large collection in parts'),
      }),
      answer: anything,
      others: {
        206: { description: 'A part of a large collection.', answer: anything },
        300: {
          description: 'The values of a key that keeps siblings.',
          answer: [siblings, 'multipart/mixed'],
        },
        304: { description: 'The key still has this version.' },
      },
    },
    put: {
      summary: 'Writes a value, which keeps its Content-Type.',
      query: z.object({
        ...ofWrite,
        ttl: number.describe('milliseconds until it expires'),
        expires_at: number.describe('when it expires, in milliseconds since 1970'),
      }),
      headers: conditions,
      body: bytes,
      status: 204,
    },
    delete: {
      summary: 'Deletes a key, also one that never was.',
      query: z.object(ofWrite),
      headers: conditions,
      status: 204,
    },
    post: {
      summary: 'Adds to a whole number, and answers the sum.',
      query: z.object({
        add: z.string(),
        least: text.describe('a sum below it is refused with 412'),
        ttl: number,
        timeout: ofWrite.timeout,
      }),
      headers: conditions,
      answer: z.unknown().meta({ type: 'integer', format: 'int64' }),
      others: { 204: { description: 'The items of a request with Content-Range were appended.' } },
    },
  },
};

export const descriptions: Readonly<Partial<Record<string, Description>>> = {
  'GET /openapi.json': { summary: 'This document.', answer: page },
  'GET /openapi': { summary: 'This document as a page.', answer: 'text/html' },
  'GET /health': {
    summary: 'Whether this node is well.',
    answer: ['text/plain', z.looseObject({ ok: z.boolean() })],
    isProbe: true,
  },
  'GET /ready': {
    summary: 'Whether reads and writes find their quorum through this node now.',
    isProbe: true,
  },
  'GET /spare': { summary: 'Whether the cluster can do without this node now.', isProbe: true },
  'GET /metrics': { summary: 'Metrics for Prometheus.', answer: 'text/plain' },
  'GET /keys': {
    summary: 'A page of all keys, in no useful order.',
    query: z.object({ prefix: text, limit: number, cursor: text.describe('that of the page before') }),
  },
  'POST /keys': {
    summary: 'Changes several keys in one step, if all conditions hold.',
    headers: conditions.pick({ 'X-Retry-Of': true, 'X-Counts-Until': true }),
    status: 204,
  },
  'GET /keys/tree': {
    summary: 'The keys below a prefix, and its branches.',
    query: z.object({
      prefix: text,
      cursor: text.describe('that of the page before'),
      match: text.describe('a pattern such as *cart*'),
      type: z.enum(knownTypes).optional(),
    }),
  },
  'POST /keys/about': { summary: 'The types of keys, and when they expire.' },
  'GET /keys/activity': {
    summary: 'Who has changed a key, and who looks at it.',
    query: key.extend({
      ...ofNode,
      window: text.describe('tells the viewers of one name apart'),
      changed: z.enum(['yes', 'no']).optional().describe('whether this viewer has unsaved changes'),
    }),
  },
  'POST /keys/watch': { summary: 'Events for keys that change.', answer: events },
  'POST /keys/turn': {
    summary: 'An event when it is the turn of a client to change some keys.',
    answer: events,
  },
  'POST /commands': { summary: 'Runs Redis commands.', answer: z.object({ replies: z.array(z.unknown()) }) },
  'GET /commands': { summary: 'The Redis commands that there are.' },
  'GET /ring': { summary: 'The addresses of the replicas of each partition, for clients.' },
  'GET /user': { summary: 'Who asks, and what that user may do.' },
  'POST /messages': {
    summary: 'Sends a message to all who subscribe to a channel.',
    query: z.object({ channel: z.string() }),
    body: bytes,
    answer: z.object({ delivered: z.int() }),
  },
  'GET /messages': {
    summary: 'The messages of channels, as events.',
    query: z.object({ channel: text, pattern: text }),
    answer: events,
  },
  'POST /redis': { summary: 'Runs a Redis command, as @upstash/redis sends it.', answer: result },
  'POST /redis/pipeline': { summary: 'Runs several Redis commands.', answer: results },
  'POST /redis/multi-exec': { summary: 'Runs several Redis commands in one step.', answer: results },
  'GET /redis/*': { summary: 'Runs the Redis command in the path.', answer: result },
  'POST /redis/*': {
    summary: 'Runs the Redis command in the path, with the body as its last word.',
    body: bytes,
    isBodyOptional: true,
    answer: result,
  },
  'PUT /redis/*': {
    summary: 'Runs the Redis command in the path, with the body as its last word.',
    body: bytes,
    isBodyOptional: true,
    answer: result,
  },
  'GET /redis/subscribe/*': {
    summary: 'The messages of channels, as @upstash/redis reads them.',
    answer: events,
  },
  'POST /redis/subscribe/*': {
    summary: 'The messages of channels, as @upstash/redis reads them.',
    answer: events,
  },
  'GET /redis/psubscribe/*': {
    summary: 'The messages of channels that match patterns, as @upstash/redis reads them.',
    answer: events,
  },
  'POST /redis/psubscribe/*': {
    summary: 'The messages of channels that match patterns, as @upstash/redis reads them.',
    answer: events,
  },
  'GET /cluster': { summary: 'The members and how they are.' },
  'GET /cluster/plan': { summary: 'What the noted wishes would move.' },
  'POST /cluster/members': { summary: 'Takes in members that own nothing yet.', status: 202 },
  'POST /cluster/wishes': {
    summary: 'Notes what shall become of members.',
    status: 202,
  },
  'POST /cluster/apply': { summary: 'Begins what the plan shows.', status: 202 },
  'POST /cluster/give-up': { summary: 'Goes on without lost members.', status: 202 },
  'POST /cluster/cancel': {
    summary: 'Forgets the wishes, and goes back.',
    status: 202,
  },
  'POST /cluster/settings': { summary: 'Changes settings that all nodes share.', status: 202 },
  'POST /cluster/upgrade': { summary: 'Raises the level of the cluster.', status: 202 },
  'GET /cluster/regions': { summary: 'The regions and how far they are behind.' },
  'POST /cluster/regions': { summary: 'Meets another region.', status: 202 },
  'POST /cluster/regions/remove': { summary: 'Knows a region no more.', status: 202 },
  'POST /internal/get': { summary: 'This node’s own record of a key.' },
  'POST /internal/put': { summary: 'Merges a record into this node’s store.', answer: page },
  'POST /internal/keys': { summary: 'A page of this node’s own keys with their versions.', answer: page },
  'GET /debug/why': {
    summary: 'Where the copies of a key are, and how they came there.',
    query: key,
  },
  'GET /debug/ring': { summary: 'Who owns how much, or a key.', query: key },
  'GET /debug/load': { summary: 'Requests that run and wait.' },
  'GET /debug/hints': { summary: 'Writes that wait for other nodes.' },
  'GET /debug/ae': { summary: 'Differences between owners.' },
  'GET /debug/floor': { summary: 'Up to when deletes are forgotten.' },
  'GET /debug/persist': { summary: 'The store on the disk.' },
  'GET /debug/peers': { summary: 'The other nodes as this one sees them.' },
  'GET /debug/figures': { summary: 'The figures of this node for the console.' },
  'GET /debug/cluster': { summary: 'The figures of all nodes for the console.' },
  'GET /debug/requests': { summary: 'Requests that failed, or took long.', query: z.object(ofNode) },
  'GET /debug/repair': { summary: 'How far a repair is.' },
  'POST /debug/repair': {
    summary: 'Compares this node with the other owners.',
    status: 202,
  },
  'GET /debug/scrub': { summary: 'How far a scrub is.' },
  'POST /debug/scrub': { summary: 'Reads all that is stored again.', status: 202 },
  'GET /debug/compact': { summary: 'How far a compaction is.' },
  'POST /debug/compact': { summary: 'Frees superseded versions.', status: 202 },
  'GET /debug/backup': { summary: 'How far a copy of the store is.' },
  'POST /debug/backup': {
    summary: 'Copies the store.',
    query: z.object({ moment: text }),
    status: 202,
  },
  'DELETE /debug/backup': { summary: 'Removes a copy.', query: z.object({ copy: z.string() }), status: 204 },
  'POST /debug/backup/moment': {
    summary: 'Has the copies of several nodes end at one moment.',
    query: z.object({ hold_ms: text }),
  },
  'POST /debug/backup/done': {
    summary: 'Notes that a backup of the whole cluster is finished.',
    status: 204,
  },
  'GET /debug/backup/file': {
    summary: 'A piece of a file of a copy.',
    query: z.object({ copy: z.string(), path: z.string(), from: z.string() }),
    answer: bytes,
  },
};
