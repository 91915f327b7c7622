/** A long-running task that shows its progress. Ctrl+C stops it at a point from which it can be resumed. */

import { CommandFailure } from '../program/command-failure.ts';
import { printProgress } from '../program/terminal.ts';
import { formatCommandLine } from '../program/command-line.ts';

const showEveryMs = 2_000;
const showInTerminalEveryMs = 200;
const barCells = 20;

export class LongTask {
  /** Whether Ctrl+C was pressed. The task then finishes the work in flight and stops. */
  isInterrupted = false;
  #shownAtMs = performance.now();
  #shown = '';
  /** The progress and the time at the start of the current phase, used to estimate the remaining time. */
  #begun = { share: 0, atMs: performance.now() };

  /** Prints a rate-limited progress line. `share` is the completed fraction, from 0 to 1. */
  progress(share: number, text: () => string): void {
    // Progress went backwards, so a new phase has begun.
    if (share < this.#begun.share) this.#begun = { share, atMs: performance.now() };
    this.show(() => {
      const perShare = (performance.now() - this.#begun.atMs) / (share - this.#begun.share);
      return `${barOf(share)}${Math.floor(100 * share)} %${timeText((1 - share) * perShare)}: ${text()}`;
    });
  }

  /** Prints a rate-limited progress line, unless the text is unchanged. */
  show(text: () => string): void {
    const everyMs = process.stderr.isTTY ? showInTerminalEveryMs : showEveryMs;
    if (performance.now() - this.#shownAtMs < everyMs) return;
    this.#shownAtMs = performance.now();
    const line = text();
    if (line !== this.#shown) printProgress(line);
    this.#shown = line;
  }
}

function barOf(share: number): string {
  if (!process.stderr.isTTY) return '';
  const done = Math.floor(barCells * share);
  return `${'█'.repeat(done)}${'░'.repeat(barCells - done)} `;
}

/** Formats the estimated time remaining; empty if there is no estimate yet. */
function timeText(leftMs: number): string {
  if (!Number.isFinite(leftMs) || leftMs <= 0) return '';
  const seconds = Math.ceil(leftMs / 1000);
  return seconds < 100 ? `, ${seconds} s left` : `, ${Math.ceil(seconds / 60)} min left`;
}

/** Options left out of the resume command: `--from` gets a new value, and `--user` may hold a password. */
const notRepeated = /^--(?:from|user)(?:=|$)/;

/** Returns the "Resume with:" message: the current command line with `--from` set to `place`. */
export function commandFrom(place: string, words: readonly string[] = process.argv.slice(2)): string {
  const kept = words.filter((word, at) => {
    const before = words[at - 1] ?? '';
    return !notRepeated.test(word) && !(notRepeated.test(before) && !before.includes('='));
  });
  return `Resume with: ${formatCommandLine(...kept, '--from', place)}`;
}

/** Throws `CommandFailure` if the task has not finished. The message includes the command that resumes the task. */
export function failUnlessDone({
  next,
  failure,
}: {
  readonly next?: string | number | undefined;
  readonly failure?: Error | undefined;
}): void {
  if (next === undefined) return;
  throw new CommandFailure(`${failure?.message ?? 'Interrupted.'}\n${commandFrom(String(next))}`);
}

/** Runs a task that can be interrupted with Ctrl+C. A second Ctrl+C terminates this process immediately. */
export async function runLongTask<Result>(run: (task: LongTask) => Promise<Result>): Promise<Result> {
  const task = new LongTask();
  const onSignal = (): void => {
    task.isInterrupted = true;
  };
  process.once('SIGINT', onSignal).once('SIGTERM', onSignal);
  try {
    return await run(task);
  } finally {
    process.off('SIGINT', onSignal).off('SIGTERM', onSignal);
  }
}
