/** Loads a function library by wrapping its code in a script. The script either lists the registered functions or calls one of them. */

import type { Parts } from '../../../core/async/time-slicing.ts';
import { exactTime } from '../../../core/clock/time-bounds.ts';
import { KeyCell, type OperationOfCells } from '../engine/key-cell.ts';
import { Outbox } from '../pubsub/outbox.ts';
import { StoppedOperation, type Reply } from '../protocol/reply.ts';
import type { Script } from '../scripts/script-cache.ts';
import type { ScriptRunner } from '../scripts/script-runner.ts';
import { libraryNameOf, type Library, type LibraryFunction } from './library.ts';
import { refusal } from '../scripts/script-header.ts';

const beginning = Buffer.from('return _LIBRARY(function(...)');
/** A stub execution context for loading a library. A library cannot access keys or publish messages while it loads. */
const nowhere: OperationOfCells = {
  time: exactTime(0),
  valueBytesMax: 0,
  random: () => 0,
  outbox: new Outbox({
    mayUseChannel: () => false,
    node: { messages: { publish: () => Promise.resolve(0), countLocalReceivers: () => 0 } },
  }),
};

/** Loads a library. Throws `CommandError` for an invalid library. */
export function loadLibrary(code: Buffer, runner: ScriptRunner): Library {
  const name = libraryNameOf(code);
  runner.check({ source: code, kind: 'function' });
  const script = scriptOf(code, { sha: name, isReadOnly: true }, ')');
  const listed = resultOf(
    runner.run({ script, keys: [], args: [], isReadOnly: true }, new KeyCell(undefined, nowhere)),
  );
  if (listed.kind === 'error') throw refusal(listed.text.replace(/^ERR /, ''));
  const functions = itemsOf(listed).map((each) => functionOf(code, itemsOf(each)));
  if (functions.length === 0) throw refusal('No functions registered');
  return { name, code, functions };
}

/** Runs the script to completion without yielding. This is fast, since a library only has to register its functions. */
function resultOf(work: Parts<Reply>): Reply {
  try {
    let part = work.next();
    while (part.done !== true) part = work.next();
    return part.value;
  } catch (error) {
    if (error instanceof StoppedOperation && error.message.includes('stopped after')) {
      throw refusal('Error registering functions: ERR FUNCTION LOAD timeout');
    }
    throw error;
  }
}

function functionOf(code: Buffer, [name, description, flags]: readonly Reply[]): LibraryFunction {
  const about = {
    name: textIn(name) ?? '',
    description: textIn(description),
    flags: itemsOf(flags).map((flag) => textIn(flag) ?? ''),
  };
  const isReadOnly = about.flags.includes('no-writes');
  return { ...about, script: scriptOf(code, { sha: about.name, isReadOnly }, `, '${about.name}')`) };
}

function itemsOf(reply: Reply | undefined): readonly Reply[] {
  return reply?.kind === 'array' ? reply.items : [];
}

function textIn(reply: Reply | undefined): string | undefined {
  return reply?.kind === 'bulk' ? Buffer.from(reply.value).toString('latin1') : undefined;
}

/** Wraps a library's code in a script. The wrapper replaces the library's first line, so that line numbers in errors stay correct. */
function scriptOf(code: Buffer, about: Pick<Script, 'sha' | 'isReadOnly'>, end: string): Script {
  const lines = code.subarray(code.indexOf('\n'));
  return {
    ...about,
    kind: 'function',
    source: Buffer.concat([beginning, lines, Buffer.from(`\nend${end}`)]),
  };
}
