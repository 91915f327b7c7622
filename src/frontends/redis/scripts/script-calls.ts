/** The calls of scripts and functions, as clients send them. */

import type { Words } from '../command-words.ts';
import type { Bodies } from '../command.ts';
import { CommandError } from '../reply.ts';
import type { Script } from './script-cache.ts';
import type { ScriptCall } from './script-machine.ts';
import type { ScriptRunner } from './script-runner.ts';

/** Splits the words after `numkeys` into keys and arguments. */
export function countedWords(words: Words, count: number): { readonly keys: Words; readonly args: Words } {
  if (count > words.length - 3) {
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  }
  if (count < 0) throw new CommandError("ERR Number of keys can't be negative");
  return { keys: words.slice(3, 3 + count), args: words.slice(3 + count) };
}

/** Makes a call of a script. With `isReadOnly`, refuses a script that declares that it writes. */
export function callOfScript(
  script: Script,
  { keys, args, isReadOnly }: { readonly keys: Words; readonly args: Words; readonly isReadOnly: boolean },
): ScriptCall {
  if (isReadOnly && script.isReadOnly === false) {
    throw new CommandError('ERR Can not execute a script with write flag using *_ro command.');
  }
  return { script, keys, args, isReadOnly: isReadOnly || script.isReadOnly === true };
}

/** The handler of a command that runs scripts. `read` parses the words into a call, and throws `CommandError` if they are invalid. */
export function runningScripts(runner: ScriptRunner, read: (words: Words) => ScriptCall): Bodies['script'] {
  /** Consensus retries may run a call several times, and a kill must stop all of these runs. */
  const begun = new WeakMap<Words, ScriptCall>();
  return (cell, words) => {
    const call = begun.get(words) ?? read(words);
    begun.set(words, call);
    return runner.run(call, cell);
  };
}
