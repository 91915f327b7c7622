/**
 * Runs the CLI from a bundle, for `npm run up` and other scripts that start nodes. Without the bundle, a node loads hundreds of modules,
 * which takes three times as much CPU time at startup and 50 MB more memory.
 */

// oxlint-disable-next-line import/no-unassigned-import -- it exits on an old Node
import '../bin/check-node.mjs';

const { bundleCli } = await import('./build/bundle-cli.mjs');
process.env['NODE_OPTIONS'] = await bundleCli();
await import('../bin/mini-dynamo.mjs');
