/**
 * The `SENTINEL` subcommands, which clients use to find a master. The cluster picks one healthy node (the "named node") and presents it as
 * a master that has no replicas. Every node acts as a sentinel. Reply fields are strings, in the same order as in Redis, since Predis reads
 * them by position.
 */

import type { ClusterMember } from '../cluster/cluster-slots.ts';
import { idOf, reachable } from '../cluster/member-address.ts';
import type { Command } from '../command.ts';
import type { Words } from '../command-words.ts';
import { arrayReply, CommandError, mapReply, textReply, type Reply } from '../reply.ts';
import type { Session } from '../session.ts';
import { defineSubcommands } from '../subcommands.ts';

export const sentinelCommands: readonly Command[] = [
  defineSubcommands(
    'sentinel MASTERS | MASTER name | GET-MASTER-ADDR-BY-NAME name | SENTINELS name | REPLICAS name | SLAVES name',
    'server loading stale 2.8.4 noscript needs:user needs:none=masters,master,get-master-addr-by-name,sentinels,replicas,slaves',
    'Tells Sentinel clients which healthy node to use as the master. Any node accepts writes.',
    { masters, master, 'get-master-addr-by-name': masterAddress, sentinels, replicas, slaves: replicas },
  ),
];

function masters(session: Session): Reply {
  const { sentinel } = session.server;
  const named = sentinel.ask(session);
  if (named === undefined) return arrayReply([]);
  return arrayReply(sentinel.listedNames.map((name) => masterEntry(session, named, textReply(name))));
}

function master(session: Session, words: Words): Reply {
  const named = ask(session, words);
  // Reply with an error, so that clients try the next sentinel. If the reply were a master flagged `s_down`, node-redis would query this
  // sentinel again.
  if (named === undefined)
    throw new CommandError(
      'MASTERDOWN this sentinel cannot find a node that has a quorum; try another sentinel',
    );
  return masterEntry(session, named, { kind: 'bulk', value: words[2] ?? Buffer.alloc(0) });
}

function masterAddress(session: Session, words: Words): Reply {
  const named = ask(session, words);
  if (named === undefined) return { kind: 'null-array' };
  const { host, port } = reachable(named, session);
  return arrayReply([textReply(host), textReply(String(port))]);
}

function sentinels(session: Session, words: Words): Reply {
  const { node, server } = session;
  ask(session, words);
  const up = new Set<string>(node.peers().flatMap((peer) => (peer.up ? [peer.id] : [])));
  const others = server.members.filter(({ ids }) => !ids.includes(node.id));
  return arrayReply(
    others.map((member) => {
      const flags = member.ids.some((id) => up.has(id)) ? 'sentinel' : 'sentinel,s_down,disconnected';
      return entry(textReply(idOf(member)), { ...addressFields(session, member), flags });
    }),
  );
}

/** Returns an empty list, so clients configured to read from replicas fall back to the master. */
function replicas(session: Session, words: Words): Reply {
  ask(session, words);
  return arrayReply([]);
}

function ask(session: Session, words: Words): ClusterMember | undefined {
  return session.server.sentinel.ask(session, words[2]?.toString('latin1'));
}

function masterEntry(session: Session, named: ClusterMember, name: Reply): Reply {
  const { length } = session.server.members;
  return entry(name, {
    ...addressFields(session, named),
    flags: 'master',
    'role-reported': 'master',
    'config-epoch': 0,
    'num-slaves': 0,
    'num-other-sentinels': length - 1,
    quorum: Math.floor(length / 2) + 1,
  });
}

type Fields = Readonly<Record<string, string | number>>;

function addressFields(session: Session, member: ClusterMember): Fields {
  const { host, port } = reachable(member, session);
  return { ip: host, port, runid: idOf(member) };
}

function entry(name: Reply, fields: Fields): Reply {
  const texts = Object.entries(fields).map(([field, value]) => [field, textReply(String(value))] as const);
  return mapReply({ name, ...Object.fromEntries(texts) });
}
