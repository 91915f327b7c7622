/** Interprets the errors with which `fetch` rejects, which differ between runtimes. */

/** Matches the errors with which Node, Deno and Bun report a failure to connect. Browsers and workerd do not report the cause. */
const connectErrorPattern =
  /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused|tcp connect error/;
/** Matches the errors of an established connection. It also fails with `EHOSTUNREACH` or `ENETUNREACH` if its route is lost. */
const transferErrorPattern = /\b(?:read|write) E[A-Z]+/;

/** Whether the request certainly did not reach the node. */
export function wasNeverSent(error: unknown): boolean {
  const text = formatError(error);
  return connectErrorPattern.test(text) && !transferErrorPattern.test(text);
}

/** Joins the messages of an error and its causes, since `fetch failed` alone is not informative. */
export function formatError(error: unknown): string {
  // `instanceof Error` would fail under Jest, where the errors of `fetch` come from another JavaScript realm.
  if (typeof error !== 'object' || error === null || !('message' in error)) return String(error);
  const { code, cause, message } = error as { code?: unknown; cause?: unknown; message: unknown };
  const text = String(message);
  const description = typeof code === 'string' && !text.includes(code) ? `${code} ${text}` : text;
  return cause === undefined ? description : `${description}: ${formatError(cause)}`;
}
