/** `FUNCTION`, which manages cluster-wide libraries of Lua functions, and `FCALL` and `FCALL_RO`, which call those functions. */

import { matchesGlob } from '../../../core/keys/glob.ts';
import type { NodeApi } from '../../../replica/node-api.ts';
import { integerIn } from '../../values/whole-number.ts';
import { textOf } from '../collections/elements.ts';
import type { Command } from '../command/command.ts';
import { optionOf, quotedOf, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import {
  arrayReply,
  integerReply,
  mapReply,
  nullReply,
  okReply,
  simpleReply,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import { operationClock } from '../engine/time-sliced-operation.ts';
import { callOfScript, countedWords, runningScripts } from '../scripts/script-calls.ts';
import type { ScriptCall } from '../scripts/script-machine.ts';
import type { RunningScript, ScriptRunner } from '../scripts/script-runner.ts';
import type { ServerView, Session } from '../session.ts';
import { codesInDump, dumpOfLibraries } from './dumped-libraries.ts';
import { loadLibrary } from './load-library.ts';
import { functionIn, libraryNameOf, withLibraries, type Libraries, type LibraryFunction } from './library.ts';
import { StoredLibraries } from './stored-libraries.ts';
import { refusal } from '../scripts/script-header.ts';
import { bySubcommand } from '../command/subcommands.ts';

const functionSyntax =
  'LOAD [REPLACE] function-code | DELETE library-name | FLUSH [ASYNC | SYNC] | LIST [LIBRARYNAME pattern] [WITHCODE] | STATS | ' +
  'KILL | DUMP | RESTORE serialized-value [FLUSH | APPEND | REPLACE]';

export function functionCommands(runner: ScriptRunner): readonly Command[] {
  /** The library cache of each node. One process may host several nodes, as in a simulation. */
  const byNode = new WeakMap<NodeApi, StoredLibraries>();
  const librariesOf = ({ node }: Session): StoredLibraries => {
    const stored = byNode.get(node) ?? new StoredLibraries((code) => loadLibrary(code, runner));
    byNode.set(node, stored);
    return stored;
  };

  function calling(name: 'fcall' | 'fcall_ro', summary: string): Command {
    const isReadOnly = name === 'fcall_ro';
    /** The libraries that `prepare` has fetched for each call. */
    const found = new WeakMap<Args, Libraries>();
    const prepare = async (session: Session, args: Args): Promise<void> => {
      runner.prepare();
      found.set(args, await librariesOf(session).current(session.server));
    };
    const functionOf = (args: Args): LibraryFunction | undefined =>
      functionIn(found.get(args) ?? new Map(), textOf(args[1]).toLowerCase());
    const callOf = (args: Args): ScriptCall => {
      const wanted = functionOf(args);
      if (wanted === undefined) throw refusal('Function not found');
      const count = integerIn(args[2]);
      if (count === undefined) throw refusal('Bad number of keys provided');
      return callOfScript(wanted.script, { ...countedWords(args, Number(count)), isReadOnly });
    };
    return defineCommand(
      `${name} function numkeys [key [arg ...]]`,
      `scripting ${isReadOnly ? 'readonly 7.0.0 needs:script' : 'write 7.0.0 denyoom'} noscript skip_monitor no_mandatory_keys stale`,
      summary,
      {
        // Run the call exclusively. Otherwise, later pipelined requests would overtake it while it fetches the libraries.
        isAlone: () => true,
        prepare,
        isReading: (args) => functionOf(args)?.script.isReadOnly === true,
        script: runningScripts(runner, callOf),
      },
    );
  }

  return [
    calling('fcall', 'Calls a function loaded with FUNCTION LOAD. It runs atomically, like EVAL.'),
    calling('fcall_ro', 'Calls a read-only function.'),
    defineCommand(
      `function ${functionSyntax}`,
      'scripting stale 7.0.0 needs:script needs:admin=load,delete,flush,restore,kill',
      'Manages the function libraries for FCALL, on all nodes.',
      {
        checkSubcommand: manage.check,
        changesShared: (args) => /^(?:load|delete|flush|restore)$/.test(optionOf(args[1])),
        run: (session, args) => {
          runner.prepare();
          return manage({ server: session.server, stored: librariesOf(session), runner }, args);
        },
      },
    ),
  ];
}

interface Tools {
  readonly server: ServerView;
  readonly stored: StoredLibraries;
  readonly runner: ScriptRunner;
}

const manage = bySubcommand<Tools, Reply | Promise<Reply>>(`function ${functionSyntax}`, {
  load,
  delete: ({ server, stored }, args) =>
    stored.change(server, (held) => {
      const left = new Map(held);
      if (!left.delete(textOf(args[2]))) throw refusal('Library not found');
      return left;
    }),
  flush: ({ server, stored }, args) => {
    if (!/^(?:sync|async|)$/.test(optionOf(args[2])))
      throw refusal('FUNCTION FLUSH only supports SYNC|ASYNC option');
    return stored.change(server, () => new Map());
  },
  list: async ({ server, stored }, args) => list(await stored.current(server), args.slice(2)),
  stats,
  kill: ({ runner }) => {
    runner.kill('function');
    return okReply;
  },
  dump: async ({ server, stored }) => ({
    kind: 'bulk',
    value: dumpOfLibraries(await stored.current(server)),
  }),
  restore,
});

async function stats({ server, stored, runner }: Tools): Promise<Reply> {
  const [running] = runner.running('function');
  const libraries = await stored.current(server);
  const functions = [...libraries.values()].flatMap((library) => library.functions);
  const counts = {
    libraries_count: integerReply(libraries.size),
    functions_count: integerReply(functions.length),
  };
  return mapReply({
    running_script: running === undefined ? nullReply : runningReply(running),
    engines: mapReply({ LUA: mapReply(counts) }),
  });
}

async function load({ server, stored, runner }: Tools, [, , ...rest]: Args): Promise<Reply> {
  const options = rest.slice(0, -1);
  const unknown = options.find((option) => optionOf(option) !== 'replace');
  if (unknown !== undefined) throw refusal(`Unknown option given: ${quotedOf(unknown, 128)}`);
  const code = Buffer.from(rest.at(-1) ?? []);
  const policy = {
    replaces: options.length > 0,
    taken: (name: string) => `Library '${name}' already exists`,
  };
  const name = libraryNameOf(code);
  if (!policy.replaces && (await stored.current(server)).has(name)) throw refusal(policy.taken(name));
  const library = loadLibrary(code, runner);
  const reply = await stored.change(server, (held) => withLibraries(held, [library], policy));
  return reply.kind === 'error' ? reply : textReply(name);
}

async function restore({ server, stored, runner }: Tools, [, , dump, arg]: Args): Promise<Reply> {
  const policy = arg === undefined ? 'append' : optionOf(arg);
  if (!/^(?:append|replace|flush)$/.test(policy)) {
    throw refusal('Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.');
  }
  const codes = codesInDump(dump ?? Buffer.alloc(0), server.valueBytesMax);
  const added = codes.map((code) => loadLibrary(code, runner));
  return await stored.change(server, (held) =>
    withLibraries(policy === 'flush' ? new Map() : held, added, {
      replaces: policy === 'replace',
      taken: (name) => `Library ${name} already exists`,
    }),
  );
}

function list(libraries: Libraries, rest: Args): Reply {
  let pattern: Buffer | undefined;
  let isWithCode = false;
  for (let index = 0; index < rest.length; index++) {
    const option = optionOf(rest[index]);
    if (option === 'withcode' && !isWithCode) isWithCode = true;
    else if (option === 'libraryname' && pattern === undefined) {
      pattern = rest[++index];
      if (pattern === undefined) throw refusal('library name argument was not given');
    } else throw refusal(`Unknown argument ${quotedOf(rest[index], 128)}`);
  }
  // The pattern is case-insensitive.
  const wanted = pattern && Buffer.from(pattern.toString('latin1').toLowerCase(), 'latin1');
  return arrayReply(
    [...libraries.values()]
      .filter(({ name }) => wanted === undefined || matchesGlob(wanted, Buffer.from(name.toLowerCase())))
      .map(({ name, functions, code }) =>
        mapReply({
          library_name: textReply(name),
          engine: textReply('LUA'),
          functions: arrayReply(functions.map(functionReply)),
          ...(isWithCode ? { library_code: { kind: 'bulk', value: code } } : {}),
        }),
      ),
  );
}

function runningReply({ call: { script, keys, args }, beganMs }: RunningScript): Reply {
  const command = ['FCALL', script.sha, String(keys.length)].map(textReply);
  const words = [...keys, ...args].map((value): Reply => ({ kind: 'bulk', value }));
  return mapReply({
    name: textReply(script.sha),
    command: arrayReply([...command, ...words]),
    duration_ms: integerReply(Math.round(operationClock.monotonicMs() - beganMs)),
  });
}

function functionReply({ name, description, flags }: LibraryFunction): Reply {
  return mapReply({
    name: textReply(name),
    description:
      description === undefined ? nullReply : { kind: 'bulk', value: Buffer.from(description, 'latin1') },
    flags: { kind: 'set', items: flags.map(simpleReply) },
  });
}
