/**
 * The response schema of each route. `/openapi.json` publishes the schemas, and the CLI parses responses with them.
 *
 * A schema lists the fields that programs may rely on; debug routes return additional fields.
 */

import * as z from 'zod';

import {
  clusterSchema,
  clusterSettingsSchema,
  jobSchema,
  keysSchema,
  levelSchema,
  planSchema,
  safeToStopSchema,
  versionSchema,
  whySchema,
} from './response-schemas.ts';
import {
  keyInfoSchema,
  activitySchema,
  cachesSchema,
  clusterStatsSchema,
  commandsSchema,
  statsSchema,
  requestsSchema,
  treeSchema,
  userSchema,
} from './console-schemas.ts';
import { nodeTrafficSchema, tasksSchema, trafficSchema } from './traffic-schemas.ts';
import { offerFields } from './region-offer-schema.ts';
import { antiEntropySchema, floorSchema, hintsSchema, loadSchema, peersSchema } from './debug-schemas.ts';
import { partitionerNames } from '../core/ring/partitioner.ts';

/** A measure of replication lag; null until the region has reported it. */
const lagSchema = z.number().nullable();
const regionsSchema = z.object({
  here: z.string().nullable(),
  home: z.string().nullable(),
  others: z.array(
    z.object({
      name: z.string(),
      nodes: z.array(z.string()),
      up: z.array(z.string()),
      silent_ms: z.number().nullable(),
      problem: z.string(),
      has_all: z.boolean(),
      behind_ms: lagSchema,
      behind_partitions: lagSchema,
      lag_ms: lagSchema,
      lag_partitions: lagSchema,
      clock_ahead_ms: z.number(),
    }),
  ),
  offer: z.object(offerFields),
  has_keys: z.boolean(),
  has_new_writes: z.boolean(),
  is_authoritative: z.boolean().optional(),
  unknown_nodes: z.array(z.string()).optional(),
});

const jobProgressSchema = z.looseObject(jobSchema.shape);

export const responseTable = {
  'GET /ready': z.object({ ready: z.boolean(), read: z.boolean(), write: z.boolean(), message: z.string() }),
  'GET /spare': safeToStopSchema,
  'GET /user': userSchema,
  'GET /ring': z.object({
    cluster_id: z.string().nullable(),
    self: z.number(),
    addresses: z.array(z.string()),
    replicas: z.array(z.array(z.number())),
    groups: z.array(z.string()),
    partitioner: z.enum(partitionerNames).default('murmur3'),
  }),
  'GET /keys': keysSchema,
  'GET /keys/tree': treeSchema,
  'POST /keys/about': keyInfoSchema,
  'GET /keys/activity': activitySchema,
  'GET /commands': commandsSchema,
  'GET /cluster': clusterSchema,
  'GET /cluster/plan': planSchema,
  'GET /cluster/regions': regionsSchema,
  'POST /cluster/apply': versionSchema,
  'POST /cluster/cancel': versionSchema,
  'POST /cluster/give-up': versionSchema,
  'POST /cluster/members': z.object({
    settings: z.record(z.string(), z.unknown()),
    record: z.unknown(),
    needs_nodes_file: z.boolean(),
  }),
  'POST /cluster/regions': versionSchema,
  'POST /cluster/regions/remove': versionSchema,
  'POST /cluster/settings': clusterSettingsSchema.extend(cachesSchema.shape),
  'POST /cluster/upgrade': levelSchema,
  'POST /cluster/wishes': versionSchema,
  'GET /debug/ae': antiEntropySchema.extend({
    total_pulled: z.number(),
    owners: z.array(
      antiEntropySchema.shape.owners.element.extend({ sent_bytes: z.number(), received_bytes: z.number() }),
    ),
  }),
  'GET /debug/backup': jobProgressSchema,
  'POST /debug/backup': jobSchema,
  'POST /debug/backup/moment': z.object({ is: z.boolean() }),
  'GET /debug/cluster': clusterStatsSchema,
  'GET /debug/deleted-keys': z.object({
    keys: z
      .array(z.object({ key: z.string().optional(), key_base64: z.string().optional(), ts: z.number() }))
      .nullable(),
    cursor: z.string().nullable(),
  }),
  'GET /debug/figures': statsSchema,
  'GET /debug/compact': jobProgressSchema,
  'POST /debug/compact': jobSchema,
  'GET /debug/floor': floorSchema,
  'GET /debug/hints': hintsSchema,
  'GET /debug/load': loadSchema,
  'GET /debug/peers': peersSchema,
  'GET /debug/tasks': tasksSchema,
  'GET /debug/persist': cachesSchema.extend({
    keys: z.number(),
    wal_bytes: z.number(),
    redis_files: z.array(z.string()).optional(),
    /** compat(0.12.0): absent from the replies of that release. */
    history: z.object({ start_ms: z.number().nullable(), now_ms: z.number(), bytes: z.number() }).optional(),
  }),
  'GET /debug/repair': jobProgressSchema,
  'POST /debug/repair': jobSchema,
  'GET /debug/requests': requestsSchema,
  'GET /debug/traffic': trafficSchema,
  'GET /debug/traffic/node': nodeTrafficSchema,
  'GET /debug/ring': z.object({
    epoch: z.number(),
    founding: z.number(),
    cluster_id: z.string().nullable().default(null),
    quorum: z.object({ n: z.number(), r: z.number(), w: z.number() }).optional(),
    /** The copies of each key, with those that are being added. */
    replicas: z.number().optional(),
    partitions_per_node: z.record(z.string(), z.number()),
    /** Removed members that may still return to hand off records that no other node has. */
    removed: z.array(z.string()).default([]),
    /** The replicas and fallback nodes of the key given in the query. */
    key: z.object({ owners: z.array(z.string()), fallbacks: z.array(z.string()) }).optional(),
  }),
  'GET /debug/scrub': jobProgressSchema,
  'POST /debug/scrub': jobSchema,
  'GET /debug/why': whySchema,
  'POST /internal/get': z.discriminatedUnion('found', [
    z.object({ found: z.literal(false) }),
    z.object({ found: z.literal(true), record: z.object({ value: z.string(), deleted: z.boolean() }) }),
  ]),
} as const;
