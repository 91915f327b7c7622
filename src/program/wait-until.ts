/** Polls for a condition outside this process. */

/** Polls every `everyMs` until `condition` holds. Resolves to false if it does not hold within `boundMs`. */
export async function waitUntil(
  condition: () => Promise<boolean>,
  options: { readonly boundMs: number; readonly everyMs?: number },
): Promise<boolean> {
  const deadline = performance.now() + options.boundMs;
  for (;;) {
    if (await condition()) return true;
    if (performance.now() >= deadline) return false;
    await new Promise((resolve) => setTimeout(resolve, options.everyMs ?? 50));
  }
}
