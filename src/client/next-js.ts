/** Keeps requests out of the data cache of Next.js, which replaces `fetch`. Version 14 caches replies for a year by default. */

/**
 * Options of `fetch` that only Next.js reads. With `internal`, it passes the request on untouched, so that pages stay static or dynamic, as
 * with any database driver. That flag is undocumented, so `revalidate` turns the cache off wherever the flag is ignored.
 *
 * `cache: 'no-store'` would make every page dynamic, which a static export cannot be.
 */
export const uncachedOptions: object = { next: { internal: true, revalidate: 0 } };

/** Whether `fetch` has thrown to stop the prerendering of a page. Next.js must get that error back unchanged. */
export function isRenderSignal(error: unknown): error is Error {
  return typeof error === 'object' && error !== null && 'digest' in error && typeof error.digest === 'string';
}
