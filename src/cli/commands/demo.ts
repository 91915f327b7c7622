/**
 * `mini-dynamo demo`: runs and checks failure scenarios on temporary clusters.
 *
 * The nodes are real processes with their own ports and a temporary data folder, so `./data` and any running cluster are unaffected. If a
 * step fails, the folder is kept so that the logs can be inspected.
 */

import { Command } from 'commander';

import { CommandFailure } from '../../program/command-failure.ts';
import { withExamples } from '../options/command-options.ts';
import { demoParts, type DemoScenario } from '../demo/demo-scenarios.ts';
import { StepRunner } from '../demo/step-runner.ts';
import { jsonOption, printJson, printText, type JsonOptions } from '../options/json-option.ts';
import { TemporaryCluster } from '../../testing/temporary-cluster.ts';

const interruptedExitCode = 130;

export const demoCommand = withExamples(
  new Command('demo')
    .description('run seven failure scenarios on temporary clusters of real processes')
    .addOption(jsonOption())
    .action(demo),
  [['demo', '']],
);

async function demo(options: JsonOptions): Promise<void> {
  const runner = new StepRunner((line) => printText(options, line));
  try {
    for (const { cluster, scenarios } of demoParts)
      await runOnCluster(await TemporaryCluster.create(cluster), scenarios, runner, options);
  } finally {
    printJson(options, runner.report);
  }
  printText(options, `\nAll ${runner.passedCount} steps passed.`);
}

/** Runs scenarios on a cluster, then deletes the cluster. If a step fails, the cluster's folder is kept. */
async function runOnCluster(
  cluster: TemporaryCluster,
  selectedScenarios: readonly DemoScenario[],
  runner: StepRunner,
  options: JsonOptions,
): Promise<void> {
  const onSignal = (): void => {
    void cluster.remove().finally(() => process.exit(interruptedExitCode));
  };
  process.once('SIGINT', onSignal).once('SIGTERM', onSignal);
  const gap = runner.passedCount === 0 ? '' : '\n';
  printText(
    options,
    `${gap}Starting a temporary cluster of ${cluster.ids.length} nodes in ${cluster.folder}.`,
  );
  const failedTitle = await runScenarios(cluster, selectedScenarios, runner);
  if (failedTitle !== undefined) {
    await cluster.kill(...cluster.ids);
    throw new CommandFailure(
      `The demo failed at "${failedTitle}".\nThe node logs are in ${cluster.local.dataRoot}/<node>/node.log.`,
    );
  }
  await cluster.remove();
  process.off('SIGINT', onSignal).off('SIGTERM', onSignal);
}

/** Starts the cluster and runs the scenarios in order. Returns the title of the first failed scenario, or undefined if all pass. */
async function runScenarios(
  cluster: TemporaryCluster,
  selectedScenarios: readonly DemoScenario[],
  runner: StepRunner,
): Promise<string | undefined> {
  const isUp = await runner.step('the nodes are up and ready', async () => {
    await cluster.start();
  });
  if (!isUp) return 'Start';
  for (const scenario of selectedScenarios) {
    runner.printHeading(scenario.title);
    if (!(await scenario.run(cluster, runner))) return scenario.title;
  }
  return undefined;
}
