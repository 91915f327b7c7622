/** What the tests of an edited node list share: requests that outlast restarts, and the manual's runbook. */

import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { formatAddress } from '../../src/program/address.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import type { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { until } from '../support/wait.ts';
import { mainPath, repositoryRoot, runCommand } from './run-command.ts';

export const withoutLineages = { commit: '9ba9293b', level: 6 };

/** Repeats a request until the node gives a definite answer, and returns its body. */
export async function request(
  cluster: TemporaryCluster,
  id: string,
  key: string,
  init?: RequestInit,
): Promise<string> {
  let body = '';
  await until(async () => {
    const url = `http://${formatAddress(cluster.node(id).address)}/kv/${key}`;
    const response = await fetch(url, init).catch(() => undefined);
    body = (await response?.text()) ?? '';
    return response !== undefined && response.status < 500;
  }, key);
  return body;
}

/** Runs the manual's commands that keep the data of n1, and import the keys of n2 and n3. */
export async function keepN1(cluster: TemporaryCluster): Promise<void> {
  const manual = await readFile(join(repositoryRoot, 'docs/operations/diverged-nodes.md'), 'utf8');
  const [, section = ''] = /\n## Keeping one side\n(.*?)(?:\n#|$)/s.exec(manual) ?? [];
  const [port] = await findFreePorts(1);
  const script = Array.from(section.matchAll(/```sh\n(.*?)```/gs), ([, block]) => block)
    .join('')
    .replaceAll('mini-dynamo', `'${process.execPath}' '${mainPath}'`)
    .replaceAll('127.0.0.1:9100', `127.0.0.1:${port}`);
  try {
    await promisify(execFile)('sh', ['-ec', script], { cwd: cluster.folder });
  } catch (error) {
    await runCommand(['down', '--config', 'other.json'], { cwd: cluster.folder });
    throw error;
  }
}
