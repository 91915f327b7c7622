/** Loads a function library by wrapping its code in a script. The script either lists the registered functions or calls one of them. */

import type { Sliced } from '../../../core/async/time-slicing.ts';
import { exactTime } from '../../../core/clock/time-bounds.ts';
import { KeyHandle, type OperationContext } from '../../command/key-handle.ts';
import { Outbox } from '../../command/outbox.ts';
import { OperationAbortedError, type Reply } from '../../protocol/reply.ts';
import type { Script } from '../scripts/script-cache.ts';
import type { ScriptRunner } from '../scripts/script-runner.ts';
import { parseLibraryName, type Library, type LibraryFunction } from './library.ts';
import { scriptError } from '../scripts/script-header.ts';

const wrapperPrefix = Buffer.from('return _LIBRARY(function(...)');
/** A stub execution context for loading a library. A library cannot access keys or publish messages while it loads. */
const stubContext: OperationContext = {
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
  const name = parseLibraryName(code);
  runner.checkSyntax({ source: code, kind: 'function' });
  const script = wrapLibrary(code, { sha: name, isReadOnly: true }, ')');
  const reply = runToCompletion(
    runner.run({ script, keys: [], args: [], isReadOnly: true }, new KeyHandle(undefined, stubContext)),
  );
  if (reply.kind === 'error') throw scriptError(reply.text.replace(/^ERR /, ''));
  const functions = getItems(reply).map((item) => parseFunction(code, getItems(item)));
  if (functions.length === 0) throw scriptError('No functions registered');
  return { name, code, functions };
}

/** Runs the script to completion without yielding. This is fast, since a library only has to register its functions. */
function runToCompletion(work: Sliced<Reply>): Reply {
  try {
    let step = work.next();
    while (step.done !== true) step = work.next();
    return step.value;
  } catch (error) {
    if (error instanceof OperationAbortedError && error.reply.reason === 'blocking script') {
      throw scriptError('Error registering functions: ERR FUNCTION LOAD timeout');
    }
    throw error;
  }
}

function parseFunction(code: Buffer, [name, description, flags]: readonly Reply[]): LibraryFunction {
  const metadata = {
    name: getText(name) ?? '',
    description: getText(description),
    flags: getItems(flags).map((flag) => getText(flag) ?? ''),
  };
  const isReadOnly = metadata.flags.includes('no-writes');
  return {
    ...metadata,
    script: wrapLibrary(code, { sha: metadata.name, isReadOnly }, `, '${metadata.name}')`),
  };
}

function getItems(reply: Reply | undefined): readonly Reply[] {
  return reply?.kind === 'array' ? reply.items : [];
}

function getText(reply: Reply | undefined): string | undefined {
  return reply?.kind === 'bulk' ? Buffer.from(reply.value).toString('latin1') : undefined;
}

/** Wraps a library's code in a script. The wrapper replaces the library's first line, so that line numbers in errors stay correct. */
function wrapLibrary(code: Buffer, metadata: Pick<Script, 'sha' | 'isReadOnly'>, suffix: string): Script {
  const lines = code.subarray(code.indexOf('\n'));
  return {
    ...metadata,
    kind: 'function',
    source: Buffer.concat([wrapperPrefix, lines, Buffer.from(`\nend${suffix}`)]),
  };
}
