/** `npm run build:site`: writes the playground as a static site to the given folder, by default `dist/site`. */

import path from 'node:path';
import { writePage } from './bundle-pages.mjs';

const folder = path.resolve(process.argv[2] ?? 'dist/site');
try {
  await writePage('playground', folder);
  console.log(`The playground is in ${folder}. Any web server can host this folder, at any path.`);
} catch (error) {
  console.error(
    `The playground could not be written: ${error instanceof Error ? error.message : String(error)}`,
  );
  process.exitCode = 1;
}
