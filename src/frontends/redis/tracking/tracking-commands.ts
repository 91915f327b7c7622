/** `CLIENT TRACKING`, `CACHING`, `TRACKINGINFO` and `GETREDIR`. Error messages match those of Redis. */

import { keysOf, type Call } from '../command/command.ts';
import { optionOf, syntaxError, type Words } from '../command/command-args.ts';
import { integerOf } from '../command/numbers.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  mapReply,
  okReply,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import type { Session } from '../session.ts';
import type { TrackedCall, TrackingSettings } from './client-tracking.ts';

type Mode = TrackingSettings['mode'];

/** Extracts a command's name, access type and keys for tracking. */
export function trackedCallOf({ command, words }: Call): TrackedCall {
  const [flag] = command.flags;
  const access = flag === 'readonly' ? 'read' : flag === 'write' ? 'write' : undefined;
  return { name: command.name, access, keys: access === undefined ? [] : keysOf(command, words) };
}

export async function track(session: Session, words: Words): Promise<Reply> {
  const { tracking } = session.server;
  const setting = optionOf(words[2]);
  const options = optionsOf(words.slice(3));
  if (options.redirect !== 0 && !(await isConnected(session, options.redirect))) {
    throw refused('The client ID you want redirect to does not exist');
  }
  if (!/^(?:on|off)$/.test(setting)) throw syntaxError();
  if (setting === 'off') {
    tracking.end(session);
    return okReply;
  }
  const { isBroadcast, optsIn, optsOut, prefixes } = options;
  const present = tracking.of(session);
  if (prefixes.length > 0 && !isBroadcast) throw refused('PREFIX option requires BCAST mode to be enabled');
  if (present !== undefined && (present.mode === 'bcast') !== isBroadcast)
    throw otherMode('BCAST mode on/off');
  if (isBroadcast && (optsIn || optsOut)) throw refused('OPTIN and OPTOUT are not compatible with BCAST');
  if (optsIn && optsOut) throw refused("You can't specify both OPTIN mode and OPTOUT mode");
  if ((optsIn && present?.mode === 'optout') || (optsOut && present?.mode === 'optin')) {
    throw otherMode('OPTIN/OPTOUT mode');
  }
  const known = present?.prefixes ?? [];
  checkOverlaps(prefixes, known);
  const mode: Mode = isBroadcast ? 'bcast' : optsIn ? 'optin' : optsOut ? 'optout' : 'read';
  await tracking.begin(session, { ...options, mode, prefixes: [...known, ...prefixes] });
  return okReply;
}

/** Whether a client with this id is connected to any node. */
async function isConnected({ server }: Session, id: number): Promise<boolean> {
  if ([...server.sessions].some((other) => other.id === id)) return true;
  const lines = await server.clientsOfNodes.askOthers(
    ['CLIENT', 'LIST', 'ID', String(id)].map((word) => Buffer.from(word)),
  );
  return lines.some((line) => line !== '');
}

function optionsOf(words: Words): Pick<TrackingSettings, 'prefixes' | 'isNoLoop' | 'redirect'> & {
  readonly isBroadcast: boolean;
  readonly optsIn: boolean;
  readonly optsOut: boolean;
} {
  const prefixes: Buffer[] = [];
  const flags = new Set<string>();
  let redirect = 0;
  for (let index = 0; index < words.length; index++) {
    const option = optionOf(words[index]);
    const value = words[index + 1];
    if (option === 'redirect' && value !== undefined) {
      if (redirect !== 0) throw refused('A client can only redirect to a single other client');
      redirect = integerOf(value);
      index++;
    } else if (option === 'prefix' && value !== undefined) {
      prefixes.push(Buffer.from(value));
      index++;
    } else if (/^(?:bcast|optin|optout|noloop)$/.test(option)) flags.add(option);
    else throw syntaxError();
  }
  return {
    prefixes,
    redirect,
    isNoLoop: flags.has('noloop'),
    isBroadcast: flags.has('bcast'),
    optsIn: flags.has('optin'),
    optsOut: flags.has('optout'),
  };
}

function refused(reason: string): CommandError {
  return new CommandError(`ERR ${reason}`);
}

function otherMode(mode: string): CommandError {
  return refused(
    `You can't switch ${mode} before disabling tracking for this client, and then re-enabling it with a different mode.`,
  );
}

/** Rejects overlapping prefixes. A key that matched two prefixes would be invalidated twice. */
function checkOverlaps(prefixes: Words, known: Words): void {
  const overlaps = (one: Buffer, other: Buffer): boolean => {
    const length = Math.min(one.length, other.length);
    return one.subarray(0, length).equals(other.subarray(0, length));
  };
  const rule = 'Prefixes for a single client must not overlap.';
  for (const [index, prefix] of prefixes.entries()) {
    const existing = known.find((other) => overlaps(prefix, other));
    if (existing !== undefined) {
      throw new CommandError(
        `ERR Prefix '${prefix.toString('latin1')}' overlaps with an existing prefix '${existing.toString('latin1')}'. ${rule}`,
        'latin1',
      );
    }
    const given = prefixes.slice(index + 1).find((other) => overlaps(prefix, other));
    if (given !== undefined) {
      throw new CommandError(
        `ERR Prefix '${prefix.toString('latin1')}' overlaps with another provided prefix '${given.toString('latin1')}'. ${rule}`,
        'latin1',
      );
    }
  }
}

/** `CLIENT CACHING`: sets whether the keys of the next command are tracked. */
export function setCaching(session: Session, words: Words): Reply {
  const { tracking } = session.server;
  const mode = tracking.of(session)?.mode;
  if (mode === undefined) {
    throw refused(
      'CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
    );
  }
  const caching = optionOf(words[2]);
  if (caching !== 'yes' && caching !== 'no') throw syntaxError();
  const wanted = caching === 'yes' ? 'optin' : 'optout';
  if (mode !== wanted) {
    const names = `${caching.toUpperCase()} is only valid when tracking is enabled in ${wanted.toUpperCase()}`;
    throw refused(`CLIENT CACHING ${names} mode.`);
  }
  tracking.setCaching(session, caching);
  return okReply;
}

export function trackingInfo(session: Session): Reply {
  const tracked = session.server.tracking.of(session);
  const flags =
    tracked === undefined
      ? ['off']
      : [
          'on',
          ...(tracked.mode === 'read' ? [] : [tracked.mode]),
          ...(tracked.caching === undefined ? [] : [`caching-${tracked.caching}`]),
          ...(tracked.isNoLoop ? ['noloop'] : []),
          ...(tracked.isRedirectBroken ? ['broken_redirect'] : []),
        ];
  return mapReply({
    flags: { kind: 'set', items: flags.map(textReply) },
    redirect: integerReply(redirectOf(session)),
    prefixes: arrayReply((tracked?.prefixes ?? []).map((value) => ({ kind: 'bulk', value }))),
  });
}

/** The id of the connection that receives this client's invalidations. Returns 0 if they are not redirected, and -1 if tracking is off. */
export function redirectOf(session: Session): number {
  return session.server.tracking.of(session)?.redirect ?? -1;
}
