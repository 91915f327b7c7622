/**
 * Routes that copy this node's store, for `mini-dynamo backup`.
 *
 *   POST   /debug/backup                         starts a copy. With `?moment=common`, all nodes' copies end at a consistent cut
 *                                                (consistent-cut.ts). With `past` in the body, it copies some keys as they were
 *   GET    /debug/backup                         reports the copy's progress and files
 *   GET    /debug/backup/file?copy=&path=&from=  reads a chunk of one file; empty at end of file
 *   DELETE /debug/backup?copy=                   removes the copy
 *   POST   /debug/backup/done                    records the time of a finished cluster backup, for `/metrics`
 *
 * A copy includes all writes acknowledged before it was requested.
 */

import * as z from 'zod';
import { toCliRecord } from '../../core/cluster/cluster-record-json.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { validateInput, emptyBodySchema } from '../validate-input.ts';
import { ConsistentCut, cutRequests } from './consistent-cut.ts';
import { MaintenanceJob } from './maintenance-job.ts';
import { jobJson } from './maintenance-routes.ts';
import { json, route, routeWithBody, type Route } from '../route.ts';

interface BackupCopy {
  readonly name: string;
  readonly folder: string;
  readonly files: readonly { readonly path: string; readonly bytes: number }[];
}

interface FinishedCopy extends BackupCopy {
  /** True if the node had lost data when the copy began, so that the copy may lack acknowledged writes. */
  readonly isRebuilding: boolean;
  /** Whether the copy may lack data of a partition that the current cluster record says this node owns. */
  readonly isFetching: () => boolean;
}

/** Manages the backup copies in the node's data directory. */
export interface BackupCopyStore {
  create(copyTo: (path: string) => Promise<void>): Promise<BackupCopy>;
  read(name: string, path: string, from: number): Promise<Uint8Array>;
  remove(name: string): Promise<void>;
  recordBackup(wallMs: number): Promise<void>;
}

const copyBodySchema = z.strictObject({
  past: z.strictObject({ as_of_ms: z.int().min(0), prefixes: z.array(z.string()) }).optional(),
});
const cutBodySchema = z.strictObject({ to: z.enum(cutRequests) });
const cutQuerySchema = z.object({
  hold_ms: z
    .string()
    .regex(/^[0-9]{1,9}$/)
    .transform(Number)
    .optional(),
});
const copyQuerySchema = z.strictObject({ copy: z.string() });
const fileQuerySchema = z.strictObject({
  copy: z.string(),
  path: z.string(),
  from: z.string().regex(/^[0-9]{1,15}$/),
});

export function backupRoutes(node: NodeApi, copyStore: BackupCopyStore): readonly Route[] {
  const job = new MaintenanceJob<FinishedCopy>('backup copy');
  const { operator } = node;
  const consistentCut = new ConsistentCut(operator);
  const copyJson = ({
    name,
    folder,
    files,
    isRebuilding,
    isFetching,
  }: FinishedCopy): Record<string, unknown> => ({
    copy: name,
    folder,
    files,
    rebuilding: isRebuilding,
    fetching: isFetching(),
    id: node.id,
    replicas: node.ring().quorum.n,
    level: node.members.record.level,
    record: toCliRecord(node.members.record),
  });
  return [
    route('GET /debug/backup', 'admin', () => json(jobJson(job, copyJson))),
    routeWithBody('POST /debug/backup', 'admin', copyBodySchema, ({ body: { past }, query }) => {
      const activeCut = parseQuery(query)['moment'] === 'common' ? consistentCut : undefined;
      const { lossReason } = node.storage();
      const isFetching = watchFetching(node);
      const copyTo = (path: string): Promise<void> =>
        past === undefined
          ? (activeCut?.copyTo(path) ?? operator.backup(path))
          : operator.copyPast(path, {
              asOfMs: past.as_of_ms,
              prefixes: past.prefixes.map((prefix) => Buffer.from(prefix)),
            });
      job.start(async () => ({
        ...(await copyStore.create(copyTo)),
        isRebuilding: lossReason !== false && lossReason !== 'fresh',
        isFetching,
      }));
      return json(jobJson(job, copyJson), 202);
    }),
    routeWithBody('POST /debug/backup/moment', 'admin', cutBodySchema, async ({ body: { to }, query }) => {
      const { hold_ms: holdMs } = validateInput(cutQuerySchema, parseQuery(query));
      return json({ is: await consistentCut.handleRequest(to, holdMs) });
    }),
    routeWithBody('POST /debug/backup/done', 'admin', emptyBodySchema, async () => {
      await copyStore.recordBackup(Date.now());
      return { status: 204 };
    }),
    route('DELETE /debug/backup', 'admin', async ({ query }) => {
      await copyStore.remove(validateInput(copyQuerySchema, parseQuery(query)).copy);
      return { status: 204 };
    }),
    route('GET /debug/backup/file', 'admin', async ({ query }) => {
      const { copy, path, from } = validateInput(fileQuerySchema, parseQuery(query));
      return { type: 'application/octet-stream', body: await copyStore.read(copy, path, Number(from)) };
    }),
  ];
}

function parseQuery(query: string): Readonly<Record<string, string>> {
  return Object.fromEntries(new URLSearchParams(query));
}

/** Partitions that are moving to this node count only once the move has ended. Until then the record names their former owners. */
function watchFetching(node: NodeApi): () => boolean {
  if (!node.isFullyAuthoritative) return () => true;
  if (node.antiEntropy().authorityGap === undefined) return () => false;
  const owners = JSON.stringify(node.members.record.owners);
  return () => JSON.stringify(node.members.record.owners) !== owners;
}
