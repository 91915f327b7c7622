/** Parses and runs client calls of Lua scripts (`EVAL`) and functions (`FCALL`). */

import type { Args } from '../command/command-args.ts';
import type { Bodies } from '../command/command.ts';
import { CommandError } from '../protocol/reply.ts';
import type { Script } from './script-cache.ts';
import type { ScriptCall } from './script-machine.ts';
import type { ScriptRunner } from './script-runner.ts';

/** Splits the arguments after `numkeys` into the script's `KEYS` and `ARGV`. */
export function countedWords(words: Args, count: number): { readonly keys: Args; readonly args: Args } {
  if (count > words.length - 3) {
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  }
  if (count < 0) throw new CommandError("ERR Number of keys can't be negative");
  return { keys: words.slice(3, 3 + count), args: words.slice(3 + count) };
}

/** Builds a `ScriptCall`. With `isReadOnly`, rejects a script that has a shebang line without the `no-writes` flag. */
export function callOfScript(
  script: Script,
  { keys, args, isReadOnly }: { readonly keys: Args; readonly args: Args; readonly isReadOnly: boolean },
): ScriptCall {
  if (isReadOnly && script.isReadOnly === false) {
    throw new CommandError('ERR Can not execute a script with write flag using *_ro command.');
  }
  return { script, keys, args, isReadOnly: isReadOnly || script.isReadOnly === true };
}

/**
 * Creates the handler of a command that runs scripts. `read` parses the command's arguments, and throws `CommandError` if they are invalid.
 */
export function runningScripts(runner: ScriptRunner, read: (words: Args) => ScriptCall): Bodies['script'] {
  /** The parsed call of each request. A consensus retry reuses the same `ScriptCall`, so that a killed script stays killed. */
  const begun = new WeakMap<Args, ScriptCall>();
  return (cell, words) => {
    const call = begun.get(words) ?? read(words);
    begun.set(words, call);
    return runner.run(call, cell);
  };
}
