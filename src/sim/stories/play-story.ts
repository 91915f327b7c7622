/**
 * Runs a story on a simulated cluster of real nodes, and records the output of every command.
 *
 * A story runs deterministically from one seed, so its output is the same each time. Call `runStory` from a macrotask.
 */

import { runWorld } from '../kernel/simulation.ts';
import { StoryCluster } from './story-cluster.ts';
import { executeCommand } from './story-commands.ts';
import { parseStory, renderStory, storySeed } from './story-script.ts';

export interface StoryResult {
  /** The story's text, with the output that this run produced. */
  readonly text: string;
  readonly traceHash: string;
}

/** Runs a story. Throws for an unknown or invalid command. */
export function runStory(text: string, seed = storySeed): StoryResult {
  const lines = parseStory(text);
  const commands = lines.filter((line) => line.kind === 'command').map((line) => line.text);
  const { result, traceHash } = runWorld({ seed }, async (world) => {
    const cluster = new StoryCluster(world);
    const outputs: (readonly string[])[] = [];
    for (const command of commands) {
      await world.waitForEventEnd();
      outputs.push(await executeCommand(cluster, command));
    }
    return outputs;
  });
  return { text: renderStory(lines, result), traceHash };
}
