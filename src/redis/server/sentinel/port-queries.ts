/**
 * `SENTINEL`, `INFO` and `ROLE` on the Sentinel port. All healthy nodes other than the master are presented as its replicas,
 * and every node that has a Sentinel port as a sentinel. Any master name is accepted.
 */

import { isNodeId } from '../../../core/config.ts';
import { redisVersion } from '../admin/info.ts';
import type { ClusterMember } from '../cluster/cluster-slots.ts';
import { toRedisNodeId, redisNodeIdOf, withReachableHost } from '../cluster/member-address.ts';
import { toKeyword, type Args } from '../../command/command-args.ts';
import {
  arrayReply,
  CommandError,
  okReply,
  simpleReply,
  textReply,
  type Reply,
} from '../../protocol/reply.ts';
import { createDispatcher } from '../../command/subcommands.ts';
import {
  addressFields,
  addressReply,
  instanceReply,
  isUp,
  masterDownError,
  sentinelFlags,
  type InstanceFields,
} from './sentinel-replies.ts';
import type { SentinelServer, SentinelSession } from './sentinel-session.ts';

export const sentinelCommand = createDispatcher<SentinelSession, Reply>(
  'sentinel MASTERS | MASTER name | GET-MASTER-ADDR-BY-NAME name | SENTINELS name | REPLICAS name | SLAVES name | ' +
    'CKQUORUM name | FAILOVER name | MYID',
  {
    masters: mastersReply,
    master,
    'get-master-addr-by-name': (session, args) => addressReply(resolveMaster(session, args), session),
    sentinels: sentinelsReply,
    replicas: replicasReply,
    slaves: replicasReply,
    ckquorum: checkQuorum,
    failover: failOver,
    myid: ({ server }) => textReply(localSentinelId(server)),
    ...Object.fromEntries(
      ['monitor', 'remove', 'reset', 'set', 'config', 'flushconfig'].map((name) => [
        name,
        refuseConfiguration,
      ]),
    ),
  },
);

export function roleReply({ server }: SentinelSession): Reply {
  return arrayReply([textReply('sentinel'), arrayReply(server.sentinel.masterNames.map(textReply))]);
}

export function infoReply(session: SentinelSession, args: Args): Reply {
  const { server } = session;
  const requestedSections = args.slice(1).map(toKeyword);
  const includesAll =
    requestedSections.length === 0 ||
    requestedSections.some((name) => ['all', 'default', 'everything'].includes(name));
  const sections: Readonly<Record<string, () => InstanceFields>> = {
    Server: () => ({
      redis_version: redisVersion,
      redis_mode: 'sentinel',
      run_id: localSentinelId(server),
      tcp_port: session.localAddress.replace(/.*:/, ''),
      uptime_in_seconds: Math.max(0, Math.floor((server.node.wallNow() - server.startedAtMs) / 1_000)),
    }),
    Clients: () => ({ connected_clients: server.sessions.size }),
    Sentinel: () => buildSentinelSection(session),
  };
  const sectionTexts = Object.entries(sections)
    .filter(([title]) => includesAll || requestedSections.includes(title.toLowerCase()))
    .map(([title, fields]) =>
      [`# ${title}`, ...Object.entries(fields()).map((pair) => pair.join(':')), ''].join('\r\n'),
    );
  return { kind: 'verbatim', text: sectionTexts.join('\r\n') };
}

function buildSentinelSection(session: SentinelSession): InstanceFields {
  const { server } = session;
  const masterNode = server.sentinel.resolveMaster(session);
  const names = masterNode === undefined ? [] : server.sentinel.masterNames;
  const { host, port } =
    masterNode === undefined ? { host: '', port: 0 } : withReachableHost(masterNode, session);
  const counts = `slaves=${masterNode && server.sentinel.listReplicas(masterNode).length},sentinels=${listOtherSentinels(server).length + 1}`;
  return {
    sentinel_masters: names.length,
    sentinel_tilt: 0,
    sentinel_tilt_since_seconds: -1,
    sentinel_running_scripts: 0,
    sentinel_scripts_queue_length: 0,
    sentinel_simulate_failure_flags: 0,
    ...Object.fromEntries(
      names.map((name, index) => [
        `master${index}`,
        `name=${name},status=ok,address=${host}:${port},${counts}`,
      ]),
    ),
  };
}

function mastersReply(session: SentinelSession): Reply {
  const { sentinel } = session.server;
  const masterNode = sentinel.resolveMaster(session);
  if (masterNode === undefined) return arrayReply([]);
  return arrayReply(sentinel.masterNames.map((name) => describeMaster(session, masterNode, textReply(name))));
}

function master(session: SentinelSession, args: Args): Reply {
  const masterNode = resolveMaster(session, args);
  if (masterNode === undefined) throw masterDownError();
  return describeMaster(session, masterNode, textReply(args[2]?.toString() ?? ''));
}

