/**
 * Caches compiled TypeScript sources, so that a node starts in half the time.
 *
 * In a checkout every start strips the types of some two hundred files. Node's compile cache finds the result by the content of a
 * source, so it is never out of date. The cache is in the checkout, because another user could plant code in a shared temporary
 * folder. A package holds JavaScript and needs no cache.
 */

import nodeModule from 'node:module';
import { extname, join } from 'node:path';

import { loginVariable } from './api-client/login.ts';
import { allocatorEnvironment } from './program-process.ts';

const isCheckout = extname(import.meta.filename) === '.ts';
const cacheDirectory = join(import.meta.dirname, '..', '..', 'node_modules', '.cache', 'mini-dynamo');

/** The environment for a process that runs this program. */
export function childEnvironment(): NodeJS.ProcessEnv {
  const compileCache = isCheckout ? { NODE_COMPILE_CACHE: cacheDirectory } : {};
  // A node does not inherit the login of the command that starts it.
  const { [loginVariable]: _, ...environment } = process.env;
  return { ...allocatorEnvironment, ...compileCache, ...environment };
}

/** Writes the cache now, because a killed node could not write it on exit. */
export function saveCompileCache(): void {
  // Node 20 lacks this function, so it can't be a named import.
  if (isCheckout) nodeModule.flushCompileCache();
}
