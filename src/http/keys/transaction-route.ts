/**
 * `POST /keys`: a multi-key transaction, which commits only if all its conditions hold.
 *
 *   {"changes":[{"key":"{shop}stock","value":"11","if_match":"1797…"},{"key":"{shop}cart","delete":true}]}
 *
 * `operations` are additions and Redis commands, which commit with the changes (redis/engine/transactions/commit-operations.ts).
 *
 * Replies and retries work as for a conditional write (`atomic-writes.ts`). All keys get the same version.
 */

import * as z from 'zod';

import { badRequest } from '../../core/errors.ts';
import { wallMsMax } from '../../core/clock/hybrid-logical-clock.ts';
import { keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import { ttlStartMs, type TimeBounds } from '../../core/clock/time-bounds.ts';
import {
  hasMutation,
  type Mutation,
  type CurrentValue,
  type KeyMutation,
  type MultiKeyDecision,
  type UpdateInput,
} from '../../node/requests/api/update-request.ts';
import type { Access } from '../../serving/access/access.ts';
import type { User } from '../../serving/access/users.ts';
import type { NodeAccess } from '../../serving/operations/execute-operation.ts';
import type {
  CommitOperation,
  PreparedOperations,
  RedisGateway,
} from '../../serving/operations/redis-gateway.ts';
import type { FinishedTransaction } from '../../serving/recent/prefix-traffic.ts';
import type { RequestHistory } from '../../serving/recent/request-history.ts';
import { commandSchema, toCommandArgs } from '../commands/command-arguments.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import { refuseIgnoredParameters, transactionParameters } from '../ignored-parameters.ts';
import { runAtomicUpdate, parseRetryOf, type UpdateClient } from '../kv/atomic-writes.ts';
import { validateInput } from '../validate-input.ts';
import { integerSchema } from '../../api/integer-schema.ts';
import { parseEntityTags, formatEntityTag } from '../../api/entity-tag.ts';
import { toErrorReply, type ErrorReply } from '../connection/error-reply.ts';
import { findRemoteHome } from '../../serving/forwarding/forwarded-message.ts';
import { forwardToHome, type ForwardedContext } from '../kv/home-exchange.ts';
import {
  decodeBase64,
  keyFieldsSchema,
  parseKeyFields,
  quoteKey,
  toKeyFields,
} from '../../values/json-key.ts';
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
const operationSchema = z.union([
  z.strictObject({
    ...keyFieldsSchema,
    add: z.union([z.int(), z.string().regex(/^-?\d+$/)]),
    ttl: changeSchema.shape.ttl,
  }),
  z.strictObject({ command: commandSchema }),
]);
const bodySchema = z.strictObject({
  changes: z.array(changeSchema).max(keysMax),
  operations: z.array(operationSchema).max(keysMax).exactOptional(),
});
type ChangeFields = z.infer<typeof changeSchema>;
type OperationFields = z.infer<typeof operationSchema>;
type Body = z.infer<typeof bodySchema>;

type TransactionExchange = UpdateClient & Pick<ForwardedContext, 'requestHeaders' | 'send' | 'reservation'>;

export interface TransactionServices {
  readonly store: NodeAccess;
  readonly history: RequestHistory;
  readonly redis: Pick<RedisGateway, 'prepareOperations'> | undefined;
}

const target = { path: '/keys', query: '' };
const noBytes = new Uint8Array(0);
const noTtls: Transaction['counterTtls'] = new Map();

interface KeyUpdate extends KeyMutation {
  readonly meetsCondition: (current: CurrentValue | undefined) => boolean;
  readonly hasCondition: boolean;
  /** The TTL in milliseconds. It starts when the update is applied, not when the request arrives. */
  readonly ttlMs: number | undefined;
}

interface Transaction {
  readonly updates: readonly KeyUpdate[];
  readonly operations: PreparedOperations | undefined;
  /** The TTL for each counter that the operations may create, by `toName` of its key. */
  readonly counterTtls: ReadonlyMap<string, number | undefined>;
  /** The keys of `updates` in their order, followed by the other keys of `operations`. */
  readonly keys: readonly Uint8Array[];
}

type TransactionResult =
  | { readonly kind: 'aborted'; readonly error: ErrorReply }
  | {
      readonly kind: 'applied';
      readonly mutations: readonly KeyMutation[];
      readonly onCommitted: (() => void) | undefined;
    };

export function transactionRoute(
  options: TransactionServices & { readonly valueBytesMax: number; readonly access: Access },
): Route {
  const { store, valueBytesMax, access } = options;
  return routeWithBody(
    'POST /keys',
    'user',
    bodySchema,
    async ({ body, query, exchange }) => {
      const transaction = parseTransaction(options, exchange, body);
      const { updates, keys } = transaction;
      if (query !== '') {
        const isWrite = transaction.operations !== undefined || hasMutation(updates);
        refuseIgnoredParameters('POST /keys', query, [transactionParameters(store.node, { isWrite })]);
      }
      const refusal = checkPermissions(exchange.user, transaction);
      if (refusal !== undefined) {
        exchange.refuse(refusal);
        return undefined;
      }
      exchange.keys = keys;
      exchange.commands = transaction.operations?.commands;
      const deletedKeys = listDeletedKeys(transaction);
      if (deletedKeys.length > 0)
        access.audit.countDeletes({ user: exchange.user, host: exchange.remoteAddress }, deletedKeys);
      const region = findRemoteHome(store.node, keys);
      if (region === undefined) {
        if (!(await tryOtherWorker(store, exchange, keys, body)))
          await runTransaction(options, exchange, transaction);
      } else {
        const changes = keys.map((key, index) => ({
          key,
          isDeleted: updates[index]?.mutation.kind === 'delete',
        }));
        await forwardToHome(store, exchange, {
          region,
          target,
          changes,
          body: Buffer.from(JSON.stringify(body)),
        });
      }
      return undefined;
    },
    valueBytesMax,
  );
}

function listDeletedKeys({ updates, operations }: Transaction): readonly Uint8Array[] {
  return [
    ...updates.filter(({ mutation }) => mutation.kind === 'delete').map(({ key }) => key),
    ...(operations?.commands ?? []).flatMap(([name, ...keys]) =>
      /^(?:del|unlink)$/i.test(String(name)) ? keys : [],
    ),
  ];
}

/** Resolves to false if the transaction has not been forwarded, and must run here. */
async function tryOtherWorker(
  store: NodeAccess,
  exchange: Parameters<typeof tryForwardToWorker>[1],
  keys: readonly Uint8Array[],
  body: Body,
): Promise<boolean> {
  if (store.node.workers === undefined) return false;
  const json = Buffer.from(JSON.stringify(body));
  const worker = findWorkerForKeys(store.node, keys, json.length);
  return worker !== undefined && (await tryForwardToWorker(store, exchange, { worker, target, body: json }));
}

/** Serves a `POST /keys` that another region or worker has forwarded. Never rejects. */
export async function serveForwardedTransaction(
  services: TransactionServices,
  exchange: ForwardedContext,
): Promise<void> {
  try {
    const body = validateInput(
      bodySchema,
      JSON.parse(Buffer.from(exchange.bufferedBody ?? noBytes).toString()),
    );
    const transaction = parseTransaction(services, exchange, body);
    await runTransaction(services, exchange, transaction, (mutations) => {
      const effects = new Map(mutations.map(({ key, mutation }) => [toName(key), mutation.kind]));
      exchange.effects = transaction.keys.map((key) => effects.get(toName(key)) ?? 'keep');
    });
  } catch (error) {
    exchange.refuse(toErrorReply(error));
  }
}

/** Validates the request. Throws `BAD_REQUEST`, or the errors of `checkWriteHeaders`. */
function parseTransaction(
  { store: { node }, redis }: TransactionServices,
  exchange: TransactionExchange,
  { changes, operations: operationFields = [] }: Body,
): Transaction {
  checkWriteHeaders(exchange.requestHeaders);
  if (changes.length + operationFields.length === 0)
    throw badRequest('changes: must have an item count >= 1');
  const updates = changes.map((fields, index) => parseUpdate(fields, `changes.${index}.`, node.wallNow()));
  const updatesByName = new Map(updates.map((update) => [toName(update.key), update]));
  if (updatesByName.size < updates.length) throw badRequest('a key appears twice in the transaction');
  const keys = updates.map(({ key }) => key);
  if (operationFields.length === 0) return { updates, operations: undefined, counterTtls: noTtls, keys };
  if (redis === undefined) throw badRequest('operations: this node does not run Redis commands');
  const prepare = (list: readonly CommitOperation[]): PreparedOperations =>
    redis.prepareOperations(list, exchange.reservation);
  const operations = prepare(operationFields.map(parseOperation));
  for (const key of operations.keys) {
    const update = updatesByName.get(toName(key));
    if (update === undefined) keys.push(key);
    else if (update.mutation.kind !== 'keep')
      throw badRequest(
        `the transaction sets or deletes ${quoteKey(key)}, so it cannot also add to that key or run a command on it`,
      );
  }
  if (keys.length > keysMax) throw badRequest(`a transaction may use at most ${keysMax} keys`);
  return { updates, operations, counterTtls: parseCounterTtls(operationFields, prepare), keys };
}

/**
 * The first addition to a missing key creates the counter, so only its `ttl` counts. Throws `BAD_REQUEST` if a command uses a key that is
 * added to with a `ttl`, because the command could create, delete or rename the counter.
 */
function parseCounterTtls(
  operationFields: readonly OperationFields[],
  prepare: (operations: readonly CommitOperation[]) => PreparedOperations,
): Transaction['counterTtls'] {
  if (!operationFields.some((fields) => 'ttl' in fields)) return noTtls;
  const commands = operationFields.map(parseOperation).filter(({ kind }) => kind === 'command');
  const commandKeys = new Set(prepare(commands).keys.map(toName));
  const ttls = new Map<string, number | undefined>();
  for (const fields of operationFields) {
    if ('command' in fields) continue;
    const key = parseKeyFields(fields, '');
    if (fields.ttl !== undefined && commandKeys.has(toName(key)))
      throw badRequest(
        `the transaction adds to ${quoteKey(key)} with a TTL, so it cannot also run a command on that key`,
      );
    if (!ttls.has(toName(key))) ttls.set(toName(key), fields.ttl);
  }
  return ttls;
}

function parseOperation(fields: OperationFields, index: number): CommitOperation {
  return 'command' in fields
    ? { kind: 'command', args: toCommandArgs(fields.command, `operations.${index}.command`) }
    : { kind: 'add', key: parseKeyFields(fields, `operations.${index}.`), amount: String(fields.add) };
}

function toName(key: Uint8Array): string {
  return keyToString(keyBytes(key));
}

/** Runs the transaction and replies. If it commits, `onApplied` is called before the reply. */
async function runTransaction(
  { store, history }: TransactionServices,
  exchange: TransactionExchange,
  transaction: Transaction,
  onApplied?: (mutations: readonly KeyMutation[]) => void,
): Promise<void> {
  const { keys } = transaction;
  const startedAtMs = store.wallNow();
  let reads: FinishedTransaction['reads'] = [];
  const outcome = await runAtomicUpdate(store, exchange, {
    key: keys[0] ?? noBytes,
    keys,
    retryOf: parseRetryOf(exchange.requestHeaders),
    decide: (current, time) => {
      const decision = decideTransaction(transaction, current, time);
      // A key group would not cure a failed condition.
      if (decision !== 'unfinished' && decision.result.kind === 'applied')
        reads = keys.map((key) => ({ key, value: current(key) }));
      return decision;
    },
  }).finally(() => transaction.operations?.close());
  history.traffic.prefixes.recordTransaction(store.node, { startedAtMs, reads, listKeys: () => keys });
  if (outcome === undefined) return;
  if (outcome.kind === 'repeated') return exchange.send(204, ['ETag', formatEntityTag(outcome.attempt)]);
  const { result } = outcome;
  if (result.kind === 'aborted') return exchange.sendError(result.error);
  result.onCommitted?.();
  onApplied?.(result.mutations);
  exchange.send(204, versionHeaders(outcome.dot, outcome));
}

function decideTransaction(
  { updates, operations, counterTtls }: Transaction,
  current: UpdateInput,
  time: TimeBounds,
): MultiKeyDecision<TransactionResult> | 'unfinished' {
  const unmetUpdate = updates.find(({ key, meetsCondition }) => !meetsCondition(current(key)));
  if (unmetUpdate !== undefined) {
    const message = `the condition on key ${quoteKey(unmetUpdate.key)} does not hold, so nothing was changed`;
    return abort(unmetUpdate.key, { code: 'CONDITION_FAILED', message });
  }
  const computed = operations?.decide(current, time);
  if (computed === 'unfinished') return computed;
  if (computed?.kind === 'failed') {
    const { key, error } = computed;
    const message = `the operation on key ${quoteKey(key)} failed, so nothing was changed: ${error}`;
    return abort(key, {
      code: 'BAD_REQUEST',
      message,
      details: { operation_code: error.split(' ', 1)[0] ?? '' },
    });
  }
  // A key that is only checked may also be the key of an operation, and each key may have only one mutation.
  const writes = updates.filter(({ mutation }) => mutation.kind !== 'keep');
  const computedWrites = (computed?.mutations ?? []).map(({ key, mutation }) => {
    const ttlMs =
      counterTtls.size > 0 && current(key) === undefined ? counterTtls.get(toName(key)) : undefined;
    return { key, mutation, ttlMs };
  });
  const mutations = [...writes, ...computedWrites].map((write) => withExpiry(write, time));
  return { mutations, result: { kind: 'applied', mutations, onCommitted: computed?.onCommitted } };
}

function abort(key: Uint8Array, error: ErrorReply): MultiKeyDecision<TransactionResult> {
  const details = { outcome: 'not-applied', ...toKeyFields(key), ...error.details } as const;
  return { mutations: [], result: { kind: 'aborted', error: { ...error, details } } };
}

function withExpiry(
  { key, mutation, ttlMs }: Pick<KeyUpdate, 'key' | 'mutation' | 'ttlMs'>,
  time: TimeBounds,
): KeyMutation {
  if (mutation.kind !== 'put' || ttlMs === undefined) return { key, mutation };
  return { key, mutation: { ...mutation, expiresAtMs: ttlStartMs(time) + ttlMs } };
}

function checkPermissions(
  user: User | undefined,
  { updates, operations }: Transaction,
): ErrorReply | undefined {
  const isPermitted = ({ key, mutation: { kind }, hasCondition }: KeyUpdate): boolean =>
    (kind === 'keep' || user?.mayWrite(key) !== false) &&
    ((kind !== 'keep' && !hasCondition) || user?.mayRead(key) !== false);
  const deniedKey =
    updates.find((update) => !isPermitted(update))?.key ??
    operations?.keys.find((key) => user?.mayWrite(key) === false);
  if (deniedKey === undefined) return undefined;
  const message = `this user lacks read or write permission for the key ${quoteKey(deniedKey)}`;
  return { code: 'PERMISSION_DENIED', message, details: toKeyFields(deniedKey) };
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
