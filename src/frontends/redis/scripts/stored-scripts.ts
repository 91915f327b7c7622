/**
 * Stores scripts from `SCRIPT LOAD` where all nodes can read them. `EVALSHA` therefore also works after a restart, on a new node, or after
 * the client switches nodes.
 *
 * Programs such as Bee-Queue load their scripts once, and from then on send only the SHA-1. The scripts are stored as fields of one hash,
 * which is replicated like any other key. The number of scripts is limited, so that they cannot fill the disk: at the limit, a new script
 * replaces a random stored script.
 */

import { clientLimits } from '../../client-limits.ts';
import { Hash } from '../../values/collections/hash.ts';
import type { Repeated } from '../engine/key-cell.ts';
import { elementReply, textOf } from '../collections/elements.ts';
import { chooseOne } from '../collections/random-elements.ts';
import { keptPrefix } from '../databases/database.ts';
import { arrayReply, okReply, type Reply } from '../protocol/reply.ts';
import type { ServerView } from '../session.ts';
import { runOperation } from '../engine/operation.ts';
import { replyOfThrown } from '../engine/store-replies.ts';
import type { Script } from './script-cache.ts';
import { inFirstDatabase } from '../databases/database-contexts.ts';

/** The key of the hash that maps each script's SHA-1 to its source. */
const storedScriptsKey = Buffer.concat([keptPrefix, Buffer.from('scripts')]);

/**
 * Stores a script for all nodes. Resolves after the first attempt. If no quorum is available, retries in the background while `isWanted`
 * returns true.
 */
export async function storeScript(
  server: ServerView,
  { sha, source }: Pick<Script, 'sha' | 'source'>,
  isWanted: () => boolean,
): Promise<void> {
  if (source.length > clientLimits.storedScriptBytesMax) return;
  if ((await findScripts(server, [sha]))?.length === 1) return;
  const reply = await onScripts(server, 'change', (cell) => {
    const fields = cell.as('hash') ?? new Hash();
    if (fields.has(sha)) return okReply;
    if (fields.size >= clientLimits.scriptsCachedMax) fields.delete(chooseOne(cell, fields.elements)[0]);
    cell.put(fields.set(sha, textOf(source)));
    return okReply;
  });
  if (reply.kind !== 'error' || !/^(?:TRYAGAIN|BUSY|UNKNOWN) /.test(reply.text)) return;
  server.after(clientLimits.redisWaitRetryMs, () => {
    if (isWanted()) void storeScript(server, { sha, source }, isWanted);
  });
}

/** Reads the source of each stored script in `shas`. Resolves to undefined if the read fails. */
export async function findScripts(
  server: ServerView,
  shas: readonly string[],
): Promise<readonly Buffer[] | undefined> {
  const found = await onScripts(server, 'look', (cell) => {
    const fields = cell.as('hash');
    return arrayReply(shas.map((sha) => elementReply(fields?.get(sha))));
  });
  if (found.kind !== 'array') return undefined;
  return found.items.flatMap((text) => (text.kind === 'text' ? [Buffer.from(text.text, 'latin1')] : []));
}

/** Deletes all stored scripts; resolves to `OK` or an error. */
export function forgetScripts(server: ServerView): Promise<Reply> {
  return onScripts(server, 'change', (cell) => {
    if (cell.isThere) cell.delete();
    return okReply;
  });
}

function onScripts(server: ServerView, mode: 'look' | 'change', work: Repeated): Promise<Reply> {
  return runOperation(inFirstDatabase(server), [], { mode, keys: [storedScriptsKey], work }).catch(
    replyOfThrown,
  );
}
