/** Connection commands, which take no key: `PING`, `HELLO`, `SELECT`, `QUIT` and others. */

import type { Command, Scene } from '../command/command.ts';
import { wrongArguments, type Args } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import { integerOf } from '../command/numbers.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  mapReply,
  okReply,
  simpleReply,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import { isInClusterMode, redisVersion } from '../admin/info.ts';
import { setClientName } from './client-commands.ts';
import { helloWithoutLogin, logIn, parseHello } from './login-commands.ts';
import type { Session } from '../session.ts';

const pong = simpleReply('PONG');

export const connectionCommands: readonly Command[] = [
  defineCommand(
    'ping [message]',
    'connection fast 1.0.0 request_policy:all_shards response_policy:all_succeeded needs:user while_listening',
    'Returns `PONG`, or the given message.',
    { anywhere: ping },
  ),
  defineCommand(
    'echo message',
    'connection fast loading stale 1.0.0 needs:user',
    'Returns the given message.',
    {
      anywhere: (_scene, args) => ({ kind: 'bulk', value: args[1] ?? Buffer.alloc(0) }),
    },
  ),
  defineCommand(
    'hello [protover [AUTH username password] [SETNAME clientname]]',
    'connection fast loading stale 6.0.0 noscript allow_busy needs:none secret',
    'Selects RESP2 or RESP3, and describes the server.',
    { needsConnection: true, run: hello },
  ),
  defineCommand(
    'select index',
    'connection fast loading stale 1.0.0 needs:user',
    'Selects a database, 0 to 15.',
    { needsConnection: true, anywhere: select },
  ),
  defineCommand(
    'quit',
    'connection fast loading stale 1.0.0 noscript allow_busy needs:none while_listening',
    'Closes the connection after all earlier replies are sent.',
    {
      arity: -1,
      runsInTransaction: true,
      run: (session) => {
        session.closing = true;
        return okReply;
      },
    },
  ),
  defineCommand(
    'reset',
    'connection fast loading stale 6.2.0 noscript allow_busy needs:none while_listening',
    'Resets the connection to its initial state, such as RESP2 and no name.',
    {
      runsInTransaction: true,
      run: (session) => {
        session.reset();
        return simpleReply('RESET');
      },
    },
  ),
];

function ping({ client }: Scene, args: Args): Reply {
  if (args.length > 2) throw wrongArguments('ping');
  const message: Reply | undefined = args[1] && { kind: 'bulk', value: args[1] };
  // A RESP2 subscriber expects every reply in the form of a pub/sub message.
  if (client?.isListeningOnly === true) return arrayReply([textReply('pong'), message ?? textReply('')]);
  return message ?? pong;
}

function select({ client, database }: Scene, args: Args): Reply {
  const index = integerOf(args[1]);
  if (index === database) return okReply;
  if (client === undefined)
    throw new CommandError(
      'ERR SELECT is not possible in transactions and scripts; select the database first',
    );
  const server = client.server.databases.at(index);
  if (server === undefined) throw new CommandError('ERR DB index is out of range');
  if (client.watched !== undefined)
    throw new CommandError('ERR SELECT between WATCH and EXEC is not supported');
  client.server = server;
  return okReply;
}

function hello(session: Session, args: Args): Reply | Promise<Reply> {
  const { protocol = session.protocol, login, name } = parseHello(args);
  const greet = (): Reply => {
    if (name !== undefined) setClientName(session, name);
    session.protocol = protocol;
    return greeting(session);
  };
  if (login !== undefined) {
    const answer = logIn(session, login);
    return answer instanceof Promise ? answer.then(greet) : greet();
  }
  const { users } = session.server.access;
  if (users !== undefined && session.userOf(users) === undefined) throw helloWithoutLogin();
  return greet();
}

function greeting(session: Session): Reply {
  return mapReply({
    // Clients check for this name before they use Redis-only features. `INFO` gives more detail about this server.
    server: textReply('redis'),
    version: textReply(redisVersion),
    proto: integerReply(session.protocol),
    id: integerReply(session.id),
    mode: textReply(isInClusterMode(session) ? 'cluster' : 'standalone'),
    role: textReply('master'),
    modules: arrayReply([]),
  });
}
