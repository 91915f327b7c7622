/**
 * `mini-dynamo demo`: runs and checks failure scenarios on temporary clusters. The last scenario runs without hinted handoff.
 *
 * The nodes are real processes with their own ports and a temporary data folder, so `./data` and any running cluster are unaffected. If a
 * step fails, the folder is kept so that the logs can be inspected.
 */

import { Command } from 'commander';

import { CommandFailure } from '../../program/command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import { stories, type Story } from '../demo/demo-stories.ts';
import { Steps } from '../demo/steps.ts';
import { say } from '../../program/terminal.ts';
import { ThrowawayCluster } from '../../testing/throwaway-cluster.ts';

const interruptedExitCode = 130;

export const demoCommand = withExamples(
  new Command('demo')
    .description('run five failure scenarios on temporary clusters of real processes')
    .action(demo),
  [['demo', '']],
);

async function demo(): Promise<void> {
  const steps = new Steps();
  const [usual, withoutHints] = [
    stories.filter(({ hints }) => hints !== false),
    stories.filter(({ hints }) => hints === false),
  ];
  await tellOn(await ThrowawayCluster.create({ nodes: 3 }), usual, steps);
  const settings = { hintedHandoff: false };
  await tellOn(await ThrowawayCluster.create({ nodes: 3, settings }), withoutHints, steps);
  say(`\nAll ${steps.passed} steps passed.`);
}

/** Runs scenarios (`Story`) on a cluster, then deletes the cluster. If a step fails, the cluster's folder is kept. */
async function tellOn(cluster: ThrowawayCluster, told: readonly Story[], steps: Steps): Promise<void> {
  const interrupt = (): void => {
    void cluster.remove().finally(() => process.exit(interruptedExitCode));
  };
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  const gap = steps.passed === 0 ? '' : '\n';
  say(`${gap}Starting a temporary three-node cluster in ${cluster.folder}.`);
  const failed = await tellAll(cluster, told, steps);
  if (failed !== undefined) {
    await cluster.kill(...cluster.ids);
    throw new CommandFailure(
      `The demo failed at "${failed}".\nThe node logs are in ${cluster.local.dataRoot}/<node>/node.log.`,
    );
  }
  await cluster.remove();
  process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
}

/** Starts the cluster and runs the scenarios in order. Returns the title of the first failed scenario, or undefined if all pass. */
async function tellAll(
  cluster: ThrowawayCluster,
  told: readonly Story[],
  steps: Steps,
): Promise<string | undefined> {
  const up = await steps.step('three nodes are up and ready', async () => {
    await cluster.start();
    await cluster.connected();
  });
  if (!up) return 'Start';
  for (const story of told) {
    steps.heading(story.title);
    if (!(await story.tell(cluster, steps))) return story.title;
  }
  return undefined;
}
