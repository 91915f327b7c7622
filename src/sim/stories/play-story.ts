/**
 * Plays a story (a scripted failure scenario whose file also holds the expected output) on a simulated cluster of real nodes and records
 * the answer to every command.
 *
 * One story is one run from one seed, so the text is the same each time. Call it from a macrotask.
 */

import { runWorld } from '../kernel/simulation.ts';
import { StoryCluster } from './story-cluster.ts';
import { answerCommand } from './story-commands.ts';
import { parseStory, renderStory, storySeed } from './story-script.ts';

export interface PlayedStory {
  /** The story's text, with the output that this run produced. */
  readonly text: string;
  readonly traceHash: string;
}

/** Throws for an unknown or invalid command. */
export function playStory(text: string, seed = storySeed): PlayedStory {
  const lines = parseStory(text);
  const commands = lines.filter((line) => line.kind === 'command').map((line) => line.text);
  const { result, traceHash } = runWorld({ seed }, async (world) => {
    const cluster = new StoryCluster(world);
    const outputs: (readonly string[])[] = [];
    for (const command of commands) {
      await world.afterEvent();
      outputs.push(await answerCommand(cluster, command));
    }
    return outputs;
  });
  return { text: renderStory(lines, result), traceHash };
}
