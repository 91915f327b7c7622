/**
 * The scripts that `SCRIPT LOAD` has brought, for all nodes: also for those that restart, join, or meet the client later.
 *
 * Programs such as Bee-Queue load their scripts once, and from then on name them by their SHA-1 alone. So the
 * scripts are fields of one hash, which its owners keep like any other key. Users that load one script after
 * the other must not fill the disk: a new script replaces another once there are many.
 */

import { clientLimits } from '../../client-limits.ts';
import { Hash } from '../../values/collections/hash.ts';
import type { Repeated } from '../key-cell.ts';
import { elementReply, textOf } from '../collections/elements.ts';
import { chooseOne } from '../collections/random-elements.ts';
import { keptPrefix } from '../database.ts';
import { arrayReply, okReply, type Reply } from '../reply.ts';
import type { ServerView } from '../session.ts';
import { runStep } from '../step.ts';
import { replyOfThrown } from '../store-replies.ts';
import type { Script } from './script-cache.ts';
import { inFirstDatabase } from '../databases.ts';

/** The hash with the text of each script by its SHA-1. */
const storedScriptsKey = Buffer.concat([keptPrefix, Buffer.from('scripts')]);

/**
 * Stores a script for all nodes. Resolves after the first attempt; while too few owners are up, others follow for as long
 * as `isWanted`.
 */
export async function storeScript(
  server: ServerView,
  { sha, source }: Pick<Script, 'sha' | 'source'>,
  isWanted: () => boolean,
): Promise<void> {
  if (source.length > clientLimits.storedScriptBytesMax) return;
  if ((await findScripts(server, [sha])).length > 0) return;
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

/**
 * The texts of the stored scripts among `shas`. Empty if the read fails: a client that has the text sends it
 * again.
 */
export async function findScripts(server: ServerView, shas: readonly string[]): Promise<readonly Buffer[]> {
  const found = await onScripts(server, 'look', (cell) => {
    const fields = cell.as('hash');
    return arrayReply(shas.map((sha) => elementReply(fields?.get(sha))));
  });
  const texts = found.kind === 'array' ? found.items : [];
  return texts.flatMap((text) => (text.kind === 'text' ? [Buffer.from(text.text, 'latin1')] : []));
}

/** Deletes all stored scripts; answers `OK` or an error. */
export function forgetScripts(server: ServerView): Promise<Reply> {
  return onScripts(server, 'change', (cell) => {
    if (cell.isThere) cell.delete();
    return okReply;
  });
}

function onScripts(server: ServerView, way: 'look' | 'change', work: Repeated): Promise<Reply> {
  return runStep(inFirstDatabase(server), [], { way, keys: [storedScriptsKey], work }).catch(replyOfThrown);
}
