/**
 * `node scripts/build/pack-helm-chart.mjs FOLDER REPOSITORY`: packages the Helm chart of this version as `FOLDER/mini-dynamo-chart-VERSION.tgz`. Its
 * default image is `REPOSITORY:VERSION`, which the release workflow publishes.
 */

import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import manifest from '../../package.json' with { type: 'json' };

const [destination, repository] = process.argv.slice(2);
if (destination === undefined || repository === undefined)
  throw new Error('name a folder and an image repository');
const { version } = manifest;
using temporary = mkdtempDisposableSync(path.join(tmpdir(), 'mini-dynamo-chart-'));
const folder = temporary.path;
const chart = path.join(folder, 'mini-dynamo');
cpSync(path.join(import.meta.dirname, '../../deploy/helm/mini-dynamo'), chart, { recursive: true });
const values = path.join(chart, 'values.yaml');
// The names of GitHub's repositories may have capitals, but those of images may not.
const image = `${repository.toLowerCase()}:${version}`;
writeFileSync(
  values,
  readFileSync(values, 'utf8').replace(/^image: .*$/m, () => `image: ${image}`),
);
execFileSync('helm', [
  'package',
  chart,
  '--version',
  version,
  '--app-version',
  version,
  '--destination',
  folder,
]);
cpSync(
  path.join(folder, `mini-dynamo-${version}.tgz`),
  path.join(destination, `mini-dynamo-chart-${version}.tgz`),
);
