/**
 * One route outside `/kv`: its method and path, its required permission, its body schema, and its handler.
 *
 * `operator-routes.ts` lists all of them. Handlers return data and throw `StoreError`, so that limits, headers
 * and the form of errors are the same everywhere.
 */

import type { OutgoingHttpHeader } from 'node:http';
import type * as z from 'zod';
import type { Permission } from '../access/permission.ts';
import type { ClientReply } from './connection/client-reply.ts';

/** The arguments of a handler. */
interface RouteRequest<Body = undefined> {
  /** The path as it was sent. */
  readonly path: string;
  /** The query as it was sent, without its question mark, since keys need not be text. */
  readonly query: string;
  readonly body: Body;
  /** The exchange itself, for its headers and its user. */
  readonly reply: ClientReply;
}

export interface Answer {
  /** 200 by default. */
  readonly status?: number;
  /** The media type of the body; plain text by default. */
  readonly type?: string;
  readonly body?: string | Uint8Array;
  /** Additional headers, a flat list (name, value, …). */
  readonly headers?: readonly OutgoingHttpHeader[];
}

/** Undefined if the handler has sent the reply itself. */
type Answered = Answer | undefined;
type Handler<Body> = (request: RouteRequest<Body>) => Answered | Promise<Answered>;

/** Routes have no per-key permission. A route that involves keys checks each key in its handler. */
export type RoutePermission = Extract<Permission, 'none' | 'user' | 'monitor' | 'admin'>;

export interface Route {
  /** Such as `GET /health`, or `GET /redis/*` for all paths below; a route for `GET` serves `HEAD` too. */
  readonly name: `${'GET' | 'POST' | 'PUT' | 'DELETE'} /${string}`;
  /** The required permission, if the cluster has users. */
  readonly permission: RoutePermission;
  /** The schema of the JSON body; `bytes` for a raw body, and undefined for a route without a body. */
  readonly body: z.ZodType | 'bytes' | undefined;
  /** The maximum body size; undefined for the default, which suits bodies without values. */
  readonly bodyBytesMax: number | undefined;
  /**
   * The body holds Redis commands. It may have many values, and a number that a double would round arrives as a string. The schema in
   * `body` is then only documentation, and the handler validates the commands: a schema would allocate an error for every invalid argument.
   */
  readonly hasCommands?: true;
  readonly handle: Handler<unknown>;
}

/** A route without a body. */
export function route(name: Route['name'], permission: RoutePermission, handle: Handler<undefined>): Route {
  return { name, permission, body: undefined, bodyBytesMax: undefined, handle: handle as Handler<unknown> };
}

/** A route whose JSON body is validated against the schema `body`. */
export function routeWithBody<Body>(
  name: Route['name'],
  permission: RoutePermission,
  body: z.ZodType<Body>,
  handle: Handler<Body>,
  bodyBytesMax?: number,
): Route {
  return { name, permission, body, bodyBytesMax, handle: handle as Handler<unknown> };
}

/** A route for all users whose JSON holds Redis commands; see `Route.hasCommands`. */
export function routeWithCommands(
  name: Route['name'],
  body: z.ZodType,
  bodyBytesMax: number,
  handle: Handler<unknown>,
): Route {
  return { name, permission: 'user', body, bodyBytesMax, hasCommands: true, handle };
}

/** A route that takes a raw body of at most `bodyBytesMax` bytes. */
export function routeWithBytes(
  name: Route['name'],
  permission: RoutePermission,
  bodyBytesMax: number,
  handle: Handler<Uint8Array>,
): Route {
  return { name, permission, body: 'bytes', bodyBytesMax, handle: handle as Handler<unknown> };
}

export const jsonType = 'application/json; charset=utf-8';

export function json(value: object, status = 200): Answer {
  return { status, type: jsonType, body: JSON.stringify(value) };
}
