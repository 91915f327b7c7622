/**
 * The `SENTINEL` subcommands of the client port, which clients use to find a master. The cluster picks one healthy node (the "named node") and presents it as
 * a master that has no replicas. Every node acts as a sentinel. Reply fields are strings, in the same order as in Redis, since Predis reads
 * them by position.
 */

import type { ClusterMember } from '../cluster/cluster-slots.ts';
import { idOf } from '../cluster/member-address.ts';
import type { Command } from '../command/command.ts';
import type { Args } from '../command/command-args.ts';
import { arrayReply, textReply, type Reply } from '../protocol/reply.ts';
import type { Session } from '../session.ts';
import { defineSubcommands } from '../command/subcommands.ts';
import { addressFields, addressReply, entry, masterDown, sentinelFlags } from './sentinel-entries.ts';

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

function master(session: Session, args: Args): Reply {
  const named = ask(session, args);
  if (named === undefined) throw masterDown();
  return masterEntry(session, named, { kind: 'bulk', value: args[2] ?? Buffer.alloc(0) });
}

function masterAddress(session: Session, args: Args): Reply {
  return addressReply(ask(session, args), session);
}

function sentinels(session: Session, args: Args): Reply {
  const { node, server } = session;
  ask(session, args);
  const others = server.members.filter(({ ids }) => !ids.includes(node.id));
  return arrayReply(
    others.map((member) =>
      entry(textReply(idOf(member)), {
        ...addressFields(session, member),
        flags: sentinelFlags(node, member),
      }),
    ),
  );
}

/** Returns an empty list. Only the Sentinel port lists replicas. */
function replicas(session: Session, args: Args): Reply {
  ask(session, args);
  return arrayReply([]);
}

function ask(session: Session, args: Args): ClusterMember | undefined {
  return session.server.sentinel.ask(session, args[2]?.toString('latin1'));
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
