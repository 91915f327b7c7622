/**
 * `POST /commands`: Redis commands for HTTP-only clients, such as the console.
 *
 *   {"commands":[["HSET","user:1","name","Ada"],["HGETALL","user:1"]]}      → {"replies":[1,["name","Ada"]]}
 */

import * as z from 'zod';
import { badRequest, StoreError } from '../../../core/errors.ts';
import { deadlineRefusal } from '../../../replica/requests/api/write-validation.ts';
import type { RedisGateway } from '../../operations/redis-gateway.ts';
import { decodeBase64 } from '../../values/json-key.ts';
import { checkedInput } from '../checked-input.ts';
import { parseCommands, type ArgumentForm } from './command-arguments.ts';
import {
  arrayJson,
  bytesOfJson,
  fieldJson,
  losslessForm,
  ReplyReader,
  type JsonPieces,
} from './redis-reply-json.ts';
import { json, jsonType, route, routeWithCommands, type Route } from '../route.ts';

function bodyOf<Command extends z.ZodType>(command: Command) {
  return z.strictObject({
    commands: z.array(command).min(1).max(1_000),
    /** Whether to run the commands as one transaction, like `MULTI` … `EXEC`. */
    together: z.boolean().exactOptional(),
  });
}

const described = bodyOf(
  z.array(z.union([z.string(), z.number(), z.strictObject({ base64: z.string() })])).min(1),
);
const checked = bodyOf(z.unknown());

const argumentForm: ArgumentForm = {
  allowed: 'a string, a number or {"base64":"…"}',
  otherBytes: (value) => {
    if (typeof value !== 'object' || value === null || !('base64' in value)) return undefined;
    if (typeof value.base64 !== 'string' || Object.keys(value).length > 1) return undefined;
    return Buffer.from(decodeBase64(value.base64, 'base64'));
  },
};

export function commandsRoutes(
  redis: RedisGateway,
  bodyBytesMax: number,
  wallNow: () => number,
): readonly Route[] {
  const running = routeWithCommands('POST /commands', described, bodyBytesMax, async ({ body, reply }) => {
    const { commands, together: areTogether = false } = checkedInput(checked, body);
    const calls = (await parseCommands(commands, argumentForm)).map((command, at) => {
      if (typeof command === 'string') throw badRequest(`commands.${at}: ${command}`);
      return command;
    });
    // Do not run the commands after the client's deadline, since it may already have retried through another node.
    if (wallNow() > (reply.clientDeadlineMs ?? Infinity))
      throw new StoreError(deadlineRefusal.code, deadlineRefusal.message);
    const { user, remoteAddress: address, reservation } = reply;
    const replies = await redis.run({ calls, isTransaction: areTogether, user, address, reservation });
    return { type: jsonType, body: await bytesOfJson(fieldJson('replies', arrayJson(eachReply(replies)))) };
  });
  return [running, route('GET /commands', 'user', () => json({ commands: redis.commands }))];
}

function* eachReply(replies: Buffer): Iterable<JsonPieces> {
  for (const reader = new ReplyReader(replies); !reader.isDone;) yield reader.json(losslessForm);
}
