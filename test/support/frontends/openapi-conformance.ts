/** Validates real HTTP responses against `/openapi.json`, as strictly as a generated client would. */

import * as z from 'zod';

type Schema = Parameters<typeof z.fromJSONSchema>[0];
type Content = Readonly<Partial<Record<string, { readonly schema: Schema }>>>;

export interface OpenApiOperation {
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Partial<Record<string, { readonly content?: Content }>>>;
}

export interface ApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Partial<Record<string, OpenApiOperation>>>>>;
  readonly components: { readonly schemas: object };
}

export interface ObservedResponse {
  readonly status: number;
  readonly contentType: string | null;
  readonly text: string;
}

const compiled = new WeakMap<object, z.ZodType>();

/**
 * Describes how a response deviates from the OpenAPI description of the operation `name`, such as `GET /kv/{key}`. Returns undefined if the
 * response conforms.
 */
export function findMismatch(
  document: ApiDocument,
  name: string,
  { status, contentType, text }: ObservedResponse,
): string | undefined {
  const [method = '', path = ''] = name.split(' ');
  const { responses = {} } = document.paths[path]?.[method.toLowerCase()] ?? {};
  const response = responses[status] ?? (status >= 400 ? responses['default'] : undefined);
  const label = `${status} of ${name}`;
  if (response === undefined) return `${label} is not described`;
  const { content } = response;
  if (contentType === null) return content === undefined ? undefined : `${label} has no body`;
  const [type = ''] = contentType.split(';');
  const { schema } = content?.[type] ?? content?.['*/*'] ?? {};
  if (typeof schema !== 'object') return `${label} is ${type}, which is not described`;
  if (type !== 'application/json' || content?.[type] === undefined) return undefined;
  if (!compiled.has(schema)) {
    const json = JSON.stringify({ ...schema, $defs: document.components.schemas });
    compiled.set(
      schema,
      z.fromJSONSchema(JSON.parse(json.replaceAll('#/components/schemas/', '#/$defs/')) as Schema),
    );
  }
  const error = compiled.get(schema)?.safeParse(JSON.parse(text)).error;
  return error && `${label}: ${z.prettifyError(error)} in ${text.slice(0, 300)}`;
}
