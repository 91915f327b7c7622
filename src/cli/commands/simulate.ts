/**
 * `mini-dynamo simulate`: runs the store's own code under simulated failures, seed by seed, on all cores.
 *
 * It stops at the lowest seed that violates a guarantee, and prints a readable log (the "story") of the affected key, and commands to
 * run the seed again. Progress goes to standard error, the verdict and scenarios to standard output.
 */

import { Command } from 'commander';

import { seedMax } from '../../sim/kernel/sim-random.ts';
import { programLimits } from '../../program/program-limits.ts';
import type { SimulateOptions } from '../simulate/simulate-run.ts';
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
    .option('-m, --minutes <count>', 'run for this time instead of a count', parseInteger(1, minutesMax))
    .option('--scenario <file>', 'use the plan (and seed) of this JSON file instead of the plan of each seed')
    .option(
      '--story <file>',
      'play a story, or the link of a run in the playground, and print its trace hash',
    )
    .option('--print', 'print the scenario of the seed as JSON, and run nothing')
    .option('--trace <file>', 'write all events of one seed as JSON lines')
    .option('--history <file>', 'write the client requests and replies of one seed as JSON')
    .option(
      '--shrink [file]',
      'after a failure, search for a smaller scenario that fails; print it, or write it to the file',
    )
    .option('--key <key>', 'print the story of this key instead of the key that failed the check')
    .option('--jobs <count>', 'threads (default: one for each core)', parseInteger(1, jobsMax))
    .option('--twice', 'check determinism by running every seed twice (default: one seed in twenty)')
    .option('--counters', 'print how often each rare path was taken')
    .option('--rare-paths', 'continue with more seeds until each rare path was taken')
    .action(async (options: SimulateOptions) => {
      if (options.story !== undefined) {
        const { tellStory } = await import('../simulate/simulate-story.ts');
        return await tellStory(options.story, options.seed);
      }
      const { simulateSeeds } = await import('../simulate/simulate-run.ts');
      await simulateSeeds(options);
    }),
  [
    ['simulate', `${simulatedSeeds} seeds`],
    ['simulate --seeds 20000', ''],
    ['simulate --minutes 60', 'as many seeds as fit'],
    ['simulate --seed 42 --trace run.jsonl', 'one seed, with all its events'],
    ['simulate --seed 42 --print > plan.json', 'the plan of the seed, to edit'],
    ['simulate --scenario plan.json --seeds 100', 'this plan, with a hundred seeds'],
    ["simulate --story '#seed=7&story=partition'", 'a lesson of the playground'],
    ['simulate --seed 42 --shrink small.json', 'from a failing seed to a smaller scenario'],
  ],
);
