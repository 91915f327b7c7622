/**
 * Troubleshooting routes: recent failed and slow requests, and recent activity on one key.
 *
 * Clients may use any node, so each route collects data from all nodes. With `?of=node`, it returns only this node's data.
 */

import type * as z from 'zod';
import { badRequest, StoreError } from '../../core/errors.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { Access } from '../../serving/access/access.ts';
import type { RequestHistory } from '../../serving/recent/request-history.ts';
import { checkKeyLength, decodeBase64, encodeBase64 } from '../../values/json-key.ts';
import { peerPageWaitMs, type PeerHttpClient } from './cluster-routes.ts';
import {
  activitySchema,
  requestsSchema,
  type ActivityPage,
  type RequestsPage,
  type UserPage,
} from '../../api/console-schemas.ts';
import { isAnnouncement, toolHeader } from '../../api/tool-announcement.ts';
import { mergeRequestPages, buildRequestsPage } from '../../diagnosis/recent-requests-json.ts';
import { parseQueryFields } from '../query-fields.ts';
import { json, route, type Route } from '../route.ts';

interface RecentRoutesOptions {
  readonly node: NodeApi;
  readonly history: RequestHistory;
  readonly peerClient: PeerHttpClient;
  readonly access: Access;
}

export function recentRoutes({ node, history, peerClient, access }: RecentRoutesOptions): readonly Route[] {
  /** Fetches a path from all other members that are up, and returns the valid responses by node id. */
  async function fetchFromPeers<Schema extends z.ZodType>(
    path: string,
    authorization: string | undefined,
    schema: Schema,
  ): Promise<ReadonlyMap<string, z.infer<Schema>>> {
    const livePeers = node.peers().filter((peer) => peer.up);
    const pages = await Promise.all(
      livePeers.map(({ id }) =>
        peerClient.fetchJson(id, path, authorization, peerPageWaitMs).catch(() => undefined),
      ),
    );
    return new Map(
      livePeers.flatMap(({ id }, index) => {
        const { success, data } = schema.safeParse(pages[index]);
        return success ? [[id, data] as const] : [];
      }),
    );
  }

  return [
    route('GET /debug/requests', 'user', async ({ query, exchange: { user, requestHeaders } }) => {
      const isLocalOnly = isLocalScope(parseQueryFields(query, ['of']).of);
      const local = { ...buildRequestsPage(node, history, user), running_ms: Math.round(performance.now()) };
      if (isLocalOnly) return json(local);
      const pages = await fetchFromPeers(
        '/debug/requests?of=node',
        requestHeaders.authorization,
        requestsSchema,
      );
      const unreported = node.peers().flatMap(({ id }) => (pages.has(id) ? [] : id));
      return json({ ...mergeRequestPages([local, ...pages.values()]), unreported } satisfies RequestsPage);
    }),
    route('GET /keys/activity', 'user', async ({ query, exchange }) => {
      const { user, requestHeaders, remoteAddress } = exchange;
      const fields = parseQueryFields(query, ['of', 'key', 'key_base64', 'window', 'name', 'changed']);
      const key = parseKeyQuery(fields);
      if (user?.mayRead(key) === false)
        throw new StoreError('PERMISSION_DENIED', `${user.name} may not read this key`);
      const { window = 'none', name = remoteAddress, changed = '' } = decodeFields(fields);
      const viewer = { window, name: user?.name ?? name, hasChanged: changed === 'yes' };
      const local = activityPage(node, history, key, viewer);
      if (isLocalScope(fields.of)) return json(local);
      const peerQuery = new URLSearchParams({
        of: 'node',
        key_base64: encodeBase64(key),
        window,
        name: viewer.name,
        changed,
      });
      const path = `/keys/activity?${peerQuery.toString().replaceAll('+', '%20')}`;
      const pages = await fetchFromPeers(path, requestHeaders.authorization, activitySchema);
      return json({ ...mergeActivity([local, ...pages.values()]), may_write: user?.mayWrite(key) !== false });
    }),
    route('GET /user', 'user', ({ exchange: { user, requestHeaders, remoteAddress: address } }) => {
      const tool = requestHeaders[toolHeader];
      if (isAnnouncement(tool))
        access.audit.record({ user: user?.name, address, action: `mini-dynamo ${tool}` });
      return json({
        name: user?.name ?? null,
        admin: user?.isAdmin !== false,
        monitor: user?.isMonitor !== false,
        reads_all: user?.mayReadAll !== false,
        read_prefixes: user?.readPrefixes.map((prefix) => Buffer.from(prefix).toString()) ?? [''],
        ...(user?.databases && { databases: [...user.databases] }),
        writes: user?.mayWriteAny !== false,
      } satisfies UserPage);
    }),
  ];
}

function activityPage(
  { id: node, partitioner }: Pick<NodeApi, 'id' | 'partitioner'>,
  { activity }: RequestHistory,
  key: Uint8Array,
  viewer: Parameters<RequestHistory['activity']['watch']>[1],
): ActivityPage {
  const { changes, viewers } = activity.watch(key, viewer);
  const writer = activity.findWriter(partitioner.tokenOf(key));
  return {
    writer: writer === undefined ? null : { node, at: writer.atMs, client: writer.client, request: '' },
    changes: changes.map(({ client, atMs, args }) => ({ node, at: atMs, client, request: args.join(' ') })),
    viewers: viewers.map(({ window, name, hasChanged }) => ({ window, name, has_changed: hasChanged })),
  };
}

function mergeActivity(pages: readonly ActivityPage[]): ActivityPage {
  const newestFirst = (changes: ActivityPage['changes']): ActivityPage['changes'] =>
    changes.sort((left, right) => right.at - left.at);
  const viewers = new Map(pages.flatMap((page) => page.viewers).map((viewer) => [viewer.window, viewer]));
  return {
    writer: newestFirst(pages.flatMap(({ writer }) => writer ?? []))[0] ?? null,
    changes: newestFirst(pages.flatMap(({ changes }) => changes)).slice(0, 20),
    viewers: [...viewers.values()],
  };
}

function parseKeyQuery({
  key,
  key_base64: encoded,
}: Partial<Record<'key' | 'key_base64', Uint8Array>>): Uint8Array {
  if ((key === undefined) === (encoded === undefined))
    throw badRequest('specify exactly one of the query parameters "key" and "key_base64"');
  const bytes =
    key ??
    decodeBase64(
      Buffer.from(encoded ?? [])
        .toString('latin1')
        .replaceAll(' ', '+'),
      'key_base64',
    );
  if (bytes.length === 0) throw new StoreError('MISSING_KEY', 'missing key');
  return checkKeyLength(bytes);
}

function isLocalScope(scope: Uint8Array | undefined): boolean {
  if (scope === undefined) return false;
  if (Buffer.from(scope).toString() !== 'node')
    throw badRequest('query parameter "of" must be "node"; omit it to query all nodes');
  return true;
}

/** Decodes query parameters as text, and truncates them because the activity tracker keeps them in memory. */
function decodeFields<Name extends string>(
  fields: Partial<Readonly<Record<Name, Uint8Array>>>,
): Partial<Record<Name, string>> {
  const texts = Object.entries<Uint8Array | undefined>(fields).flatMap(([name, bytes]) =>
    bytes === undefined ? [] : [[name, Buffer.from(bytes).toString().slice(0, 100)]],
  );
  return Object.fromEntries(texts) as Partial<Record<Name, string>>;
}
