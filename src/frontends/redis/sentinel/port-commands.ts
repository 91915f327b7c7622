/**
 * The commands of the Sentinel port. This table is separate from that of the client port, so no command that touches data or application
 * messages exists here. The replies follow Redis Sentinel 7.4.
 */

import { redisVersion } from '../admin/info.ts';
import { optionOf, quotedOf, syntaxError, wrongArguments, type Args } from '../command/command-args.ts';
import { helloWithoutLogin, logIn, parseHello } from '../connection/login-commands.ts';

import {
  arrayReply,
  CommandError,
  integerReply,
  mapReply,
  nullReply,
  okReply,
  simpleReply,
  textReply,
  type Reply,
} from '../protocol/reply.ts';
import { bySubcommand } from '../command/subcommands.ts';
import { info, role, sentinelCommand } from './port-queries.ts';
import type { SentinelSession } from './sentinel-session.ts';

interface PortCommand {
  /** The minimum and maximum number of arguments, without the command's name. */
  readonly least?: number;
  readonly most?: number;
  readonly beforeLogin?: true;
  readonly whileListening?: true;
  readonly run: (session: SentinelSession, args: Args) => Reply | Promise<Reply>;
}

const clientCommand = bySubcommand<SentinelSession, Reply>(
  'client ID | GETNAME | SETNAME name | SETINFO attribute value | INFO',
  {
    id: ({ id }) => integerReply(id),
    getname: ({ name }) => (name === '' ? nullReply : textReply(name)),
    setname: (session, args) => {
      session.name = labelOf(args[2], 'Client names');
      return okReply;
    },
    setinfo: setLibrary,
    info: describe,
  },
);

const commands = new Map<string, PortCommand>([
  ['sentinel', { least: 1, run: sentinelCommand }],
  ['info', { run: info }],
  ['role', { most: 0, run: role }],
  ['ping', { most: 1, whileListening: true, run: ping }],
  ['hello', { beforeLogin: true, run: hello }],
  ['auth', { least: 1, beforeLogin: true, run: auth }],
  ['quit', { beforeLogin: true, whileListening: true, run: quit }],
  ['client', { least: 1, run: clientCommand }],
  ['subscribe', { least: 1, whileListening: true, run: subscribe }],
  ['psubscribe', { least: 1, whileListening: true, run: subscribe }],
  ['unsubscribe', { whileListening: true, run: unsubscribe }],
  ['punsubscribe', { whileListening: true, run: unsubscribe }],
  ['publish', { least: 2, most: 2, run: refusePublish }],
]);

/** Runs a request. Throws, or rejects with, `CommandError`. Only a login can be asynchronous. */
export function runPortCommand(session: SentinelSession, args: Args): Reply | Promise<Reply> {
  const name = optionOf(args[0]);
  const command = commands.get(name);
  if (command === undefined) {
    throw new CommandError(
      `ERR unknown command '${quotedOf(args[0], 128)}', because this is the Sentinel port: send data commands to the master`,
      'latin1',
    );
  }
  const { least = 0, most = Infinity } = command;
  if (args.length - 1 < least || args.length - 1 > most) throw wrongArguments(name);
  if (command.beforeLogin !== true && session.lacksLogin) {
    const reason = `${name.toUpperCase()} without a login`;
    session.server.access.recordRefusal({ user: session.user?.name, address: session.host, reason });
    throw new CommandError('NOAUTH Authentication required.');
  }
  if (command.whileListening !== true && session.isListeningOnly) {
    const allowed = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET';
    throw new CommandError(`ERR Can't execute '${name}': only ${allowed} are allowed in this context`);
  }
  return command.run(session, args);
}

function ping(session: SentinelSession, args: Args): Reply {
  const message: Reply | undefined = args[1] && { kind: 'bulk', value: args[1] };
  if (session.isListeningOnly) return arrayReply([textReply('pong'), message ?? textReply('')]);
  return message ?? simpleReply('PONG');
}

