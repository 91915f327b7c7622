/**
 * Schemas of JSON responses. The CLI parses responses with them, and `/openapi.json` publishes them.
 */

import * as z from 'zod';

const stagedChangeSchema = z
  .object({
    go: z.enum(['leave', 'remove']).optional(),
    replaced_by: z.string().optional(),
    weight: z.number().optional(),
    zone: z.string().optional(),
  })
  .nullable();

const memberSchema = z.object({
  id: z.string(),
  /** The id of the member's node. It differs from `id` only if the member is one of several workers on that node. */
  node: z.string(),
  clients: z.string(),
  zone: z.string(),
  weight: z.number(),
  wish: stagedChangeSchema,
  owns: z.number(),
  will_own: z.number(),
  up: z.boolean(),
  silent_ms: z.number().nullable(),
  heard_by: z.array(z.string()),
  to_fetch: z.number(),
  gains: z.number(),
  /**
   * The member's release (`program`) and the highest compatibility level that it supports (`speaks`). Both are null if unknown, for example
   * while the member is down.
   */
  program: z.string().nullable(),
  speaks: z.number().nullable(),
});

const removedSchema = z.object({
  id: z.string(),
  node: z.string(),
  up: z.boolean(),
  silent_ms: z.number().nullable(),
  to_hand_over: z.number().nullable(),
});

/** The cluster-wide settings. */
const settingsFields = {
  settings: z.object({
    siblings: z.array(z.union([z.string(), z.object({ prefix: z.string(), redis: z.string() })])),
    groups: z.array(z.string()),
  }),
  /** The names of the settings that have been set cluster-wide, in the replicated cluster record. */
  settings_agreed: z.array(z.string()),
  /** Key prefixes that have their own home region. */
  homes: z.array(z.object({ prefix: z.string(), home: z.string(), is_open: z.boolean() })),
  /**
   * Key groups whose migration is unfinished. Keys written before the group was created may
   * still be stored separately.
   */
  groups_taking_in: z.array(z.string()),
};
export const clusterSettingsSchema = z.object(settingsFields);
export type ClusterSettingsPage = z.infer<typeof clusterSettingsSchema>;

export const clusterSchema = z.object({
  ...settingsFields,
  version: z.number(),
  /** Null until the cluster has an id. */
  cluster_id: z.string().nullable(),
  level: z.number(),
  changing: z.boolean(),
  members: z.array(memberSchema),
  /** Removed members that may return. */
  removed: z.array(removedSchema),
  record: z.unknown(),
});
export type ClusterPage = z.infer<typeof clusterSchema>;

export const planSchema = z.object({
  version: z.number(),
  changing: z.boolean(),
  moving: z.number(),
  copies: z.number(),
  bytes: z.number().nullable(),
  members: z.array(
    z.object({
      id: z.string(),
      node: z.string(),
      owns: z.number(),
      will_own: z.number(),
      wish: stagedChangeSchema,
    }),
  ),
  endangered: z.array(z.number()),
  crowded: z.number(),
  /** The copies of each key under the plan. */
  replicas: z.number().optional(),
});
export type PlanPage = z.infer<typeof planSchema>;

export const versionSchema = z.object({ version: z.number() });
export const levelSchema = z.object({ level: z.number() });

/** An ordered listing has these fields. One with `versions=true` has only the last two. */
const listedValueSchema = z
  .object({
    value: z.string(),
    value_base64: z.string(),
    content_type: z.string(),
    stored_type: z.string(),
    etag: z.string(),
    expires_at: z.int(),
    /** The keys of a key group share it. */
    record_version: z.string(),
  })
  .partial();

export const keysSchema = z.object({
  keys: z.array(
    z.union([
      listedValueSchema.extend({ key: z.string() }),
      listedValueSchema.extend({ key_base64: z.string() }),
    ]),
  ),
  cursor: z.string().nullable(),
  /** Set if the user's permissions may hide some keys from the listing. */
  partial: z.literal(true).optional(),
});

/** Whether the cluster can tolerate stopping this node now. */
export const safeToStopSchema = z.object({
  spare: z.boolean(),
  /** False if waiting will not make it safe to stop the node. */
  possible: z.boolean(),
  waiting_for: z.array(z.string()),
  /** Present if atomic updates fail without this node, which `spare` ignores. */
  warning: z.string().optional(),
  /** Present if the node has stepped down as limping. No other node is safe to stop before it. */
  limping: z.boolean().optional(),
});

/** A long-running maintenance task. */
export const jobSchema = z.object({ number: z.int(), state: z.string(), error: z.string() });

const storedVersionSchema = z.looseObject({
  ts: z.number(),
  counter: z.number(),
  writer_id: z.string(),
  actor: z.string(),
  deleted: z.boolean(),
  expires_at_ms: z.number().optional(),
  expired: z.boolean().optional(),
  checksum: z.string(),
  bytes: z.number(),
  newest: z.boolean(),
  arrived: z.object({ path: z.string(), from: z.string(), ago_ms: z.number() }).nullable(),
});
const copySchema = storedVersionSchema.extend({ siblings: z.array(storedVersionSchema).optional() });

export const whySchema = z.looseObject({
  /** The key group that contains the key, if any. */
  group: z.string().nullish(),
  token: z.string(),
  partition: z.number(),
  level: z.boolean(),
  newest: z
    .looseObject({ ts: z.number(), counter: z.number(), actor: z.string(), writer_id: z.string() })
    .nullable(),
  /** The collection's type and size. */
  collection: z.object({ type: z.string(), elements: z.number(), bytes: z.number() }).nullish(),
  owners: z.array(z.string()),
  fallbacks: z.array(z.string()),
  nodes: z.array(
    z.looseObject({
      id: z.string(),
      role: z.string(),
      state: z.string(),
      message: z.string(),
      witness: z.boolean().nullable(),
      failure: z.string().nullable(),
      copy: copySchema.nullable(),
    }),
  ),
  hints: z.array(copySchema.extend({ holder: z.string(), target: z.string() })),
});
