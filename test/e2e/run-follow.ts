/** Runs `follow` as an operator does at a cut-over. */

import { startCommand, type CommandResult } from './run-command.ts';

/** Presses Ctrl+C once `follow` shows its lag. */
export function followUntilCaughtUp(args: readonly string[]): Promise<CommandResult> {
  const { child, result } = startCommand(['follow', ...args]);
  child.stderr?.on(
    'data',
    (chunk) => String(chunk).includes(' s behind') && !child.killed && child.kill('SIGINT'),
  );
  return result;
}
