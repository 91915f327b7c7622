/**
 * `/redis`: the REST protocol of `@upstash/redis`, for edge functions and other clients that cannot open a Redis connection.
 *
 *   POST /redis                  ["SET","cart/1","apples"]        {"result":"OK"}
 *   GET  /redis/set/cart%2F1/apples?EX=60                         the same; a request body, if any, is the argument after those in the path
 *   POST /redis/pipeline         [["INCR","a"],["GET","b"]]       [{"result":1},{"result":null}]
 *   POST /redis/multi-exec       like /redis/pipeline, but runs as one transaction
 *   GET  /redis/subscribe/news   server-sent events, each as `data: message,news,hello`
 *
 * Any web page can make a browser send a `GET` or `HEAD`. So a browser's `GET` or `HEAD` is limited to read commands, unless it carries a
 * token.
 *
 * https://upstash.com/docs/redis/features/restapi
 */

import * as z from 'zod';

import { badRequest } from '../../../core/errors.ts';
import type { GatewayRequest, RedisGateway } from '../../operations/redis-gateway.ts';
import { clientLimits } from '../../client-limits.ts';
import type { ClientReply } from '../connection/client-reply.ts';
import { parseCommands, type ArgumentForm, type ParsedCommand } from './command-arguments.ts';
import { percentDecode } from '../kv/key-path.ts';
import type { MessageStreams, StreamForm } from '../pubsub-routes.ts';
import { mayBeForged } from '../access/cross-origin-guard.ts';
import {
  arrayJson,
  base64Json,
  bytesOfJson,
  fieldJson,
  ReplyReader,
  textJson,
  type JsonPieces,
} from './redis-reply-json.ts';
import { hasExplicitToken, tokenParameter } from '../access/request-admission.ts';
import { jsonType, route, routeWithBytes, routeWithCommands, type Answer, type Route } from '../route.ts';

type Words = readonly Buffer[];

const command = z.array(z.union([z.string(), z.number(), z.boolean()])).min(1);
const commands = z.array(command).min(1);

const argumentForm: ArgumentForm = {
  allowed: 'a string, a number or a boolean',
  otherBytes: (value) => (typeof value === 'boolean' ? Buffer.from(String(value)) : undefined),
};

const bodyBytesMax = clientLimits.redisRequestBytesMax;

export function redisRoutes(redis: RedisGateway, streams: MessageStreams): readonly Route[] {
  const run = async (
    reply: ClientReply,
    calls: readonly Words[],
    options: Partial<Pick<GatewayRequest, 'isTransaction' | 'isReadOnly'>> = {},
  ): Promise<Results> => {
    const { user, remoteAddress: address, requestHeaders, reservation } = reply;
    const replies = await redis.run({
      calls,
      isTransaction: false,
      user,
      address,
      client: 'REST',
      reservation,
      ...options,
    });
    return new Results(replies, requestHeaders['upstash-encoding'] === 'base64' ? base64Json : textJson);
  };
  const inPath = async ({ path, query, body, reply }: InPath): Promise<Answer> => {
    const last =
      body === undefined || body.length === 0 ? [] : [Buffer.from(body.buffer, body.byteOffset, body.length)];
    const words = [...wordsOfPath(path, '/redis/'), ...last, ...wordsOfQuery(query)];
    const isReadOnly =
      mayBeForged(reply.method, reply.requestHeaders) && !hasExplicitToken(reply, { path, query });
    return await answerOne(await run(reply, [words], { isReadOnly }));
  };
  const listen = (kind: 'channels' | 'patterns', { path, reply }: InPath): undefined => {
    const names = wordsOfPath(path, kind === 'channels' ? '/redis/subscribe/' : '/redis/psubscribe/');
    streams.open(reply, { channels: [], patterns: [], [kind]: names }, linesOf(kind, names));
  };
  return [
    routeWithCommands('POST /redis', command, bodyBytesMax, async ({ body, reply }) => {
      const calls = allValid(await parseCommands([listIn(body)], argumentForm));
      return await answerOne(await run(reply, calls));
    }),
    routeWithCommands('POST /redis/pipeline', commands, bodyBytesMax, async ({ body, reply }) => {
      const parsed = await parseCommands(listOfCommands(body), argumentForm);
      const results = await run(
        reply,
        parsed.filter((words) => typeof words !== 'string'),
      );
      return await answerOf(200, arrayJson(results.each(parsed)));
    }),
    routeWithCommands('POST /redis/multi-exec', commands, bodyBytesMax, async ({ body, reply }) => {
      const calls = allValid(await parseCommands(listOfCommands(body), argumentForm));
      const results = await run(reply, calls, { isTransaction: true });
      // A refused transaction returns a single error instead of one reply per command.
      if (results.isError) return await answerOne(results);
      results.enterArray();
      return await answerOf(200, arrayJson(results.each(calls)));
    }),
    route('GET /redis/*', 'user', inPath),
    routeWithBytes('POST /redis/*', 'user', bodyBytesMax, inPath),
    routeWithBytes('PUT /redis/*', 'user', bodyBytesMax, inPath),
    ...(['GET', 'POST'] as const).flatMap((method) => [
      route(`${method} /redis/subscribe/*`, 'user', (request) => listen('channels', request)),
      route(`${method} /redis/psubscribe/*`, 'user', (request) => listen('patterns', request)),
    ]),
  ];
}

