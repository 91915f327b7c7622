/** Detects the differences between JavaScript runtimes that affect failover and watches. */

import { classifyGlobalDispatcher } from './global-dispatcher.ts';

const { navigator, process, Deno } = globalThis as {
  readonly navigator?: { readonly userAgent?: string };
  readonly process?: {
    readonly versions?: { readonly node?: string; readonly bun?: string };
  };
  readonly Deno?: unknown;
};

/**
 * True in workerd (Cloudflare Workers). That runtime drops timers and connections at the end of the incoming request that started them. A
 * client call must therefore never wait for a timer or connection that another call has started.
 */
export const isolatesRequests: boolean = navigator?.userAgent === 'Cloudflare-Workers';

/** Whether `fetch` distinguishes a refused connection from a broken one. True in Node, Bun and Deno, but not in workerd or browsers. */
export const reportsConnectionRefused: boolean =
  !isolatesRequests && (process?.versions?.node !== undefined || Deno !== undefined);

export const isBun: boolean = process?.versions?.bun !== undefined;
export const isDeno: boolean = Deno !== undefined;
export const isNode: boolean = reportsConnectionRefused && !isBun && !isDeno;

let checkedFetch: unknown;
let isNodeFetch = false;

/**
 * Whether `fetch` and the dispatcher beneath it are Node's own. Programs replace them to trace, mock or proxy requests. Fake timers count as
 * a replacement too, because undici would wait for them.
 */
export function hasPlainNodeFetch(): boolean {
  const { fetch, setImmediate } = globalThis as Partial<
    Record<'fetch' | 'setImmediate', { readonly name: string }>
  >;
  if (fetch !== checkedFetch) {
    checkedFetch = fetch;
    isNodeFetch = isNode && typeof fetch === 'function' && String(fetch).includes('internal/deps/undici');
  }
  return isNodeFetch && classifyGlobalDispatcher() === 'default' && setImmediate?.name === 'setImmediate';
}

/**
 * The header by which a node tells a program's `fetch` from a browser's: pages cannot set it, and browsers send it only together with
 * `Sec-Fetch-Site`. Node 26 and Deno do not always send it themselves.
 */
export const programHeaders: Readonly<Record<string, string>> = reportsConnectionRefused
  ? { 'Sec-Fetch-Mode': 'cors' }
  : {};

/** Whether `fetch` resends even a `POST` if a reused connection breaks. True in Bun before 1.4 (oven-sh/bun#28706). */
export const resendsPost: boolean = /^1\.[0-3]\./.test(process?.versions?.bun ?? '');
