/**
 * `POST /keys`: a multi-key transaction, which commits only if all its conditions hold.
 *
 *   {"changes":[{"key":"{shop}stock","value":"11","if_match":"1797…"},{"key":"{shop}cart","delete":true}]}
 *
 * Replies and retries work as for a conditional write (`atomic-writes.ts`). All keys get the same version.
 */

import * as z from 'zod';

import { badRequest, StoreError } from '../../../core/errors.ts';
import { wallMsMax } from '../../../core/clock/hybrid-logical-clock.ts';
import { keyBytes, keyToString } from '../../../core/record/key-bytes.ts';
import { ttlStartMs, type TimeBounds } from '../../../core/clock/time-bounds.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import type { Mutation, CurrentValue, KeyMutation } from '../../../replica/requests/api/update-request.ts';
import type { User } from '../../access/users.ts';
import type { NodeAccess } from '../../operations/execute-operation.ts';
import { clientLimits } from '../../client-limits.ts';
import { runAtomicUpdate, parseRetryOf, type UpdateClient } from '../kv/atomic-writes.ts';
import { validateInput, integerSchema } from '../validate-input.ts';
import { parseEntityTags, formatEntityTag } from '../kv/entity-tag.ts';
import { toErrorReply } from '../connection/error-reply.ts';
import { findRemoteHome } from '../../forwarding/forwarded-message.ts';
import { forwardToHome } from '../kv/home-exchange.ts';
import type { KeyRequestContext } from '../kv/key-request-context.ts';
import { decodeBase64, parseKeyFields } from '../../values/json-key.ts';
import { checkWriteHeaders, versionHeaders } from '../kv/key-headers.ts';
import { validateExpiry } from '../kv/request-options.ts';
import { findWorkerForKeys, tryForwardToWorker } from '../kv/worker-exchange.ts';
import { routeWithBody, type Route } from '../route.ts';

const keysMax = 1_000;

const changeSchema = z.strictObject({
  key: z.string().exactOptional(),
  key_base64: z.string().exactOptional(),
  value: z.string().exactOptional(),
  value_base64: z.string().exactOptional(),
  content_type: z.string().exactOptional(),
  ttl: integerSchema(1, clientLimits.ttlMsMax).exactOptional(),
  expires_at: integerSchema(1, wallMsMax).exactOptional(),
  delete: z.literal(true).exactOptional(),
  if_match: z.string().exactOptional(),
  if_absent: z.literal(true).exactOptional(),
});
const bodySchema = z.strictObject({ changes: z.array(changeSchema).min(1).max(keysMax) });
type ChangeFields = z.infer<typeof changeSchema>;

type TransactionExchange = UpdateClient & Pick<KeyRequestContext, 'requestHeaders' | 'send'>;

const target = { path: '/keys', query: '' };
const noBytes = new Uint8Array(0);

interface KeyUpdate extends KeyMutation {
  readonly meetsCondition: (current: CurrentValue | undefined) => boolean;
  readonly hasCondition: boolean;
  /** The TTL in milliseconds. It starts when the update is applied, not when the request arrives. */
  readonly ttlMs: number | undefined;
}

export function transactionRoute(store: NodeAccess, valueBytesMax: number): Route {
  const { node } = store;
  return routeWithBody(
    'POST /keys',
    'user',
    bodySchema,
    async ({ body: { changes }, exchange }) => {
      const updates = parseUpdates(node, exchange, changes);
      checkPermissions(exchange.user, updates);
      const region = findRemoteHome(
        node,
        updates.map(({ key }) => key),
      );
      if (region === undefined) {
        if (!(await tryOtherWorker(store, exchange, updates, changes)))
          await runTransaction(store, exchange, updates);
      } else {
        const updatedKeys = updates.map(({ key, mutation: { kind } }) => ({
          key,
          isDeleted: kind === 'delete',
        }));
        await forwardToHome(store, exchange, {
          region,
          target,
          changes: updatedKeys,
          body: Buffer.from(JSON.stringify({ changes })),
        });
      }
      return undefined;
    },
    valueBytesMax,
  );
}

/** Resolves to false if the transaction has not been forwarded, and must run here. */
async function tryOtherWorker(
  store: NodeAccess,
  exchange: Parameters<typeof tryForwardToWorker>[1],
  updates: readonly KeyUpdate[],
  changes: readonly ChangeFields[],
): Promise<boolean> {
  if (store.node.workers === undefined) return false;
  const json = Buffer.from(JSON.stringify({ changes }));
  const worker = findWorkerForKeys(
    store.node,
    updates.map(({ key }) => key),
    json.length,
  );
  return worker !== undefined && (await tryForwardToWorker(store, exchange, { worker, target, body: json }));
}

/** Serves a `POST /keys` that another region or worker has forwarded. Never rejects. */
export async function serveForwardedTransaction(
  store: NodeAccess,
  exchange: KeyRequestContext,
): Promise<void> {
  try {
    const { changes } = validateInput(
      bodySchema,
      JSON.parse(Buffer.from(exchange.bufferedBody ?? noBytes).toString()),
    );
    await runTransaction(store, exchange, parseUpdates(store.node, exchange, changes));
  } catch (error) {
    exchange.refuse(toErrorReply(error));
  }
}

