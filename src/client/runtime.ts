/** Detects the differences between JavaScript runtimes that affect failover and watches. */

const { navigator, process, Deno } = globalThis as {
  readonly navigator?: { readonly userAgent?: string };
  readonly process?: { readonly versions?: { readonly node?: string; readonly bun?: string } };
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

/**
 * The header by which a node tells a program's `fetch` from a browser's: pages cannot set it, and browsers send it only together with
 * `Sec-Fetch-Site`. Node 26 and Deno do not always send it themselves.
 */
export const programHeaders: Readonly<Record<string, string>> = reportsConnectionRefused
  ? { 'Sec-Fetch-Mode': 'cors' }
  : {};

/** Whether `fetch` resends even a `POST` if a reused connection breaks. True in Bun before 1.4 (oven-sh/bun#28706). */
export const resendsPost: boolean = /^1\.[0-3]\./.test(process?.versions?.bun ?? '');
