import { readFileSync } from 'node:fs';

/** The version in `.nvmrc`. CI tests with it, the archives contain it, and the work per request is recorded with it. */
export const releaseNodeVersion = readFileSync(new URL('../.nvmrc', import.meta.url), 'utf8').trim();
