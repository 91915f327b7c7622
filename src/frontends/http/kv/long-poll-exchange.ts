/** Checks the user's permission again when the reply to a long poll (long-poll.ts) is sent, since it may have been revoked. */

import type { Access } from '../../access/access.ts';
import type { KeyExchange } from './key-exchange.ts';
import { keyIn, type RequestTarget } from './key-path.ts';
import { waitMsOf } from './long-poll.ts';
import { SameExchange } from './delegating-exchange.ts';

/** Returns the exchange itself for a request that doesn't wait. */
export function judgedWhenAnswered(
  exchange: KeyExchange,
  { path }: RequestTarget,
  access: Pick<Access, 'users'>,
): KeyExchange {
  const { user } = exchange;
  if (user === undefined || waitMsOf(exchange.requestHeaders) === 0) return exchange;
  const key = keyIn(path);
  const send: KeyExchange['send'] = (...answer) => {
    if (key !== undefined && access.users?.presentOf(user)?.mayRead(key) === true) exchange.send(...answer);
    else exchange.refuse({ code: 'LOGIN_REQUIRED', message: 'the user may not read this key any more' });
  };
  return new SameExchange(exchange, { send });
}
