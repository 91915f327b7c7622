/**
 * `mini-dynamo demo`: runs and checks failure scenarios on temporary clusters. The last scenario runs without hinted handoff.
 *
 * The nodes are real processes with their own ports and a temporary data folder, so `./data` and any running cluster are unaffected. If a
 * step fails, the folder is kept so that the logs can be inspected.
 */

import { Command } from 'commander';

import { CommandFailure } from '../../program/command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import { scenarios, type DemoScenario } from '../demo/demo-scenarios.ts';
import { StepRunner } from '../demo/step-runner.ts';
import { printLine } from '../../program/terminal.ts';
import { TemporaryCluster } from '../../testing/temporary-cluster.ts';

const interruptedExitCode = 130;

export const demoCommand = withExamples(
  new Command('demo')
    .description('run five failure scenarios on temporary clusters of real processes')
    .action(demo),
  [['demo', '']],
);

async function demo(): Promise<void> {
  const steps = new StepRunner();
  const [withHints, withoutHints] = [
    scenarios.filter(({ hintedHandoff }) => hintedHandoff !== false),
    scenarios.filter(({ hintedHandoff }) => hintedHandoff === false),
  ];
  await runOnCluster(await TemporaryCluster.create({ nodes: 3 }), withHints, steps);
  const settings = { hintedHandoff: false };
  await runOnCluster(await TemporaryCluster.create({ nodes: 3, settings }), withoutHints, steps);
  printLine(`\nAll ${steps.passed} steps passed.`);
}

/** Runs scenarios on a cluster, then deletes the cluster. If a step fails, the cluster's folder is kept. */
async function runOnCluster(
  cluster: TemporaryCluster,
  selectedScenarios: readonly DemoScenario[],
  steps: StepRunner,
): Promise<void> {
  const interrupt = (): void => {
    void cluster.remove().finally(() => process.exit(interruptedExitCode));
  };
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  const gap = steps.passed === 0 ? '' : '\n';
  printLine(`${gap}Starting a temporary three-node cluster in ${cluster.folder}.`);
  const failedTitle = await runScenarios(cluster, selectedScenarios, steps);
  if (failedTitle !== undefined) {
    await cluster.kill(...cluster.ids);
    throw new CommandFailure(
      `The demo failed at "${failedTitle}".\nThe node logs are in ${cluster.local.dataRoot}/<node>/node.log.`,
    );
  }
  await cluster.remove();
  process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
}

/** Starts the cluster and runs the scenarios in order. Returns the title of the first failed scenario, or undefined if all pass. */
async function runScenarios(
  cluster: TemporaryCluster,
  selectedScenarios: readonly DemoScenario[],
  steps: StepRunner,
): Promise<string | undefined> {
  const isUp = await steps.step('three nodes are up and ready', async () => {
    await cluster.start();
    await cluster.waitForPeers();
  });
  if (!isUp) return 'Start';
  for (const scenario of selectedScenarios) {
    steps.heading(scenario.title);
    if (!(await scenario.run(cluster, steps))) return scenario.title;
  }
  return undefined;
}
