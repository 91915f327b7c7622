/**
 * Scripting commands, such as `EVAL` and `SCRIPT`. A Lua script runs on the coordinator, and all of its changes are applied as one atomic
 * update.
 */

import type { Command } from '../command/command.ts';
import { optionOf, syntaxError, type Args } from '../command/command-args.ts';
import { defineCommand, type Version } from '../command/define-command.ts';
import { integerOf } from '../command/numbers.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  okReply,
  StoppedOperation,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import type { Session } from '../session.ts';
import { headerOf } from './script-header.ts';
import { ScriptCache } from './script-cache.ts';
import { findScripts, forgetScripts, storeScript } from './stored-scripts.ts';
import { callOfScript, countedWords, runningScripts } from './script-calls.ts';
import type { ScriptCall } from './script-machine.ts';
import type { ScriptRunner } from './script-runner.ts';
import { bySubcommand, type SubcommandsBody } from '../command/subcommands.ts';

const none = Buffer.alloc(0);
/** The byte `#`, which starts a shebang line. Few scripts have such a line, so this byte is checked before any parsing. */
const headerMark = 0x23;

const byHash =
  'Runs a script by its SHA-1. The script must be cached on this node, or stored by SCRIPT LOAD.';
const scriptSyntax = 'LOAD script | EXISTS sha1 [sha1 ...] | FLUSH [ASYNC | SYNC] | KILL';

export function scriptCommands(runner: ScriptRunner): readonly Command[] {
  const cache = new ScriptCache();
  const manage = managing(cache, runner);
  /** The calls for which the stored scripts could not be read. They get `NOSCRIPT`, so that the client resends the script. */
  const unfetched = new WeakSet<Args>();

  function evaluating(name: string, since: Version, summary: string): Command {
    const isReadOnly = name.endsWith('_ro');
    const isUnknown = (words: Args): boolean => name.startsWith('evalsha') && !cache.has(optionOf(words[1]));
    const isReading = (words: Args): boolean => {
      if (isReadOnly) return true;
      if (name !== 'eval') return cache.find(optionOf(words[1]))?.isReadOnly === true;
      const [, source = none] = words;
      return source[0] === headerMark && headerOf(source).isReadOnly === true;
    };
    const callOf = (words: Args): ScriptCall => {
      const { keys, args } = countedWords(words, integerOf(words[2]));
      const text = words[1] ?? none;
      const script = name.startsWith('evalsha') ? cache.find(optionOf(text)) : cache.add(text);
      if (script === undefined) {
        const error = new CommandError('NOSCRIPT No matching script. Please use EVAL.');
        // The script may exist, so the rest of a transaction must not commit without it.
        throw unfetched.has(words) ? new StoppedOperation(error) : error;
      }
      return callOfScript(script, { keys, args, isReadOnly });
    };
    const prepare = (session: Session, words: Args): Promise<void> | undefined => {
      const fetching = isUnknown(words) ? fetchScripts(session, cache, [optionOf(words[1])]) : undefined;
      // Create the first Lua VM now, so that it does not delay a Paxos round.
      if (runner.idle.length === 0) runner.prepare();
      return fetching?.then((isRead) => void (isRead || unfetched.add(words)));
    };
    const bySource = Buffer.from(name.replace('sha', ''));
    const withSource = (words: Args): Args | undefined => {
      const text = words[1] ?? none;
      try {
        // Cache the script of an `EVAL` here too, since the client will send `EVALSHA` next.
        const script = name.startsWith('evalsha') ? cache.find(optionOf(text)) : cache.add(text);
        return script && [bySource, script.source, ...words.slice(2)];
      } catch (error) {
        if (error instanceof CommandError) return undefined;
        throw error;
      }
    };
    const syntax = `${name} ${name.startsWith('evalsha') ? 'sha1' : 'script'} numkeys [key [arg ...]]`;
    const traits =
      `scripting ${isReadOnly ? (`readonly ${since} needs:script` as const) : (`write ${since}` as const)} noscript skip_monitor no_mandatory_keys stale` as const;
    return defineCommand(syntax, traits, summary, {
      // A read-only script is not batched with scripts that write.
      followsInGroup: (words) => !isUnknown(words) && !isReading(words),
      isReading,
      // If the script is not cached, run the call alone: otherwise the next pipelined request would overtake it while the script is
      // fetched.
      isAlone: isUnknown,
      prepare,
      withSource,
      script: runningScripts(runner, callOf),
    });
  }

  return [
    evaluating('eval', '2.6.0', 'Runs a Lua script atomically.'),
    evaluating('evalsha', '2.6.0', byHash),
    evaluating('eval_ro', '7.0.0', 'Runs a read-only Lua script.'),
    evaluating('evalsha_ro', '7.0.0', byHash),
    defineCommand(
      `script ${scriptSyntax}`,
      'scripting stale 2.6.0 needs:script needs:admin=flush,kill',
      'Manages the scripts for EVALSHA. LOAD stores a script for all nodes, and KILL stops the scripts running on this node.',
      {
        changesShared: (words) => /^(?:load|flush)$/.test(optionOf(words[1])),
        checkSubcommand: manage.check,
        run: manage,
      },
    ),
  ];
}

function managing(
  cache: ScriptCache,
  runner: ScriptRunner,
): SubcommandsBody<Session, Reply | Promise<Reply>> {
  return bySubcommand<Session, Reply | Promise<Reply>>(`script ${scriptSyntax}`, {
    load: async (session, [, , source = none]) => {
      headerOf(source);
      runner.check({ source });
      const script = cache.add(source);
      // Storage for scripts is limited, so store the script only if the user has write access.
      if (session.may('write')) await storeScript(session.server, script, () => cache.has(script.sha));
      return textReply(script.sha);
    },
    exists: async (session, words) => {
      const shas = words.slice(2).map(optionOf);
      const unknown = shas.filter((sha) => !cache.has(sha));
      if (unknown.length > 0) await fetchScripts(session, cache, unknown);
      return arrayReply(shas.map((sha) => integerReply(cache.has(sha) ? 1 : 0)));
    },
    flush: ({ server }, words) => {
      if (!/^(?:sync|async|)$/.test(optionOf(words[2]))) throw syntaxError();
      cache.clear();
      return forgetScripts(server);
    },
    kill: () => {
      runner.kill(undefined);
      return okReply;
    },
    debug: (_session, words) => {
      if (optionOf(words[2]) === 'no') return okReply;
      throw new CommandError('ERR SCRIPT DEBUG is not supported: scripts cannot be run step by step');
    },
  });
}

/** Fetches scripts from the store, and adds them to this node's cache. */
/** Adds stored scripts to the cache. Resolves to whether they could be read. */
async function fetchScripts(session: Session, cache: ScriptCache, shas: readonly string[]): Promise<boolean> {
  const sources = await findScripts(session.server, shas);
  for (const source of sources ?? []) cache.add(source);
  return sources !== undefined;
}
