/**
 * Paths in an installed package. `compile.mjs` inserts calls of these functions where a module asks for its own path, since its bundle is
 * in another folder.
 */

import { fileURLToPath } from 'node:url';

/** @param {string} name a path below `dist` */
export function urlInPackage(name) {
  // Written in this form because the CommonJS bundles substitute another expression.
  const url = import.meta.url;
  return url.slice(0, url.lastIndexOf('/dist/') + '/dist/'.length) + name;
}

/** @param {string} name */
export function fileInPackage(name) {
  return fileURLToPath(urlInPackage(name));
}
