/**
 * `simulate --story`: plays a story (a scripted failure scenario), or a run that was shared from the playground, and prints its trace
 * hash.
 */

import { fileURLToPath } from 'node:url';
import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import { lessons } from '../../playground/lessons.ts';
import { parseRunLink, type SharedRun } from '../../playground/run-link.ts';
import { inMacrotask } from '../../sim/kernel/drain.ts';
import { playStory, type PlayedStory } from '../../sim/stories/play-story.ts';
import { storySeed } from '../../sim/stories/story-script.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { readJsonText } from '../../program/json-file.ts';
import { say } from '../../program/terminal.ts';

/** `source` is a file, a link of the playground, or the part of a link that begins with `#`. */
export async function tellStory(source: string, seed: number | undefined): Promise<void> {
  const link = withUsage(() => parseRunLink(source));
  const text = link?.steps?.join('\n') ?? (await readStory(source, link));
  const { text: told, traceHash } = await play(text, seed ?? link?.seed ?? storySeed);
  say(`${told}\nTrace hash: ${traceHash}`);
  if (seed === undefined && link?.traceHash !== undefined && link.traceHash !== traceHash) {
    throw new CommandFailure(`✘ This is not the run of the link, which has the hash ${link.traceHash}.`);
  }
}

/** Reads a story file, or the lesson that a link names. */
async function readStory(source: string, link: SharedRun | undefined): Promise<string> {
  if (link !== undefined && !lessons.has(link.story ?? '')) {
    throw new UsageFailure(`There is no lesson ${link.story}; there are ${[...lessons.keys()].join(', ')}.`);
  }
  const path =
    link === undefined
      ? source
      : fileURLToPath(new URL(`../../sim/stories/${link.story}.story`, import.meta.url));
  const text = await readJsonText(path, 'Name a story file, or give a link of the playground in quotes.');
  return text.replaceAll('\r\n', '\n');
}

async function play(text: string, seed: number): Promise<PlayedStory> {
  return await inMacrotask(() => withUsage(() => playStory(text, seed)));
}

/** Turns a `BAD_REQUEST` into a `UsageFailure`. */
function withUsage<Result>(body: () => Result): Result {
  try {
    return body();
  } catch (error) {
    throw errorCodeOf(error) === 'BAD_REQUEST' ? new UsageFailure(errorMessageOf(error)) : error;
  }
}
