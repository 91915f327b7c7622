/** Notes commands for people: failed and slow commands, and which client changed which key. */

import { tokenOf, type Token } from '../../../core/ring/token.ts';
import { keysOf, type Call } from '../command.ts';
import type { Reply } from '../reply.ts';
import { isFaultOfStore, type EndedRequest } from '../../recent/recent-requests.ts';
import { shownWordsOf } from '../server/shown-words.ts';
import type { Session } from '../session.ts';

/** As in Redis. */
const shown = { wordsMax: 32, bytesMax: 128 } as const;

interface EndedCall {
  readonly reply: Reply;
  readonly tookMs: number;
  /** The token of a write's only key. */
  readonly token?: Token | undefined;
  readonly isWrite: boolean;
  /** Invoked only if needed. */
  readonly call: () => Call;
}

/** Notes a finished command. */
export function noteCall(session: Session, { reply, tookMs, token, isWrite, call }: EndedCall): void {
  const { recent, activity } = session.server.memory;
  if (reply.kind === 'error') {
    const [code = ''] = reply.text.split(' ', 1);
    if (isFaultOfStore(code))
      recent.noteFailed({ code, message: reply.text.slice(code.length + 1) }, () =>
        endedCall(session, call(), tookMs),
      );
  }
  // The write's outcome may be unknown, but this client is the last that may have written.
  if (isWrite && (reply.kind !== 'error' || reply.text.startsWith('UNKNOWN '))) {
    if (token !== undefined) activity.noteWriter(token, session.label);
    if (token === undefined || activity.isWatching) noteChange(session, call());
  }
  if (tookMs > recent.slowerThanMs) recent.noteSlow(endedCall(session, call(), tookMs));
}

/** Notes which client has changed the keys of a call, and also how, if the activity is being watched. */
export function noteChange(session: Session, call: Call): void {
  const { command, words } = call;
  const { activity } = session.server.memory;
  const keys = keysOf(command, words);
  for (const name of keys) {
    const key = session.storedKeyOf(name);
    activity.noteWriter(tokenOf(key), session.label);
    if (!activity.isWatching) continue;
    activity.noteChange(key, session.label, () => {
      const [command = '', ...others] = shownWordsOf(call, shown).map(String);
      // A user who may read this key must not see words about other keys.
      return keys.length > 1 ? [command] : [command, ...others.filter((_, at) => words[at + 1] !== name)];
    });
  }
}

function endedCall(session: Session, { command, words }: Call, tookMs: number): EndedRequest {
  return {
    tookMs,
    address: session.address,
    client: session.label,
    name: session.name,
    words: shownWordsOf({ command, words }, shown),
    keys: keysOf(command, words).map((key) => session.storedKeyOf(key)),
    isWrite: command.flags.includes('write'),
    effort: command.effort,
  };
}
