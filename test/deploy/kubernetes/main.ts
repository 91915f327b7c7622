/**
 * Runs the commands of docs/operations/kubernetes.md on a real cluster, while an application writes, and prints its pauses.
 *
 *   node test/deploy/kubernetes/main.ts --context NAME --image IMAGE --previous-image IMAGE [--haproxy-image IMAGE] [new] [upgrade] [variants]
 *
 * It never uses the current context, and changes only namespaces that it creates and deletes. The cluster needs five machines, a default
 * storage class, and the images of this checkout and of the last release.
 */

import { parseArgs } from 'node:util';

import { planNewRelease } from './new-release.ts';
import { planUpgrade, planVariants } from './other-releases.ts';
import { Terminal } from './terminal.ts';

const parts = { new: planNewRelease, upgrade: planUpgrade, variants: planVariants };
const text = { type: 'string' } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { context: text, image: text, 'previous-image': text, 'haproxy-image': text },
});
const {
  context = '',
  image = '',
  'previous-image': previousImage = '',
  'haproxy-image': haproxyImage,
} = values;
if (
  [context, image, previousImage].includes('') ||
  !positionals.every((name) => Object.hasOwn(parts, name))
) {
  console.error(
    `Give --context, --image and --previous-image, and optionally some of: ${Object.keys(parts).join(', ')}`,
  );
  process.exit(2);
}

for (const [part, plan] of Object.entries(parts)) {
  if (positionals.length > 0 && !positionals.includes(part)) continue;
  const terminal = new Terminal({ context, image, previousImage, haproxyImage });
  try {
    await terminal.open();
    for (const [name, run] of Object.entries(plan(terminal))) {
      const startMs = performance.now();
      console.log(`${part}: ${name}`);
      await run();
      console.log(`  done in ${Math.round((performance.now() - startMs) / 1_000)} s`);
    }
  } catch (error) {
    process.exitCode = 1;
    console.log(error);
    const logs =
      'kubectl logs --selector app.kubernetes.io/name --prefix --tail 10; kubectl logs --namespace web app --all-containers --tail 20';
    console.log(await terminal.type(`(kubectl get pods,pvc; ${logs}) 2>&1 || true`));
  } finally {
    await terminal.close();
  }
}
