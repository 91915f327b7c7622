/**
 * The HTTP API as OpenAPI 3.1: `/openapi.json` for client generators, and `/openapi` as an HTML page.
 *
 * Paths, permissions and request bodies are generated from the route table. `route-descriptions.ts` adds the summaries, and
 * `response-table.ts` the response schemas. Only `/kv` is not in the route table.
 */

import * as z from 'zod';

import { errorCodes } from '../../../core/errors.ts';
import { answerTable } from './response-table.ts';
import type { ProcessStats } from '../monitoring/metric-table.ts';
import { isRedisPath } from '../connection/error-reply.ts';
import { json, route, type Answer, type Route } from '../route.ts';
import { descriptions, keyPaths, type Content, type Description } from './route-descriptions.ts';

type Json = Readonly<Record<string, unknown>>;

const answers: Readonly<Partial<Record<string, z.ZodType>>> = answerTable;

/** The routes that serve the API description. */
export function openApiRoutes(
  routes: () => readonly Route[],
  processStats: (() => Promise<ProcessStats>) | undefined,
): readonly Route[] {
  let made: Promise<OpenApi> | undefined;
  const make = async (): Promise<OpenApi> =>
    openApiOf(routes(), (await processStats?.())?.version ?? 'unknown');
  // Cache the document, because it takes tens of milliseconds to build and unauthenticated clients can request it.
  const present = (): Promise<OpenApi> => (made ??= make());
  return [
    route('GET /openapi.json', 'none', async () => json(await present())),
    route('GET /openapi', 'none', async () => pageOf(await present())),
  ];
}

interface Operation {
  readonly summary: string;
  readonly description?: string;
  readonly [field: string]: unknown;
}

export interface OpenApi extends Json {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
}

export function openApiOf(routes: readonly Route[], version: string): OpenApi {
  const paths: Record<string, Record<string, Operation>> = {};
  for (const [path, methods] of Object.entries(keyPaths)) {
    for (const [method, description] of Object.entries(methods)) {
      (paths[path] ??= {})[method] = operationOf(`${method} ${path}`, description, { permission: 'user' });
    }
  }
  for (const { name, permission, body } of routes) {
    const [method = '', path = ''] = name.split(' ');
    // The web console's static files are not part of the API.
    if (path.startsWith('/ui')) continue;
    const answer = answers[name];
    const described = { summary: name, ...(answer && { answer }), ...descriptions[name] };
    const template = path.replace(/\*$/, '{words}');
    (paths[template] ??= {})[method.toLowerCase()] = operationOf(name, described, { permission, body });
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'mini-dynamo',
      version,
      description: 'A replicated key-value store. Any node serves any request.',
      license: { name: 'MIT', identifier: 'MIT' },
    },
    servers: [{ url: '/' }],
    security: [{}, { password: [] }, { token: [] }],
    paths,
    components: {
      securitySchemes: {
        password: { type: 'http', scheme: 'basic' },
        token: { type: 'http', scheme: 'bearer' },
      },
      schemas: {
        Error: jsonSchemaOf(errorSchema),
        RedisError: jsonSchemaOf(z.object({ error: z.string() })),
      },
    },
  };
}

const errorSchema = z.looseObject({
  code: z.enum(errorCodes),
  message: z.string(),
  outcome: z.enum(['not-applied', 'unknown']).optional(),
  acknowledged: z.int().optional(),
  answered: z.int().optional(),
  required: z.int().optional(),
  timed_out: z.boolean().optional(),
  silent: z.array(z.string()).optional().describe('the replicas that did not respond to the write'),
});

function operationOf(
  name: string,
  description: Description,
  { permission, body }: Pick<Route, 'permission'> & { readonly body?: Route['body'] },
): Operation {
  const path = name.slice(name.indexOf(' ') + 1);
  const names = [...path.matchAll(/\{(\w+)\}|\*$/g)].map(([, name = 'words']) => name);
  const { summary, query, headers } = description;
  const content = contentOf(body === undefined || body === 'bytes' ? description.body : body);
  const isOptional =
    body === undefined || body === 'bytes'
      ? description.isBodyOptional === true
      : body.safeParse(null).success;
  return {
    operationId: nameOf(name),
    summary,
    ...(permission === 'none' ? { security: [{}] } : {}),
    ...(permission === 'none' || permission === 'user'
      ? {}
      : { description: `Requires a user with the --${permission} permission.` }),
    parameters: [
      ...names.map((each) => ({ name: each, in: 'path', required: true, schema: { type: 'string' } })),
      ...parametersOf('query', query),
      ...parametersOf('header', headers),
    ],
    ...('content' in content ? { requestBody: { required: !isOptional, ...content } } : {}),
    responses: responsesOf(path, description),
  };
}

