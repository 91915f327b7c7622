/**
 * `POST /commands`: Redis commands for HTTP-only clients, such as the console.
 *
 *   {"commands":[["HSET","user:1","name","Ada"],["HGETALL","user:1"]]}      → {"replies":[1,["name","Ada"]]}
 */

import * as z from 'zod';
import { badRequest, StoreError } from '../../core/errors.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { deadlineRefusal } from '../../node/requests/api/write-validation.ts';
import type { RedisGateway } from '../../serving/operations/redis-gateway.ts';
import { decodeBase64 } from '../../values/json-key.ts';
import { identifyClient } from '../client-name.ts';
import { clusterParameters, refuseIgnoredParameters, type QuorumSource } from '../ignored-parameters.ts';
import { validateInput } from '../validate-input.ts';
import { parseCommands, type ArgumentCodec } from './command-arguments.ts';
import {
  arrayJson,
  jsonToBuffer,
  fieldJson,
  losslessEncoding,
  ReplyReader,
  type JsonChunks,
  type ReplyEncoding,
} from './redis-reply-json.ts';
import { json, jsonType, route, routeWithCommands, type Route } from '../route.ts';

function createBodySchema<Command extends z.ZodType>(commandSchema: Command) {
  return z.strictObject({
    commands: z.array(commandSchema).min(1).max(1_000),
    /** Whether to run the commands as one transaction, like `MULTI` … `EXEC`. */
    together: z.boolean().exactOptional(),
  });
}

const documentedSchema = createBodySchema(
  z.array(z.union([z.string(), z.number(), z.strictObject({ base64: z.string() })])).min(1),
);
const validationSchema = createBodySchema(z.unknown());

const argumentCodec: ArgumentCodec = {
  expectedTypes: 'a string, a number or {"base64":"…"}',
  encodeOther: (value) => {
    if (typeof value !== 'object' || value === null || !('base64' in value)) return undefined;
    if (typeof value.base64 !== 'string' || Object.keys(value).length > 1) return undefined;
    return Buffer.from(decodeBase64(value.base64, 'base64'));
  },
};

export function commandsRoutes(
  redis: RedisGateway,
  node: QuorumSource & Pick<NodeApi, 'timestampNow'>,
  bodyBytesMax: number,
): readonly Route[] {
  const runRoute = routeWithCommands(
    'POST /commands',
    documentedSchema,
    bodyBytesMax,
    async ({ body, query, exchange }) => {
      const { commands, together: isTransaction = false } = validateInput(validationSchema, body);
      const calls = (await parseCommands(commands, argumentCodec)).map((command, index) => {
        if (typeof command === 'string') throw badRequest(`commands.${index}: ${command}`);
        return command;
      });
      if (query !== '') {
        const isWrite = calls.some(redis.isWrite);
        refuseIgnoredParameters('POST /commands', query, [clusterParameters(node, { isWrite })]);
      }
      // Do not run the commands after the client's deadline, since it may already have retried through another node.
      if (node.timestampNow() > (exchange.clientDeadlineMs ?? Infinity))
        throw new StoreError(deadlineRefusal.code, deadlineRefusal.message);
      const { user, remoteAddress: address, reservation } = exchange;
      const droppedReplies = new Set<number>();
      const replies = await redis.run({
        calls,
        isTransaction,
        user,
        address,
        reservation,
        client: identifyClient(exchange, exchange.clientDeadlineMs),
        onReplyDropped: (index) => droppedReplies.add(index),
      });
      return {
        type: jsonType,
        body: await jsonToBuffer(fieldJson('replies', arrayJson(eachReply(replies, droppedReplies)))),
      };
    },
  );
  return [runRoute, route('GET /commands', 'user', () => json({ commands: redis.commands }))];
}

/** For the error that replaces a reply. Its code `ERR` alone would suggest that the command has changed nothing. */
const droppedReplyEncoding: ReplyEncoding = {
  ...losslessEncoding,
  error: (text) => [JSON.stringify({ error: text.toString(), outcome: 'unknown' })],
};

function* eachReply(replies: Buffer, droppedReplies: ReadonlySet<number>): Iterable<JsonChunks> {
  const reader = new ReplyReader(replies);
  for (let index = 0; !reader.isDone; index++)
    yield reader.readJson(droppedReplies.has(index) ? droppedReplyEncoding : losslessEncoding);
}
