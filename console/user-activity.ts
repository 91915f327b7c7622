/** Tells whether someone is using the page. Listing keys is costly for the cluster, so an idle page does not refresh its listings. */

const idleAfterMs = 30_000;

let lastInputAtMs = Date.now();

for (const type of ['pointermove', 'pointerdown', 'keydown', 'input', 'wheel', 'visibilitychange'])
  document.addEventListener(type, () => (lastInputAtMs = Date.now()), { capture: true, passive: true });

export function isIdle(): boolean {
  return document.hidden || Date.now() - lastInputAtMs > idleAfterMs;
}
