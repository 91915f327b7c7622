/** `AUTH`: authenticates a connection. Users are defined in the nodes file, see `docs/operations/security.md#users`. */

import { textOfSecret } from '../../access/password-check.ts';
import { defaultUser } from '../../access/users.ts';
import type { Command } from '../command.ts';
import { syntaxError, type Words } from '../command-words.ts';
import { defineCommand } from '../define-command.ts';
import { CommandError, okReply, type Reply } from '../reply.ts';
import type { Session } from '../session.ts';

export const loginCommands: readonly Command[] = [
  defineCommand(
    'auth [username] password',
    'connection fast loading stale 1.0.0 noscript allow_busy needs:none secret',
    'Authenticates as a user, or as `default` if no name is given.',
    {
      needsConnection: true,
      run: (session, words) => {
        if (words.length > 3) throw syntaxError();
        return logIn(session, words.slice(1));
      },
    },
  ),
];

/**
 * Authenticates with a user name and password, or with only a password as the user `default`. Throws `CommandError` if the credentials are
 * wrong.
 */
export function logIn(session: Session, words: Words): Reply | Promise<Reply> {
  const { access } = session.server;
  const { users } = access;
  const name = words.length === 1 ? defaultUser : textOfSecret(words[0]);
  if (users === undefined || users.anonymous !== undefined) {
    if (words.length === 1) {
      throw new CommandError(
        'ERR AUTH <password> called without any password configured for the default user. ' +
          'Are you sure your configuration is correct?',
      );
    }
    if (name === defaultUser) {
      session.user = users?.anonymous;
      return okReply;
    }
  }
  if (users === undefined) throw wrongPassword();
  const login = access.login(users, { name, secret: textOfSecret(words.at(-1)) }, session.host);
  const receive = (result: Awaited<typeof login>): Reply => {
    switch (result.kind) {
      case 'known':
        session.user = result.user;
        return okReply;
      case 'wrong':
        throw wrongPassword();
      case 'blocked': {
        const seconds = Math.ceil(result.waitMs / 1_000);
        throw new CommandError(
          `WRONGPASS too many failed login attempts from this address; try again in ${seconds} seconds`,
        );
      }
      case 'busy':
        throw new CommandError('BUSY too many authentication attempts are in progress; try again');
    }
  };
  return login instanceof Promise ? login.then(receive) : receive(login);
}

function wrongPassword(): CommandError {
  return new CommandError('WRONGPASS invalid username-password pair or user is disabled.');
}
