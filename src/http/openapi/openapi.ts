/**
 * The HTTP API as OpenAPI 3.1: `/openapi.json` for client generators, and `/openapi` as an HTML page.
 *
 * Paths, permissions and request bodies are generated from the route table. `route-descriptions.ts` adds the summaries, and
 * `response-table.ts` the response schemas. Only `/kv` is not in the route table.
 */

import * as z from 'zod';

import { errorCodes } from '../../core/errors.ts';
import { responseTable } from '../../api/response-table.ts';
import type { ProcessStats } from '../../diagnosis/metric-table.ts';
import { isRedisPath } from '../connection/error-reply.ts';
import { json, route, type RouteResponse, type Route } from '../route.ts';
import { routeDescriptions, keyPaths, type Content, type RouteDescription } from './route-descriptions.ts';

type Json = Readonly<Record<string, unknown>>;

const responseSchemas: Readonly<Partial<Record<string, z.ZodType>>> = responseTable;

/** The routes that serve the API description. */
export function openApiRoutes(
  routes: () => readonly Route[],
  processStats: (() => Promise<ProcessStats>) | undefined,
): readonly Route[] {
  let cachedDocument: Promise<OpenApi> | undefined;
  const build = async (): Promise<OpenApi> =>
    buildOpenApi(routes(), (await processStats?.())?.version ?? 'unknown');
  // Cache the document, because it takes tens of milliseconds to build and unauthenticated clients can request it.
  const getDocument = (): Promise<OpenApi> => (cachedDocument ??= build());
  return [
    route('GET /openapi.json', 'none', async () => json(await getDocument())),
    route('GET /openapi', 'none', async () => renderHtml(await getDocument())),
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

export function buildOpenApi(routes: readonly Route[], version: string): OpenApi {
  const paths: Record<string, Record<string, Operation>> = {};
  for (const [path, methods] of Object.entries(keyPaths)) {
    for (const [method, description] of Object.entries(methods)) {
      (paths[path] ??= {})[method] = buildOperation(`${method} ${path}`, description, { permission: 'user' });
    }
  }
  for (const { name, permission, body } of routes) {
    const [method = '', path = ''] = name.split(' ');
    // The web console's static files are not part of the API.
    if (path.startsWith('/ui')) continue;
    const response = responseSchemas[name];
    const fullDescription = { summary: name, ...(response && { response }), ...routeDescriptions[name] };
    const template = path.replace(/\*$/, '{words}');
    (paths[template] ??= {})[method.toLowerCase()] = buildOperation(name, fullDescription, {
      permission,
      body,
    });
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
        Error: toJsonSchema(errorSchema),
        RedisError: toJsonSchema(z.object({ error: z.string() })),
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
  retryable: z.boolean().optional(),
  silent: z.array(z.string()).optional().describe('the replicas that did not respond to the write'),
  key: z.string().optional().describe('the key whose condition or operation aborted a transaction'),
  key_base64: z.string().optional(),
  operation_code: z.string().optional().describe('the error code of that operation, such as WRONGTYPE'),
});

function buildOperation(
  name: string,
  description: RouteDescription,
  { permission, body }: Pick<Route, 'permission'> & { readonly body?: Route['body'] },
): Operation {
  const path = name.slice(name.indexOf(' ') + 1);
  const pathParameters = [...path.matchAll(/\{(\w+)\}|\*$/g)].map(([, name = 'words']) => name);
  const { summary, fields = {}, query, headers } = description;
  const notes = Object.entries(fields).map(([field, meaning]) => `\`${field}\`: ${meaning}.`);
  if (permission !== 'none' && permission !== 'user')
    notes.unshift(`Requires a user with the --${permission} permission.`);
  const content = buildContent(body === undefined || body === 'bytes' ? description.body : body);
  const isOptional =
    body === undefined || body === 'bytes'
      ? description.isBodyOptional === true
      : body.safeParse(null).success;
  return {
    operationId: toOperationId(name),
    summary,
    ...(permission === 'none' ? { security: [{}] } : {}),
    ...(notes.length > 0 && { description: notes.join('\n\n') }),
    parameters: [
      ...pathParameters.map((item) => ({
        name: item,
        in: 'path',
        required: true,
        schema: { type: 'string' },
      })),
      ...buildParameters('query', query),
      ...buildParameters('header', headers),
    ],
    ...('content' in content ? { requestBody: { required: !isOptional, ...content } } : {}),
    responses: buildResponses(path, description),
  };
}

/**
 * Builds the responses of a route. The default media type, which is sent if the request has no `Accept` header, is listed first, because
 * generated clients use the first type.
 */
function buildResponses(
  path: string,
  { response, status = 200, otherResponses = {}, isProbe }: RouteDescription,
): object {
  const isForRedis = isRedisPath(path);
  const schema = { $ref: `#/components/schemas/${isForRedis ? 'RedisError' : 'Error'}` };
  const [jsonMediaType, textMediaType] = [
    { 'application/json': { schema } },
    { 'text/plain': { schema: { type: 'string' } } },
  ];
  const [jsonFirst, textFirst] = [
    { ...jsonMediaType, ...textMediaType },
    { ...textMediaType, ...jsonMediaType },
  ];
  const unavailableContent =
    isProbe === true ? withErrorSchema(buildMediaTypes(response), schema) : jsonFirst;
  return {
    [status]: { description: 'Success.', ...buildContent(response) },
    ...Object.fromEntries(
      Object.entries(otherResponses).map(([otherStatus, { description, response: content }]) => [
        otherStatus,
        { description, ...buildContent(content) },
      ]),
    ),
    503: { description: 'The node or its quorum is unavailable.', content: unavailableContent },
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
function withErrorSchema(types: MediaTypes, errorRef: object): MediaTypes {
  const { 'application/json': jsonMedia } = types;
  const schema = jsonMedia === undefined ? errorRef : { anyOf: [jsonMedia.schema, errorRef] };
  return { ...types, 'application/json': { schema }, 'text/plain': { schema: { type: 'string' } } };
}

/** Derives the `operationId` from a route name. For example, `GET /redis/*` becomes `getRedisWords`. */
function toOperationId(routeName: string): string {
  const [method = '', path = ''] = routeName.replace('*', 'words').split(' ');
  const words = path.split(/\W+/).filter((word) => word !== '');
  return [method.toLowerCase(), ...words.map((word) => word.slice(0, 1).toUpperCase() + word.slice(1))].join(
    '',
  );
}

type MediaTypes = Readonly<Record<string, { readonly schema: object }>>;

function buildContent(content: Content | undefined): object {
  return content === undefined ? {} : { content: buildMediaTypes(content) };
}

function buildMediaTypes(content: Content = []): MediaTypes {
  return Object.fromEntries(
    [content].flat().map((item) => {
      if (typeof item !== 'string') return ['application/json', { schema: toJsonSchema(item) }];
      return [
        item,
        { schema: { type: 'string', ...(item.startsWith('text/') ? {} : { format: 'binary' }) } },
      ];
    }),
  );
}

function buildParameters(location: 'query' | 'header', schema: z.ZodObject | undefined): readonly object[] {
  return Object.entries(schema?.shape ?? {}).map(([name, value]) => {
    const { description, ...type } = toJsonSchema(value as z.ZodType);
    const required = !(value as z.ZodType).safeParse(undefined).success;
    return {
      name,
      in: location,
      required,
      ...(description === undefined ? {} : { description }),
      schema: type,
    };
  });
}

/** Converts a Zod schema's input type to JSON Schema. Omits any validation that JSON Schema cannot express. */
function toJsonSchema(schema: z.ZodType): Record<string, unknown> {
  const { $schema: _, ...type } = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' });
  return type;
}

function renderHtml({ paths }: OpenApi): RouteResponse {
  const rows = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { summary, ...details }]) => {
      const text = escapeHtml(JSON.stringify(details, undefined, 2));
      return `<details><summary><code>${method.toUpperCase()} ${escapeHtml(path)}</code> ${escapeHtml(summary)}</summary><pre>${text}</pre></details>`;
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

function escapeHtml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
}
