/** Parses the optional shebang line of a script, such as `#!lua flags=no-writes`. */

import { splitInlineArguments } from '../protocol/inline-arguments.ts';
import { CommandError } from '../reply.ts';

export interface ScriptHeader {
  /** Whether the script's flags include `no-writes`; undefined if it has no header. */
  readonly isReadOnly: boolean | undefined;
}

/** Only `no-writes` has an effect. The other flags allow things that scripts may always do here. */
const flags: ReadonlySet<string> = new Set([
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
  // A flag of Upstash: only the keys of the script are locked.
  'allow-key-locking',
]);

/** Throws `CommandError` for an unknown engine, option or flag. */
export function headerOf(source: Buffer): ScriptHeader {
  if (source.toString('latin1', 0, 2) !== '#!') return { isReadOnly: undefined };
  const lineEnd = source.indexOf('\n');
  const words = splitInlineArguments(source.subarray(0, Math.max(lineEnd, 0)));
  const [engine, ...options] = words?.map((word) => word.toString('latin1')) ?? [];
  if (engine === undefined) throw refusal('Invalid script shebang');
  if (engine !== '#!lua') throw refusal(`Unexpected engine in script shebang: ${engine}`);
  const given = options.flatMap((option) => {
    if (!option.startsWith('flags=')) throw refusal(`Unknown lua shebang option: ${option}`);
    return option === 'flags=' ? [] : option.slice('flags='.length).split(',');
  });
  const unknown = given.find((flag) => !flags.has(flag));
  if (unknown !== undefined) throw refusal(`Unexpected flag in script shebang: ${unknown}`);
  return { isReadOnly: given.includes('no-writes') };
}

/** An error about a script or library, whose text may quote any bytes of it. */
export function refusal(text: string): CommandError {
  return new CommandError(`ERR ${text}`, 'latin1');
}
