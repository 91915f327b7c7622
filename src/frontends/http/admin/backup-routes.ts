/**
 * Routes that copy this node's store, for `mini-dynamo backup`.
 *
 *   POST   /debug/backup                         starts a copy. With `?moment=common`, all nodes' copies end at a consistent cut
 *                                                (consistent-cut.ts)
 *   GET    /debug/backup                         reports the copy's progress and files
 *   GET    /debug/backup/file?copy=&path=&from=  reads a chunk of one file; empty at end of file
 *   DELETE /debug/backup?copy=                   removes the copy
 *   POST   /debug/backup/done                    records the time of a finished cluster backup, for `/metrics`
 *
 * A copy includes all writes acknowledged before it was requested.
 */

import * as z from 'zod';
import { toCliRecord } from '../../../core/ring/cluster-record-json.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import { supportsCoordinatedBackup } from '../../../replica/transactions/ledger-freeze.ts';
import { checkedInput, nothing } from '../checked-input.ts';
import { CommonMoment, momentRequests } from './consistent-cut.ts';
import { MaintenanceJob } from './maintenance-job.ts';
import { jobJson } from './maintenance-routes.ts';
import { json, route, routeWithBody, type Route } from '../route.ts';

interface CopyOfStore {
  readonly name: string;
  readonly folder: string;
  readonly files: readonly { readonly path: string; readonly bytes: number }[];
}

/** Manages the backup copies in the node's data directory. */
export interface CopiesOfStore {
  make(copyTo: (path: string) => Promise<void>): Promise<CopyOfStore>;
  read(name: string, path: string, from: number): Promise<Uint8Array>;
  remove(name: string): Promise<void>;
  noteBackup(wallMs: number): Promise<void>;
}

const momentBody = z.strictObject({ to: z.enum(momentRequests) });
const momentQuery = z.object({
  hold_ms: z
    .string()
    .regex(/^[0-9]{1,9}$/)
    .transform(Number)
    .optional(),
});
const copyQuery = z.strictObject({ copy: z.string() });
const fileQuery = z.strictObject({
  copy: z.string(),
  path: z.string(),
  from: z.string().regex(/^[0-9]{1,15}$/),
});

export function backupRoutes(node: NodeApi, copies: CopiesOfStore): readonly Route[] {
  const job = new MaintenanceJob<CopyOfStore>('backup copy');
  const { operator } = node;
  const moment = supportsCoordinatedBackup(operator) ? new CommonMoment(operator) : undefined;
  const copyJson = ({ name, folder, files }: CopyOfStore): Record<string, unknown> => ({
    copy: name,
    folder,
    files,
    id: node.id,
    replicas: node.ring().quorum.n,
    level: node.members.record.level,
    record: toCliRecord(node.members.record),
  });
  return [
    route('GET /debug/backup', 'admin', () => json(jobJson(job, copyJson))),
    routeWithBody('POST /debug/backup', 'admin', nothing, ({ query }) => {
      const common = fieldsOf(query)['moment'] === 'common' ? moment : undefined;
      job.begin(() => copies.make((path) => common?.copyTo(path) ?? operator.backup(path)));
      return json(jobJson(job, copyJson), 202);
    }),
    routeWithBody('POST /debug/backup/moment', 'admin', momentBody, async ({ body: { to }, query }) => {
      const { hold_ms: holdMs } = checkedInput(momentQuery, fieldsOf(query));
      return json({ is: (await moment?.take(to, holdMs)) === true });
    }),
    routeWithBody('POST /debug/backup/done', 'admin', nothing, async () => {
      await copies.noteBackup(Date.now());
      return { status: 204 };
    }),
    route('DELETE /debug/backup', 'admin', async ({ query }) => {
      await copies.remove(checkedInput(copyQuery, fieldsOf(query)).copy);
      return { status: 204 };
    }),
    route('GET /debug/backup/file', 'admin', async ({ query }) => {
      const { copy, path, from } = checkedInput(fileQuery, fieldsOf(query));
      return { type: 'application/octet-stream', body: await copies.read(copy, path, Number(from)) };
    }),
  ];
}

function fieldsOf(query: string): Readonly<Record<string, string>> {
  return Object.fromEntries(new URLSearchParams(query));
}
