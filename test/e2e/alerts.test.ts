/**
 * A real Prometheus reads the rules of `deploy/alerts.yml` and watches real nodes. `test/deploy/alerts.test.ts` has every
 * alert, in virtual time, and `peer-tls.test.ts` finds a value for each metric that they ask for.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import * as z from 'zod';

import { withoutProgram } from '../support/skips.ts';
import { findFreePorts } from '../../src/server/local-cluster/free-ports.ts';
import { TemporaryCluster } from '../../src/testing/temporary-cluster.ts';
import { alertRules } from '../docs/deploy-files.ts';
import { until } from '../support/wait.ts';

const skip = withoutProgram('prometheus');
const answerSchema = z.object({
  data: z.object({
    alerts: z.array(z.object({ state: z.string(), labels: z.record(z.string(), z.string()) })),
  }),
});

test('Prometheus alerts on a member that is down', { skip }, async (context) => {
  const cluster = await TemporaryCluster.create({ nodes: 3 });
  const write = (name: string, content: unknown): Promise<void> =>
    // YAML includes JSON.
    writeFile(join(cluster.folder, name), JSON.stringify(content));
  // The faults here last seconds.
  const rules = alertRules().map((rule) => ({ ...rule, for: '1s' }));
  await write('alerts.yml', { groups: [{ name: 'quick', rules }] });
  const targets = cluster.nodes.map(({ id, address }) => ({
    targets: [`${address.host}:${address.port}`],
    labels: { instance: id },
  }));
  await write('prometheus.yml', {
    global: { scrape_interval: '1s', scrape_timeout: '1s', evaluation_interval: '1s' },
    rule_files: ['alerts.yml'],
    scrape_configs: [{ job_name: 'mini-dynamo', static_configs: targets }],
  });
  const [port = 0] = await findFreePorts(1);
  const at = ['--config.file=prometheus.yml', '--storage.tsdb.path=metrics'];
  const prometheus = spawn('prometheus', [...at, `--web.listen-address=127.0.0.1:${port}`], {
    cwd: cluster.folder,
    stdio: 'ignore',
  });
  context.after(async () => {
    // Its data lies in the folder of the cluster.
    if (prometheus.kill('SIGKILL')) await once(prometheus, 'close');
    await cluster.remove();
  });

  await cluster.start();
  await cluster.kill('n2');
  let firing: readonly string[] = [];
  const tell = async (): Promise<boolean> => {
    const reply = await fetch(`http://127.0.0.1:${port}/api/v1/alerts`).catch(() => undefined);
    if (reply?.ok !== true) return false;
    const { alerts } = answerSchema.parse(await reply.json()).data;
    firing = alerts
      .filter(({ state }) => state === 'firing')
      .map(({ labels }) => `${labels['alertname']} ${labels['instance']}`);
    return ['n1', 'n3'].every((id) => firing.includes(`MiniDynamoMemberDown ${id}`));
  };
  await until(tell, () => `only these fire: ${firing.join(', ')}`);
});
