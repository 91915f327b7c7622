/**
 * Runs the CLI from a bundle, for `npm run up` and other scripts that start nodes. Without the bundle, a node loads hundreds of modules,
 * which takes three times as much CPU time at startup and 50 MB more memory.
 */

import { bundleCli } from './build/bundle-cli.mjs';

process.env['NODE_OPTIONS'] = await bundleCli();
await import('../bin/mini-dynamo.mjs');
