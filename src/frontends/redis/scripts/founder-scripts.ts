/** Loads the scripts that this node had stored as a founder into the lineage that it has joined (`replica/peers/identity/unmerged-scripts.ts`). */

import { createHash } from 'node:crypto';
import { errorMessageOf } from '../../../core/errors.ts';
import type { SavedValue } from '../../../storage/node-files/cluster-file.ts';
import { clientLimits } from '../../client-limits.ts';
import { decodeValue } from '../../values/redis-value.ts';
import { toBytes } from '../../values/text-codec.ts';
import { lookupCommand } from '../command/command-table.ts';
import { runNestedCall } from '../engine/run-call.ts';
import { withAccess } from '../home/serve-forwarded-calls.ts';
import { Session, type DatabaseContext } from '../session.ts';
import { readScripts } from './stored-scripts.ts';

/** Retries in the background until every script has been read back, or `isStopping` returns true. The next start then begins again. */
export function mergeFounderScripts(server: DatabaseContext, isStopping: () => boolean): void {
  const { unmergedScripts } = server.node;
  if (unmergedScripts === undefined || unmergedScripts.saved.length === 0) return;
  const pending = new Set(unmergedScripts.saved.flatMap(listSources));
  // A client with write access has loaded each script before.
  const unrestricted = withAccess(server, server.access.withUsers(undefined));
  const session = new Session({ id: 0, server: unrestricted, address: 'founder:0', localAddress: '' });
  const attempt = async (): Promise<void> => {
    for (const source of pending) {
      if (isStopping() || !(await loadScript(session, Buffer.from(source, 'latin1')))) break;
      pending.delete(source);
    }
    if (isStopping()) return;
    if (pending.size > 0) server.after(clientLimits.founderScriptsRetryMs, () => void attempt());
    else
      await unmergedScripts
        .forget()
        .catch((error: unknown) =>
          server.observer.log('warn', 'cluster-file.not-saved', `cluster.json: ${errorMessageOf(error)}`),
        );
  };
  void attempt();
}

function listSources({ contentType, text }: SavedValue): string[] {
  const value = decodeValue({ contentType, value: toBytes(text) });
  return value.kind === 'hash' ? Array.from(value, ([, source]) => source) : [text];
}

/** Runs `SCRIPT LOAD`, which also finds the home region. Resolves to false if the call must be repeated. */
async function loadScript(session: Session, source: Buffer): Promise<boolean> {
  const sha = createHash('sha1').update(source).digest('hex');
  const stored = await readScripts(session.server, [sha]);
  if (stored === undefined) return false;
  if (stored.length > 0 || source.length > clientLimits.storedScriptBytesMax) return true;
  const args = [Buffer.from('script'), Buffer.from('load'), source];
  const reply = await runNestedCall(session, { command: lookupCommand(args), args }, undefined);
  if (reply.kind === 'error') return reply.text.startsWith('ERR ');
  // The command succeeds even without a quorum.
  return (await readScripts(session.server, [sha]))?.length === 1;
}
