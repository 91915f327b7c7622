/** The calls of scripts and functions, as clients send them. */

import type { Words } from '../command-words.ts';
import type { Bodies } from '../command.ts';
import { CommandError } from '../reply.ts';
import type { Script } from './script-cache.ts';
import type { ScriptCall } from './script-machine.ts';
import type { ScriptRunner } from './script-runner.ts';

/** The words of a call behind the number of its keys. */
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

/** The body of a command that runs scripts. `read` makes a call of its words, and throws `CommandError` for wrong ones. */
export function runningScripts(runner: ScriptRunner, read: (words: Words) => ScriptCall): Bodies['script'] {
  /** The owners may ask for several runs of a call, and a kill must end them all. */
  const begun = new WeakMap<Words, ScriptCall>();
  return (cell, words) => {
    const call = begun.get(words) ?? read(words);
    begun.set(words, call);
    return runner.run(call, cell);
  };
}