/** Validates the request and converts its changes to updates. Throws `BAD_REQUEST`, or the errors of `checkWriteHeaders`. */
function parseUpdates(
  node: NodeApi,
  exchange: TransactionExchange,
  changes: readonly ChangeFields[],
): readonly KeyUpdate[] {
  checkWriteHeaders(exchange.requestHeaders);
  const updates = changes.map((fields, index) => parseUpdate(fields, `changes.${index}.`, node.wallNow()));
  const distinctKeys = new Set(updates.map(({ key }) => keyToString(keyBytes(key))));
  if (distinctKeys.size < updates.length) throw badRequest('a key appears twice in the transaction');
  return updates;
}

async function runTransaction(
  store: NodeAccess,
  exchange: TransactionExchange,
  updates: readonly KeyUpdate[],
): Promise<void> {
  const outcome = await runAtomicUpdate(store, exchange, {
    key: updates[0]?.key ?? noBytes,
    keys: updates.map(({ key }) => key),
    retryOf: parseRetryOf(exchange.requestHeaders),
    decide: (current, time) => {
      const unmetUpdate = updates.find(({ key, meetsCondition }) => !meetsCondition(current(key)));
      return {
        mutations: unmetUpdate === undefined ? updates.map((update) => withExpiry(update, time)) : [],
        result: unmetUpdate?.key,
      };
    },
  });
  if (outcome === undefined) return;
  if (outcome.kind === 'repeated') return exchange.send(204, ['ETag', formatEntityTag(outcome.attempt)]);
  if (outcome.result === undefined) return exchange.send(204, versionHeaders(outcome.dot, outcome));
  const quotedKey = JSON.stringify(Buffer.from(outcome.result).toString());
  const message = `the condition on key ${quotedKey} does not hold, so nothing was changed`;
  exchange.sendError({ code: 'CONDITION_FAILED', message, details: { outcome: 'not-applied' } });
}

function withExpiry({ key, mutation, ttlMs }: KeyUpdate, time: TimeBounds): KeyMutation {
  if (mutation.kind !== 'put' || ttlMs === undefined) return { key, mutation };
  return { key, mutation: { ...mutation, expiresAtMs: ttlStartMs(time) + ttlMs } };
}

function checkPermissions(user: User | undefined, updates: readonly KeyUpdate[]): void {
  const isPermitted = ({ key, mutation: { kind }, hasCondition }: KeyUpdate): boolean =>
    (kind === 'keep' || user?.mayWrite(key) !== false) &&
    ((kind !== 'keep' && !hasCondition) || user?.mayRead(key) !== false);
  if (!updates.every(isPermitted))
    throw new StoreError(
      'PERMISSION_DENIED',
      'this user lacks read or write permission for one or more of these keys',
    );
}

/** Converts one change to an update. Throws `BAD_REQUEST` with the invalid field in the message. */
function parseUpdate(fields: ChangeFields, fieldPrefix: string, nowMs: number): KeyUpdate {
  const { if_match: ifMatch, if_absent: mustBeAbsent = false } = fields;
  const dots = ifMatch === undefined ? undefined : parseEntityTags(ifMatch);
  if (ifMatch !== undefined && dots === undefined)
    throw badRequest(`${fieldPrefix}if_match must be an ETag returned for this key`);
  return {
    key: parseKeyFields(fields, fieldPrefix),
    mutation: parseMutation(fields, fieldPrefix, nowMs),
    ttlMs: fields.ttl,
    hasCondition: mustBeAbsent || dots !== undefined,
    meetsCondition: (current) =>
      (!mustBeAbsent || current === undefined) &&
      (dots === undefined || (current !== undefined && dots.some(current.isVersion))),
  };
}

function parseMutation(fields: ChangeFields, fieldPrefix: string, nowMs: number): Mutation {
  const { value, value_base64: encoded, delete: isDelete, content_type: contentType, ttl } = fields;
  const { expires_at: expiresAt } = fields;
  if ([value, encoded, isDelete].filter((field) => field !== undefined).length > 1)
    throw badRequest(`${fieldPrefix}value: give only one of value, value_base64 and delete`);
  if (ttl !== undefined && expiresAt !== undefined)
    throw badRequest(`${fieldPrefix}ttl: give either ttl or expires_at`);
  if (isDelete === true) return { kind: 'delete' };
  const bytes = encoded === undefined ? value : decodeBase64(encoded, `${fieldPrefix}value_base64`);
  if (bytes === undefined) {
    const [unusedField] = Object.entries({ content_type: contentType, ttl, expires_at: expiresAt }).flatMap(
      ([field, fieldValue]) => (fieldValue === undefined ? [] : [field]),
    );
    if (unusedField !== undefined)
      throw badRequest(`${fieldPrefix}${unusedField} requires value or value_base64`);
    return { kind: 'keep' };
  }
  return {
    kind: 'put',
    value: typeof bytes === 'string' ? Buffer.from(bytes) : bytes,
    contentType,
    expiresAtMs: expiresAt && validateExpiry(expiresAt, nowMs),
  };
}
