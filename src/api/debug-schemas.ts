/** The replies of the debug routes that `mini-dynamo status` reads. */

import * as z from 'zod';

export const antiEntropySchema = z.object({
  enabled: z.boolean(),
  level: z.boolean(),
  evidence: z.object({
    complete: z.boolean(),
    cause: z.string().nullable(),
    incomplete_partitions: z.number(),
  }),
  owners: z.array(
    z.object({
      id: z.string(),
      level: z.boolean(),
      last_compared_ms: z.number().nullable(),
      unfinished: z.number(),
      ahead: z.number(),
      last_error: z.string(),
    }),
  ),
  foreign: z.object({ records: z.number(), hints: z.number().default(0), last_error: z.string() }).optional(),
  unreadable: z
    .object({
      count: z.number(),
      keys: z.array(z.object({ key: z.string().optional(), reason: z.string() })),
    })
    .optional(),
});
export type AntiEntropyPage = z.infer<typeof antiEntropySchema>;

export const floorSchema = z.object({
  partitions: z.array(z.object({ partition: z.number(), floor_ms: z.number(), reason: z.string() })),
  blocking_keys: z
    .array(
      z.object({
        key: z.string().optional(),
        key_base64: z.string().optional(),
        kind: z.string(),
        peer: z.string(),
        code: z.string(),
        blocked_ms: z.number(),
      }),
    )
    .optional(),
});
export type FloorPage = z.infer<typeof floorSchema>;

export const hintsSchema = z.object({ count: z.number(), last_error: z.string() });

const fileSettingsSchema = z.object({
  path: z.string(),
  values: z.record(z.string(), z.string()),
  /** compat(0.12.0): that release reports the quorum settings that its file leaves out here, and not in `values`. */
  defaults: z.record(z.string(), z.string()).optional(),
});
/** The nodes file or `joined.json` of a node, and what it set when the node started. Each value is JSON. */
export type FileSettings = z.infer<typeof fileSettingsSchema>;

export const peersSchema = z.object({
  id: z.string(),
  tls: z.object({ mode: z.string(), certificate_expires_ms: z.number() }).nullable(),
  client_tls: z.object({ certificate_expires_ms: z.number() }).nullish(),
  /** See `digestUsers`; null if authentication is off. */
  users_digest: z.string().nullish(),
  /** Absent for a node without a file. */
  settings: fileSettingsSchema.optional(),
  peers: z.array(
    z.object({
      id: z.string(),
      up: z.boolean(),
      encrypted: z.boolean(),
      /** The time since the peer was last heard; null if it never was. */
      silent_ms: z.number().nullish(),
    }),
  ),
});
export type PeersPage = z.infer<typeof peersSchema>;

export const loadSchema = z.object({
  limit: z.number(),
  queued: z.number(),
  oldest_ms: z.number(),
  refused_late: z.number(),
  refused_full: z.number(),
});
export type LoadPage = z.infer<typeof loadSchema>;
