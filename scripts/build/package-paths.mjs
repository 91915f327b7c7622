/**
 * Resolves paths in an installed package. `compile-package.mjs` replaces each module's `import.meta` paths with calls to these functions, because
 * bundling moves the module's code to another folder.
 */

import { fileURLToPath } from 'node:url';

/** @param {string} name a path relative to `dist` */
export function urlInPackage(name) {
  // This must be spelled `import.meta.url`, because the CommonJS build replaces exactly that expression.
  const url = import.meta.url;
  return url.slice(0, url.lastIndexOf('/dist/') + '/dist/'.length) + name;
}

/** @param {string} name */
export function fileInPackage(name) {
  return fileURLToPath(urlInPackage(name));
}