function describeMaster(session: SentinelSession, masterNode: ClusterMember, name: Reply): Reply {
  const { server } = session;
  return instanceReply(name, {
    ...addressFields(session, masterNode),
    flags: 'master',
    'down-after-milliseconds': server.downAfterMs,
    'role-reported': 'master',
    'config-epoch': server.node.master.term,
    'num-slaves': server.sentinel.listReplicas(masterNode).length,
    'num-other-sentinels': listOtherSentinels(server).length,
    quorum: Math.floor(server.members.length / 2) + 1,
  });
}

/** A node reads from a quorum whatever its role, so a client that reads from these replicas gets no stale data. */
function replicasReply(session: SentinelSession, args: Args): Reply {
  const { server } = session;
  const masterNode = resolveMaster(session, args);
  if (masterNode === undefined) return arrayReply([]);
  const masterAddress = withReachableHost(masterNode, session);
  return arrayReply(
    server.sentinel.listReplicas(masterNode).map((member) => {
      const { host, port } = withReachableHost(member, session);
      return instanceReply(textReply(`${host}:${port}`), {
        ...addressFields(session, member),
        flags: 'slave',
        'down-after-milliseconds': server.downAfterMs,
        'role-reported': 'slave',
        'master-link-down-time': 0,
        'master-link-status': 'ok',
        'master-host': masterAddress.host,
        'master-port': masterAddress.port,
        'slave-priority': 100,
        'slave-repl-offset': 0,
        'replica-announced': 1,
      });
    }),
  );
}

function sentinelsReply(session: SentinelSession, args: Args): Reply {
  const { server } = session;
  resolveMaster(session, args);
  return arrayReply(
    listOtherSentinels(server).map((member) =>
      instanceReply(textReply(redisNodeIdOf(member)), {
        ...addressFields(session, member),
        flags: sentinelFlags(server.node, member),
        'down-after-milliseconds': server.downAfterMs,
      }),
    ),
  );
}

/** Every node takes part in the choice of the master, so nodes without a Sentinel port count as usable too. */
function checkQuorum(session: SentinelSession, args: Args): Reply {
  const { node, members } = session.server;
  const masterNode = resolveMaster(session, args);
  const usableCount = members.filter((member) => member.ids.includes(node.id) || isUp(node, member)).length;
  const problem = node.master.unhealthyReason();
  if (masterNode === undefined || problem !== undefined) {
    throw new CommandError(
      `NOQUORUM ${usableCount} usable Sentinels. A failover is not possible: ${problem ?? 'no node is healthy'}`,
    );
  }
  return simpleReply(`OK ${usableCount} usable Sentinels. Quorum and failover authorization can be reached`);
}

function failOver(session: SentinelSession, args: Args): Reply {
  const { access, node } = session.server;
  const user = session.currentUser;
  const request = { user: user?.name, address: session.host };
  if (!access.isAuthDisabled && user?.isAdmin !== true) {
    access.recordRefusal({ ...request, reason: 'SENTINEL FAILOVER without permission' });
    throw new CommandError(
      user === undefined
        ? 'NOAUTH Authentication required.'
        : `NOPERM User ${user.name} has no permissions to run the 'sentinel|failover' command`,
    );
  }
  resolveMaster(session, args);
  access.audit.record({ ...request, action: 'a Sentinel failover' });
  switch (node.master.failOver()) {
    case 'started':
      return okReply;
    case 'in-progress':
      throw new CommandError('INPROG Failover already in progress');
    case 'no-successor':
      throw new CommandError('NOGOODSLAVE No suitable replica to promote');
  }
}

function refuseConfiguration(_session: SentinelSession, args: Args): Reply {
  throw new CommandError(
    `ERR SENTINEL ${toKeyword(args[1]).toUpperCase()} is not supported: this sentinel follows the members and settings of its cluster`,
  );
}

function resolveMaster(session: SentinelSession, args: Args): ClusterMember | undefined {
  return session.server.sentinel.resolveMaster(session, args[2]?.toString('latin1'));
}

/** The other nodes that have advertised a Sentinel port, with that port. */
function listOtherSentinels({ node, members }: SentinelServer): readonly ClusterMember[] {
  return members.flatMap((member) => {
    const [port] = member.ids.filter(isNodeId).flatMap((id) => node.master.sentinelPortOf(id) ?? []);
    return port === undefined || member.ids.includes(node.id) ? [] : [{ ...member, port }];
  });
}

/** All workers of a node share its Sentinel port, and so report the same id. */
function localSentinelId({ node, members }: SentinelServer): string {
  const localMember = members.find(({ ids }) => ids.includes(node.id));
  return localMember === undefined ? toRedisNodeId(node.id) : redisNodeIdOf(localMember);
}