function auth(session: SentinelSession, args: Args): Reply | Promise<Reply> {
  if (args.length > 3) throw syntaxError();
  return logIn(session, args.slice(1));
}

function quit(session: SentinelSession): Reply {
  session.closing = true;
  return okReply;
}

function hello(session: SentinelSession, args: Args): Reply | Promise<Reply> {
  const { protocol = session.protocol, login, name } = parseHello(args);
  const greet = (): Reply => {
    if (session.lacksLogin) throw helloWithoutLogin();
    if (name !== undefined) session.name = labelOf(name, 'Client names');
    session.protocol = protocol;
    return mapReply({
      server: textReply('redis'),
      version: textReply(redisVersion),
      proto: integerReply(protocol),
      id: integerReply(session.id),
      mode: textReply('sentinel'),
      modules: arrayReply([]),
    });
  };
  const answer = login && logIn(session, login);
  return answer instanceof Promise ? answer.then(greet) : greet();
}

function setLibrary(session: SentinelSession, args: Args): Reply {
  const attribute = optionOf(args[2]);
  if (attribute === 'lib-name') session.libraryName = labelOf(args[3], attribute);
  else if (attribute === 'lib-ver') session.libraryVersion = labelOf(args[3], attribute);
  else throw new CommandError(`ERR Unrecognized option '${quotedOf(args[2], 128)}'`, 'latin1');
  return okReply;
}

function labelOf(arg: Buffer | undefined, what: string): string {
  const text = arg?.toString('latin1') ?? '';
  if (/^[!-~]{0,256}$/.test(text)) return text;
  throw new CommandError(`ERR ${what} cannot contain spaces, newlines or special characters.`);
}

function describe(session: SentinelSession): Reply {
  const { subscriptions, server } = session;
  const fields = {
    id: session.id,
    addr: session.address,
    laddr: session.localAddress,
    name: session.name,
    age: Math.max(0, Math.floor((server.node.wallNow() - session.connectedAtMs) / 1_000)),
    sub: subscriptions.listNames('channels').length,
    psub: subscriptions.listNames('patterns').length,
    user: session.presentUser?.name ?? 'default',
    resp: session.protocol,
    'lib-name': session.libraryName,
    'lib-ver': session.libraryVersion,
  };
  return {
    kind: 'verbatim',
    text: `${Object.entries(fields)
      .map((pair) => pair.join('='))
      .join(' ')}\n`,
  };
}

function subscribe(session: SentinelSession, args: Args): Reply {
  const command = optionOf(args[0]);
  const [kind, names] = [kindOf(command), args.slice(1)];
  session.subscriptions.checkRoom(kind, names);
  const replies = names.map((name) => {
    session.subscriptions.add(kind, name);
    return confirmation(session, command, name);
  });
  return { kind: 'several', replies };
}

function unsubscribe(session: SentinelSession, args: Args): Reply {
  const command = optionOf(args[0]);
  const kind = kindOf(command);
  const names = args.length > 1 ? args.slice(1) : session.subscriptions.listNames(kind);
  const replies = names.map((name) => {
    session.subscriptions.remove(kind, name);
    return confirmation(session, command, name);
  });
  return replies.length === 0 ? confirmation(session, command, undefined) : { kind: 'several', replies };
}

function kindOf(command: string): 'channels' | 'patterns' {
  return command.startsWith('p') ? 'patterns' : 'channels';
}

function confirmation({ subscriptions }: SentinelSession, command: string, name: Buffer | undefined): Reply {
  const channel: Reply = name === undefined ? nullReply : { kind: 'bulk', value: name };
  return { kind: 'push', items: [textReply(command), channel, integerReply(subscriptions.total)] };
}

function refusePublish(): Reply {
  throw new CommandError('ERR Only HELLO messages are accepted by Sentinel instances.');
}
