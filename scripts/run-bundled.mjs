/**
 * `npm run up` and other scripts that start nodes: runs the program from a bundle. A node that loads hundreds of modules takes three
 * times as much CPU time to start, and 50 MB more.
 */

import { bundleProgram } from './bundle-program.mjs';

process.env['NODE_OPTIONS'] = await bundleProgram();
await import('../bin/mini-dynamo.mjs');
