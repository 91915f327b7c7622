/**
 * `simulate --story`: plays a story (a scripted failure scenario) or a run that was shared from the playground. Then prints the hash of the
 * run's trace.
 */

import { fileURLToPath } from 'node:url';
import { errorCodeOf, errorMessageOf } from '../../core/errors.ts';
import { lessons } from '../../playground/lessons.ts';
import { parseRunLink, type SharedRun } from '../../playground/run-link.ts';
import { inMacrotask } from '../../sim/kernel/drain.ts';
import { runStory as playStory, type StoryResult } from '../../sim/stories/play-story.ts';
import { storySeed } from '../../sim/stories/story-script.ts';
import { CommandFailure, UsageFailure } from '../../program/command-failure.ts';
import { readJsonText } from '../../program/json/json-file.ts';
import { printJson, printText, type JsonOptions } from '../options/json-option.ts';

/** Plays a story. `source` is a file path, a playground link, or just the link's fragment (starting with `#`). */
export async function runStory(
  source: string,
  options: JsonOptions & { readonly seed?: number },
): Promise<void> {
  const { seed } = options;
  const link = withUsageErrors(() => parseRunLink(source));
  const text = link?.steps?.join('\n') ?? (await readStory(source, link));
  const { text: output, traceHash } = await play(text, seed ?? link?.seed ?? storySeed);
  printText(options, `${output}\nTrace hash: ${traceHash}`);
  printJson(options, { output, trace_hash: traceHash });
  if (seed === undefined && link?.traceHash !== undefined && link.traceHash !== traceHash) {
    throw new CommandFailure(
      `✘ This run differs from the linked run, whose trace hash is ${link.traceHash}.`,
    );
  }
}

/** Reads a story file, or the built-in story (a "lesson") that a playground link names. */
async function readStory(source: string, link: SharedRun | undefined): Promise<string> {
  if (link !== undefined && !lessons.has(link.story ?? '')) {
    throw new UsageFailure(
      `There is no lesson ${link.story}. Available lessons: ${[...lessons.keys()].join(', ')}.`,
    );
  }
  const path =
    link === undefined
      ? source
      : fileURLToPath(new URL(`../../sim/stories/${link.story}.story`, import.meta.url));
  const text = await readJsonText(path, 'Specify a story file, or a playground link in quotes.');
  return text.replaceAll('\r\n', '\n');
}

async function play(text: string, seed: number): Promise<StoryResult> {
  return await inMacrotask(() => withUsageErrors(() => playStory(text, seed)));
}

function withUsageErrors<Result>(body: () => Result): Result {
  try {
    return body();
  } catch (error) {
    throw errorCodeOf(error) === 'BAD_REQUEST' ? new UsageFailure(errorMessageOf(error)) : error;
  }
}
