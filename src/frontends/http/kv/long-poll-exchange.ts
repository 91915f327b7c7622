/**
 * Checks the user's read permission again before replying to a long poll (long-poll.ts). The permission may have been revoked during the
 * wait.
 */

import type { Access } from '../../access/access.ts';
import type { KeyExchange } from './key-exchange.ts';
import { keyIn, type RequestTarget } from './key-path.ts';
import { waitMsOf } from './long-poll.ts';
import { SameExchange } from './delegating-exchange.ts';

/** Wraps the exchange to add the check. Returns it unchanged if the request is not a long poll or has no user. */
export function judgedWhenAnswered(
  exchange: KeyExchange,
  { path }: RequestTarget,
  access: Pick<Access, 'users'>,
): KeyExchange {
  const { user } = exchange;
  if (user === undefined || waitMsOf(exchange.requestHeaders) === 0) return exchange;
  const key = keyIn(path);
  const send: KeyExchange['send'] = (...answer) => {
    if (key !== undefined && access.users?.findCurrent(user)?.mayRead(key) === true) exchange.send(...answer);
    else
      exchange.refuse({
        code: 'LOGIN_REQUIRED',
        message: 'the user no longer has permission to read this key',
      });
  };
  return new SameExchange(exchange, { send });
}
