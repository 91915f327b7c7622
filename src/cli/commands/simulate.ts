/**
 * `mini-dynamo simulate`: runs the store's production code under simulated failures, one run per seed, on all cores.
 *
 * It stops at the lowest seed that violates a guarantee. It then prints an event log for the affected key, and the commands that reproduce
 * the failure. Progress goes to standard error; the result and any scenario JSON go to standard output.
 */

import { Command } from 'commander';

import { seedMax } from '../../sim/kernel/sim-random.ts';
import { programLimits } from '../../program/program-limits.ts';
import type { SimulateOptions } from '../simulate/simulate-run.ts';
import { jsonOption } from '../options/json-option.ts';
import { parseInteger, withExamples } from '../options/command-options.ts';

const { simulatedSeeds } = programLimits;
const jobsMax = 256;
const minutesMax = 10_000;

export const simulateCommand = withExamples(
  new Command('simulate')
    .description(
      'run a simulated cluster through crashes, power loss and network partitions, and check every guarantee',
    )
    .option(
      '-s, --seed <number>',
      'the first seed; without --seeds or --minutes, the only seed',
      parseInteger(0, seedMax),
    )
    .option('-n, --seeds <count>', `how many seeds (default: ${simulatedSeeds})`, parseInteger(1, seedMax))
    .option(
      '-m, --minutes <count>',
      'run for this many minutes instead of a fixed number of seeds',
      parseInteger(1, minutesMax),
    )
    .option(
      '--scenario <file>',
      'read the fault plan and seed from this JSON file, instead of generating a plan from each seed',
    )
    .option(
      '--story <file>',
      'run a scripted failure scenario from a story file or playground link, and print its trace hash',
    )
    .option('--print', 'print the scenario of the seed as JSON, and run nothing')
    .option('--trace <file>', 'write all events of one seed as JSON lines')
    .option('--history <file>', 'write the client requests and replies of one seed as JSON')
    .option(
      '--shrink [file]',
      'after a failure, search for a smaller scenario that fails; print it, or write it to the file',
    )
    .option('--key <key>', 'after a failure, print the event log of this key instead of the failing key')
    .option('--jobs <count>', 'threads (default: one for each core)', parseInteger(1, jobsMax))
    .option('--twice', 'check determinism by running every seed twice (default: one seed in twenty)')
    .option('--counters', 'print how often each rare code path was reached')
    .option('--rare-paths', 'run extra seeds until every rare code path has been reached')
    .addOption(jsonOption())
    .action(async (options: SimulateOptions) => {
      if (options.story !== undefined) {
        const { runStory } = await import('../simulate/simulate-story.ts');
        return await runStory(options.story, options);
      }
      const { simulateSeeds } = await import('../simulate/simulate-run.ts');
      await simulateSeeds(options);
    }),
  [
    ['simulate', `${simulatedSeeds} seeds`],
    ['simulate --seeds 20000', ''],
    ['simulate --minutes 60', 'as many seeds as fit in an hour'],
    ['simulate --seed 42 --trace run.jsonl', 'one seed, with all its events'],
    ['simulate --seed 42 --print > plan.json', "save the seed's plan for editing"],
    ['simulate --scenario plan.json --seeds 100', 'this plan, with a hundred seeds'],
    ["simulate --story '#seed=7&story=partition'", 'replay a playground lesson'],
    ['simulate --seed 42 --shrink small.json', 'reduce a failing seed to a smaller scenario'],
  ],
);
