/** The differences between JavaScript runtimes that failover and watches depend on. */

const { navigator, process, Deno } = globalThis as {
  readonly navigator?: { readonly userAgent?: string };
  readonly process?: { readonly versions?: { readonly node?: string } };
  readonly Deno?: unknown;
};

/**
 * In workerd, timers and connections belong to the request that started them and are dropped with it. A call must
 * therefore never wait for something that another call has started.
 */
export const isolatesRequests: boolean = navigator?.userAgent === 'Cloudflare-Workers';

/** Whether `fetch` distinguishes a refused connection from a broken one. True in Node, Bun and Deno, but not in workerd or browsers. */
export const reportsRefusals: boolean =
  !isolatesRequests && (process?.versions?.node !== undefined || Deno !== undefined);
