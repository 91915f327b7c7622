/**
 * The schema of the results file. The file holds every run of every data point, so that readers can verify the numbers in the report.
 *
 * A section is measured in one go and replaced as a whole. Sections may be measured on different days, so each records its date and commit.
 */

import * as z from 'zod';

/** The format version. Increment it when the meaning of a field changes. Files with different versions cannot be merged. */
export const resultsFormat = 1;

const latencySchema = z.strictObject({
  p50: z.number(),
  p90: z.number(),
  p99: z.number(),
  p999: z.number(),
  max: z.number(),
});

/** One run. A field is null if it cannot be measured on this machine or for this server. */
export const runSchema = z.strictObject({
  round: z.int().min(0),
  durationMs: z.number(),
  operations: z.int().min(0),
  operationsPerSecond: z.number(),
  /** The latency of all operations. In a closed loop it understates stalls, because clients send no new requests while they wait. */
  latencyMs: latencySchema,
  latencyMsByKind: z.record(z.string(), latencySchema).optional(),
  /** The number of failed operations, by reason. */
  problems: z.record(z.string(), z.int()),
  /** The number of conditional writes that were rejected because another client had written the key first. */
  conflicts: z.int().optional(),
  entriesPerScan: z.number().optional(),
  /** The rate at which operations were scheduled (open loop only). Latency is then measured from each scheduled start time. */
  offeredPerSecond: z.number().optional(),
  /** How far behind schedule the load generator itself was when it started operations. */
  latenessMs: latencySchema.optional(),
  /** The maximum number of operations that waited for a free connection. */
  backlogMax: z.int().optional(),
  /** This and the following costs are averaged over all operations, including the warm-up. */
  serverCpuMsPer1000: z.number().nullable(),
  loaderCpuMsPer1000: z.number(),
  /** The average number of cores that other programs used during the run. */
  neighbourCores: z.number().nullable(),
  clientBytesPerOperation: z.number(),
  peerBytesPerOperation: z.number().nullable(),
  diskBytesPerOperation: z.number().nullable(),
});

/** A server's memory and disk usage, measured once per key count. */
const footprintSchema = z.strictObject({
  residentBytes: z.number().nullable(),
  /** Resident memory before the keys were loaded, but after a warm-up with 1,000 keys. */
  baseResidentBytes: z.number().nullable(),
  diskBytes: z.number().nullable(),
  fillSeconds: z.number(),
});

export const pointSchema = z.strictObject({
  server: z.string(),
  /** The operation: a YCSB workload letter, `PUT`, `GET`, or a command. */
  operation: z.string(),
  /** The point's x value: connections, keys, bytes, nodes or a fraction of capacity, depending on the section. 0 if there is no x axis. */
  at: z.number(),
  runs: z.array(runSchema),
  footprint: footprintSchema.optional(),
});

/** The sections whose figures the manual publishes. The others explore many loads in short runs. */
export const publishedSections = ['headline', 'counters', 'queues', 'web', 'compaction'] as const;

export const sectionNames = [
  'workloads',
  'latency',
  'concurrency',
  'distribution',
  'sizes',
  'pipelining',
  'keys',
  'nodes',
  // These leave different keys on each server, which would skew the scans of YCSB.
  ...publishedSections,
] as const;

const sectionSchema = z.strictObject({
  measuredAt: z.iso.datetime(),
  commit: z.string(),
  profile: z.string(),
  /** Human-readable settings that apply to all points in the section. */
  settings: z.record(z.string(), z.string()),
  points: z.array(pointSchema),
});

export const resultsSchema = z.strictObject({
  format: z.literal(resultsFormat),
  machine: z.strictObject({
    cpu: z.string(),
    cores: z.int(),
    memoryBytes: z.number(),
    system: z.string(),
    node: z.string(),
    /** The time to write and fsync one page in the temporary folder, in microseconds. */
    syncUs: z.strictObject({ p50: z.number(), p99: z.number() }),
  }),
  servers: z.array(
    z.strictObject({ id: z.string(), name: z.string(), about: z.string(), version: z.string() }),
  ),
  /** Servers that were not measured, and why. */
  skipped: z.array(z.strictObject({ name: z.string(), reason: z.string() })),
  sections: z.partialRecord(z.enum(sectionNames), sectionSchema),
});

export type Latency = z.infer<typeof latencySchema>;
export type Run = z.infer<typeof runSchema>;
export type Point = z.infer<typeof pointSchema>;
export type Footprint = z.infer<typeof footprintSchema>;
export type Section = z.infer<typeof sectionSchema>;
export type SectionName = (typeof sectionNames)[number];
export type Results = z.infer<typeof resultsSchema>;
