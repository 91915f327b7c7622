/** Clean-up that leaves nothing reachable. node:test keeps the hooks of finished tests, and with them every node that a hook has seen. */

import type { TestContext } from 'node:test';

/** Like `test.after`, but forgets `cleanUp` once it has run. */
export function afterTest(test: TestContext, cleanUp: (() => unknown) | undefined): void {
  test.after(async () => {
    const run = cleanUp;
    cleanUp = undefined;
    await run?.();
  });
}
