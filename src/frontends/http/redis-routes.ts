/**
 * `/redis`: the REST protocol of `@upstash/redis`, for functions at the edge and others that can open no Redis connection.
 *
 *   POST /redis                  ["SET","cart/1","apples"]        {"result":"OK"}
 *   GET  /redis/set/cart%2F1/apples?EX=60                         the same; a body is the last word before those of the query
 *   POST /redis/pipeline         [["INCR","a"],["GET","b"]]       [{"result":1},{"result":null}]
 *   POST /redis/multi-exec       the same in one step
 *   GET  /redis/subscribe/news   server-sent events, each as `data: message,news,hello`
 *
 * https://upstash.com/docs/redis/features/restapi
 */

import * as z from 'zod';

import { badRequest } from '../../core/errors.ts';
import type { CommandsByHttp } from '../calls-by-http.ts';
import { clientLimits } from '../client-limits.ts';
import type { ClientReply } from './client-reply.ts';
import { percentDecode } from './key-path.ts';
import type { MessageStreams, StreamForm } from './message-routes.ts';
import { tokenParameter } from './request-admission.ts';
import { json, route, routeWithBody, routeWithBytes, type Answer, type Route } from './route.ts';

type Words = readonly Buffer[];
type Result = { readonly result: unknown } | { readonly error: string };

const word = z.union([z.string(), z.number(), z.boolean()]);
const command = z.array(word).min(1);
const commands = z.array(command).min(1);

const bodyBytesMax = clientLimits.redisRequestBytesMax;

export function redisRoutes(redis: CommandsByHttp, streams: MessageStreams): readonly Route[] {
  const run = async (
    reply: ClientReply,
    calls: readonly Words[],
    areTogether = false,
  ): Promise<readonly Result[]> => {
    const { user, remoteAddress: address, requestHeaders } = reply;
    const isBase64 = requestHeaders['upstash-encoding'] === 'base64';
    const replies = await redis.run({ calls, areTogether, user, address, client: 'REST' });
    const [step] = replies;
    // A step that is refused has one error for all.
    const each: readonly unknown[] = areTogether && Array.isArray(step) ? step : replies;
    return each.map((value) => resultOf(value, isBase64));
  };
  const runOne = async (reply: ClientReply, words: Words): Promise<Answer> => {
    const [result = { result: null }] = await run(reply, [words]);
    return answerOf(result);
  };
  const inPath = async ({ path, query, body, reply }: InPath): Promise<Answer> => {
    const last = body === undefined || body.length === 0 ? [] : [Buffer.from(body)];
    return await runOne(reply, [...wordsOfPath(path, '/redis/'), ...last, ...wordsOfQuery(query)]);
  };
  const listen = (kind: 'channels' | 'patterns', { path, reply }: InPath): undefined => {
    const names = wordsOfPath(path, kind === 'channels' ? '/redis/subscribe/' : '/redis/psubscribe/');
    streams.open(reply, { channels: [], patterns: [], [kind]: names }, linesOf(kind, names));
  };
  return [
    routeWithBody(
      'POST /redis',
      'user',
      command,
      ({ body, reply }) => runOne(reply, bytesOf(body)),
      bodyBytesMax,
    ),
    routeWithBody(
      'POST /redis/pipeline',
      'user',
      commands,
      async ({ body, reply }) => answerOf(await run(reply, body.map(bytesOf))),
      bodyBytesMax,
    ),
    routeWithBody(
      'POST /redis/multi-exec',
      'user',
      commands,
      async ({ body, reply }) => {
        const results = await run(reply, body.map(bytesOf), true);
        const [refused] = results;
        return answerOf(results.length < body.length && refused !== undefined ? refused : results);
      },
      bodyBytesMax,
    ),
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

function bytesOf(words: z.infer<typeof command>): Words {
  return words.map((text) => Buffer.from(String(text)));
}

function wordsOfPath(path: string, prefix: string): Words {
  const words = path
    .slice(prefix.length)
    .split('/')
    .map((part) => Buffer.from(percentDecode(part)));
  if (words[0]?.length === 0) throw badRequest(`name what to do, such as ${prefix}get/cart`);
  return words;
}

/** `?EX=60&NX` are the words `EX 60 NX`. */
function wordsOfQuery(query: string): Words {
  return query.split('&').flatMap((part) => {
    const [name = '', ...rest] = part.split('=');
    if (name === '' || name === tokenParameter) return [];
    return [name, ...(rest.length === 0 ? [] : [rest.join('=')])].map((text) =>
      // Forms and most libraries write a blank as a plus.
      Buffer.from(percentDecode(text.replaceAll('+', ' '))),
    );
  });
}

let answers = 0;

/** Clients send back a token of the last answer, to read what they have written. Here every read sees that by itself. */
function answerOf(results: Result | readonly Result[]): Answer {
  const status = 'error' in results ? 400 : 200;
  return { ...json(results, status), headers: ['Upstash-Sync-Token', String(++answers)] };
}

function resultOf(value: unknown, isBase64: boolean): Result {
  if (isError(value)) return { error: value.error };
  // The one word that is never encoded.
  return { result: value === 'OK' ? value : shown(value, isBase64) };
}

function shown(value: unknown, isBase64: boolean): unknown {
  if (Array.isArray(value)) return value.map((item) => shown(item, isBase64));
  if (isError(value)) return shown(value.error, isBase64);
  if (typeof value === 'string') return isBase64 ? Buffer.from(value).toString('base64') : value;
  if (typeof value !== 'object' || value === null || !('base64' in value)) return value;
  const encoded = String(value.base64);
  return isBase64 ? encoded : Buffer.from(encoded, 'base64').toString();
}

function isError(value: unknown): value is { readonly error: string } {
  return typeof value === 'object' && value !== null && 'error' in value;
}

/** Events as the replies of Redis, with commas between their words. */
function linesOf(kind: 'channels' | 'patterns', names: Words): StreamForm {
  const begun = kind === 'channels' ? 'subscribe' : 'psubscribe';
  const beginning = names.map((name, index) => eventOf(begun, name, String(index + 1))).join('');
  return { beginning, eventOf: messageEventOf };
}

const messageEventOf: StreamForm['eventOf'] = ({ channel, content }, pattern) =>
  pattern === undefined
    ? eventOf('message', channel, content)
    : eventOf('pmessage', pattern, channel, content);

/** Lines are converted piece by piece, since a message can have millions. */
function eventOf(...words: readonly (string | Uint8Array)[]): Buffer {
  const text = words.map((word) => Buffer.from(word).toString()).join(',');
  const pieces = [Buffer.from('data: ')];
  for (const [piece] of text.matchAll(/[^]{1,16384}(?:(?<=\r)\n)?/gu))
    pieces.push(Buffer.from(piece.replaceAll(/\r\n?|\n/g, '\ndata: ')));
  return Buffer.concat([...pieces, Buffer.from('\n\n')]);
}