interface InPath {
  readonly path: string;
  readonly query: string;
  readonly body: Uint8Array | undefined;
  readonly reply: ClientReply;
}

function listIn(body: unknown): readonly unknown[] {
  if (!Array.isArray(body)) throw badRequest('body: must be an array');
  if (body.length === 0) throw badRequest('body: must not be an empty array');
  return body;
}

/**
 * Checks that the body is an array of arrays. An item that is not an array fails the whole request, because the client may have sent a
 * single command instead of a list.
 */
function listOfCommands(body: unknown): readonly unknown[] {
  const list = listIn(body);
  const wrong = list.findIndex((item) => !Array.isArray(item));
  if (wrong >= 0) throw badRequest(`command ${wrong}: must be an array`);
  return list;
}

function allValid(parsed: readonly ParsedCommand[]): readonly Words[] {
  return parsed.map((words, at) => {
    if (typeof words === 'string') throw badRequest(parsed.length > 1 ? `command ${at}: ${words}` : words);
    return words;
  });
}

function wordsOfPath(path: string, prefix: string): Words {
  const words = path
    .slice(prefix.length)
    .split('/')
    .map((part) => Buffer.from(percentDecode(part)));
  if (words[0]?.length === 0) throw badRequest(`the path must include a command, such as ${prefix}get/cart`);
  return words;
}

/** Converts a query string to command arguments: `?EX=60&NX` becomes `EX 60 NX`. */
function wordsOfQuery(query: string): Words {
  return query.split('&').flatMap((part) => {
    const [name = '', ...rest] = part.split('=');
    if (name === '' || name === tokenParameter) return [];
    return [name, ...(rest.length === 0 ? [] : [rest.join('=')])].map((text) =>
      // HTML forms and most libraries encode a space as `+`.
      Buffer.from(percentDecode(text.replaceAll('+', ' '))),
    );
  });
}

let answers = 0;

/**
 * Builds a JSON response. Upstash clients send back the last `Upstash-Sync-Token` to get read-your-writes consistency. This store needs no
 * token for that, so the header is just a counter.
 */
async function answerOf(status: number, json: JsonPieces): Promise<Answer> {
  return {
    status,
    type: jsonType,
    body: await bytesOfJson(json),
    headers: ['Upstash-Sync-Token', String(++answers)],
  };
}

function answerOne(results: Results): Promise<Answer> {
  return answerOf(results.isError ? 400 : 200, results.next());
}

const ok = Buffer.from('OK');

/** Converts each Redis reply to `{"result":…}` or `{"error":"…"}`. */
class Results {
  readonly #reader: ReplyReader;
  readonly #encode: (bytes: Buffer) => JsonPieces;

  constructor(replies: Buffer, encode: (bytes: Buffer) => JsonPieces) {
    this.#reader = new ReplyReader(replies);
    this.#encode = encode;
  }

  /** Whether the next reply is an error. */
  get isError(): boolean {
    return this.#reader.nextType === '-';
  }

  /** Skips the header of an array reply, so that its elements are read as individual replies. */
  enterArray(): void {
    this.#reader.line();
  }

  next(): JsonPieces {
    if (this.isError) return fieldJson('error', textJson(this.#reader.line()));
    const encode = this.#encode;
    // A top-level `OK` is never base64-encoded, even if the client requested that encoding.
    const alone = (bytes: Buffer): JsonPieces => (bytes.equals(ok) ? textJson(bytes) : encode(bytes));
    const string = this.#reader.nextType === '*' ? encode : alone;
    return fieldJson('result', this.#reader.json({ string, error: encode }));
  }

  /** Yields one result per command. A command that failed to parse was not executed, so its result is the parse error. */
  *each(parsed: readonly ParsedCommand[]): Iterable<JsonPieces> {
    for (const words of parsed)
      yield typeof words === 'string' ? [JSON.stringify({ error: `ERR ${words}` })] : this.next();
  }
}

/** The Upstash stream format: each event contains the elements of a Redis pub/sub reply, joined by commas. */
function linesOf(kind: 'channels' | 'patterns', names: Words): StreamForm {
  const begun = kind === 'channels' ? 'subscribe' : 'psubscribe';
  const beginning = names.map((name, index) => eventOf(begun, name, String(index + 1))).join('');
  return { beginning, eventOf: messageEventOf };
}

const messageEventOf: StreamForm['eventOf'] = ({ channel, content }, pattern) =>
  pattern === undefined
    ? eventOf('message', channel, content)
    : eventOf('pmessage', pattern, channel, content);

/**
 * Encodes a server-sent event, prefixing each line with `data: `. The text is processed in chunks, since a message can have millions of
 * lines.
 */
function eventOf(...words: readonly (string | Uint8Array)[]): Buffer {
  const text = words.map((word) => Buffer.from(word).toString()).join(',');
  const pieces = [Buffer.from('data: ')];
  for (const [piece] of text.matchAll(/[^]{1,16384}(?:(?<=\r)\n)?/gu))
    pieces.push(Buffer.from(piece.replaceAll(/\r\n?|\n/g, '\ndata: ')));
  return Buffer.concat([...pieces, Buffer.from('\n\n')]);
}
