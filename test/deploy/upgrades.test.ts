/** The commands of the pages about restarts and upgrades replace one node after the other, each when the others can do without it. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test, type TestContext } from 'node:test';

import { parse, parseAllDocuments } from 'yaml';
import * as z from 'zod';

const repository = path.join(import.meta.dirname, '../..');
const read = (name: string): string => readFileSync(path.join(repository, name), 'utf8');

/** The first commands below a heading of a page. */
function commandsBelow(heading: string, page: string): string {
  const text = read(page);
  const from = text.search(new RegExp(`^##+ ${heading}$`, 'm'));
  assert.ok(from >= 0, `${page} has no heading ${heading}`);
  return /```sh\n([^]*?)```/.exec(text.slice(from))?.[1] ?? '';
}

/**
 * Runs commands where `curl`, `docker` and `ssh` only note how they are called. Each question to a node is first answered
 * with no.
 */
function calledBy(t: TestContext, commands: string): readonly string[] {
  const folder = mkdtempSync(path.join(tmpdir(), 'mini-dynamo-commands-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const log = path.join(folder, 'log');
  const note = `#!/bin/sh\necho "\${0##*/} $*" >> ${log}\n`;
  const isRepeated = `[ "$(grep -cxF "curl $*" ${log})" -gt 1 ]\n`;
  const programs = { curl: note + isRepeated, docker: note, ssh: note, sleep: '#!/bin/sh\n' };
  for (const [name, script] of Object.entries(programs)) {
    writeFileSync(path.join(folder, name), script, { mode: 0o755 });
  }
  const env = { ...process.env, PATH: `${folder}:${process.env['PATH']}` };
  const { status, stderr } = spawnSync('sh', ['-ec', commands], { env, encoding: 'utf8' });
  assert.equal(status, 0, stderr);
  return readFileSync(log, 'utf8').trim().split('\n');
}

test('containers are replaced one by one, each when its node is safe to stop', (t) => {
  const service = z.object({ ports: z.array(z.string()), profiles: z.array(z.string()).optional() });
  const { services } = z
    .object({ services: z.record(z.string(), service) })
    .parse(parse(read('compose.yaml'), { merge: true }));
  const nodes = Object.entries(services).filter(([, { profiles }]) => profiles === undefined);
  const expected = nodes.flatMap(([name, { ports }]) => {
    const question = `curl -sfo /dev/null http://${ports[0]?.replace(/:\d+$/, '')}/spare`;
    return [question, question, `docker compose up --detach --no-deps --wait --force-recreate ${name}`];
  });
  const called = calledBy(t, commandsBelow('Containers', 'docs/operations/troubleshooting.md'));
  assert.deepEqual(called, expected);
});

test('services on several machines are restarted one by one, each when its node is safe to stop', (t) => {
  const called = calledBy(t, commandsBelow('Rolling restart', 'docs/operations/troubleshooting.md'));
  const expected = ['n1', 'n2', 'n3'].flatMap((node) => {
    const ask = (page: string): string => `curl -sf http://${node}:9001/${page}`;
    const restart = `ssh ${node} sudo systemctl restart mini-dynamo`;
    return [ask('spare'), ask('spare'), restart, ask('ready'), ask('ready')];
  });
  assert.deepEqual(called, expected);
});

test('the new image goes to the container of the StatefulSet', () => {
  const commands = read('deploy/helm/mini-dynamo/README.md');
  const [, set, container] = /set image statefulset\/(\S+) ([^=]+)=/.exec(commands) ?? [];
  const named = z.object({ name: z.string() });
  const template = z.object({ spec: z.object({ containers: z.array(named) }) });
  const schema = z.object({
    kind: z.literal('StatefulSet'),
    metadata: named,
    spec: z.object({ template }),
  });
  const sets = parseAllDocuments(read('deploy/kubernetes.yaml')).flatMap((document) => {
    const { data } = schema.safeParse(document.toJS());
    return data === undefined ? [] : [[data.metadata.name, data.spec.template.spec.containers[0]?.name]];
  });
  assert.deepEqual(sets, [[set, container]]);
});

test('a node has time to stop wherever it runs', () => {
  const seconds = Number(
    /stop a node cleanly within (\d+) seconds/.exec(read('docs/reference/command-line.md'))?.[1],
  );
  const graces = [
    /^TimeoutStopSec=(\d+)$/m.exec(read('deploy/mini-dynamo.service')),
    /stop_grace_period: (\d+)s$/m.exec(read('compose.yaml')),
    /terminationGracePeriodSeconds: (\d+)$/m.exec(read('deploy/kubernetes.yaml')),
  ].map((found) => Number(found?.[1]));
  assert.ok(
    graces.every((grace) => grace > seconds),
    `${graces.join()} for ${seconds} s`,
  );
});