/**
 * Builds the responses of a route. The default media type, which is sent if the request has no `Accept` header, is listed first, because
 * generated clients use the first type.
 */
function responsesOf(path: string, { answer, status = 200, others = {}, isProbe }: Description): object {
  const isForRedis = isRedisPath(path);
  const schema = { $ref: `#/components/schemas/${isForRedis ? 'RedisError' : 'Error'}` };
  const [asJson, asText] = [
    { 'application/json': { schema } },
    { 'text/plain': { schema: { type: 'string' } } },
  ];
  const [jsonFirst, textFirst] = [
    { ...asJson, ...asText },
    { ...asText, ...asJson },
  ];
  const unavailable = isProbe === true ? withError(mediaTypesOf(answer), schema) : jsonFirst;
  return {
    [status]: { description: 'Success.', ...contentOf(answer) },
    ...Object.fromEntries(
      Object.entries(others).map(([other, { description, answer: content }]) => [
        other,
        { description, ...contentOf(content) },
      ]),
    ),
    503: { description: 'The node or its quorum is unavailable.', content: unavailable },
    507: { description: 'A disk is full.', content: jsonFirst },
    default: {
      description: isForRedis
        ? 'An error.'
        : 'An error: one line of text, or JSON with `Accept: application/json`.',
      content: isForRedis ? jsonFirst : textFirst,
    },
  };
}

/**
 * Adds the error schema to a health probe's 503 response. A 503 has either the probe's usual body or, if the request was refused, an error
 * body.
 */
function withError(types: MediaTypes, error: object): MediaTypes {
  const { 'application/json': own } = types;
  const schema = own === undefined ? error : { anyOf: [own.schema, error] };
  return { ...types, 'application/json': { schema }, 'text/plain': { schema: { type: 'string' } } };
}

/** Derives the `operationId` from a route name. For example, `GET /redis/*` becomes `getRedisWords`. */
function nameOf(route: string): string {
  const [method = '', path = ''] = route.replace('*', 'words').split(' ');
  const words = path.split(/\W+/).filter((word) => word !== '');
  return [method.toLowerCase(), ...words.map((word) => word.slice(0, 1).toUpperCase() + word.slice(1))].join(
    '',
  );
}

type MediaTypes = Readonly<Record<string, { readonly schema: object }>>;

function contentOf(content: Content | undefined): object {
  return content === undefined ? {} : { content: mediaTypesOf(content) };
}

function mediaTypesOf(content: Content = []): MediaTypes {
  return Object.fromEntries(
    [content].flat().map((each) => {
      if (typeof each !== 'string') return ['application/json', { schema: jsonSchemaOf(each) }];
      return [
        each,
        { schema: { type: 'string', ...(each.startsWith('text/') ? {} : { format: 'binary' }) } },
      ];
    }),
  );
}

function parametersOf(place: 'query' | 'header', schema: z.ZodObject | undefined): readonly object[] {
  return Object.entries(schema?.shape ?? {}).map(([name, value]) => {
    const { description, ...type } = jsonSchemaOf(value as z.ZodType);
    const required = !(value as z.ZodType).safeParse(undefined).success;
    return { name, in: place, required, ...(description === undefined ? {} : { description }), schema: type };
  });
}

/** Converts a Zod schema's input type to JSON Schema. Omits any validation that JSON Schema cannot express. */
function jsonSchemaOf(schema: z.ZodType): Record<string, unknown> {
  const { $schema: _, ...type } = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' });
  return type;
}

/** Renders the document as HTML. */
function pageOf({ paths }: OpenApi): Answer {
  const rows = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { summary, ...details }]) => {
      const text = escaped(JSON.stringify(details, undefined, 2));
      return `<details><summary><code>${method.toUpperCase()} ${escaped(path)}</code> ${escaped(summary)}</summary><pre>${text}</pre></details>`;
    }),
  );
  const style =
    'body{font:16px/1.6 system-ui;max-width:60rem;margin:2rem auto;padding:0 1rem}summary{cursor:pointer}pre{overflow:auto}';
  const head = `<!doctype html><html lang="en"><meta charset="utf-8"><title>HTTP API</title><style>${style}</style>`;
  const body = `<h1>HTTP API</h1><p>Machine-readable version: <a href="openapi.json">openapi.json</a></p>${rows.join('\n')}</html>`;
  const policy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";
  return {
    type: 'text/html; charset=utf-8',
    body: head + body,
    headers: ['Content-Security-Policy', policy],
  };
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
}
