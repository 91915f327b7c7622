/** Finds Docker or Podman, and lets `docker compose` use it. */

import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';

import { waitTimeoutMs } from '../e2e/wait-timeout.ts';
import { until } from '../support/wait.ts';

export type EngineName = 'docker' | 'podman';

export interface ContainerEngine {
  /** The variables that point `docker compose` at the engine. */
  readonly environment: Readonly<Record<string, string>>;
  stop(): Promise<void>;
}

/** The first engine that works and has, or can pull, `image`. Undefined if there is none, or no `docker compose`. */
export function findEngine(image: string): EngineName | undefined {
  if (!succeeds('docker', 'compose', 'version')) return undefined;
  return (['docker', 'podman'] as const).find(
    (name) =>
      succeeds(name, 'info') && (succeeds(name, 'image', 'inspect', image) || succeeds(name, 'pull', image)),
  );
}

/** Makes an engine available to a Compose project. Podman has no daemon, so its API is served on a socket in `folder`. */
export async function startEngine(
  name: EngineName,
  { folder, project }: { readonly folder: string; readonly project: string },
): Promise<ContainerEngine> {
  if (name === 'docker') return { environment: {}, stop: () => Promise.resolve() };
  const socket = path.join(folder, 'podman.sock');
  const service = spawn('podman', ['system', 'service', '--time=0', `unix://${socket}`], { stdio: 'ignore' });
  const exited = once(service, 'exit');
  await until(() => existsSync(socket), 'Podman serves its API');
  // Podman leaves the scheduling of health checks to systemd, which a test machine may lack.
  const timer = setInterval(() => void runHealthChecks(project), 5_000);
  return {
    environment: { DOCKER_HOST: `unix://${socket}`, DOCKER_BUILDKIT: '0' },
    stop: async () => {
      clearInterval(timer);
      service.kill();
      await exited;
    },
  };
}

async function runHealthChecks(project: string): Promise<void> {
  const run = promisify(execFile);
  const { stdout } = await run('podman', [
    'ps',
    '--quiet',
    `--filter=label=com.docker.compose.project=${project}`,
  ]);
  const containers = stdout.match(/\w+/g) ?? [];
  await Promise.allSettled(containers.map((id) => run('podman', ['healthcheck', 'run', id])));
}

function succeeds(program: string, ...argv: readonly string[]): boolean {
  return spawnSync(program, argv, { stdio: 'ignore', timeout: waitTimeoutMs }).status === 0;
}
