/**
 * The commands of stories. Each command takes its arguments and returns
 * its output lines.
 *
 * The output shows facts that a client or an operator could observe, but no durations. It shows messages only while the story itself
 * decides their order (interception.ts). So a story's output changes only if the cluster's behaviour changes.
 */

import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { pluralize } from '../../core/text/pluralize.ts';
import { countOwnedPartitions } from '../../core/cluster/cluster-record.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { ReadOutcome, WriteOutcome } from '../../node/requests/api/request-outcomes.ts';
import type { SimNode } from '../sim-node.ts';
import {
  addCommand,
  runAtomicCommand,
  runTransfer,
  lockCommand,
  casCommand,
  type AtomicCommand,
} from './atomic-commands.ts';
import { describeContent } from './describe-message.ts';
import { Interception } from './interception.ts';
import { firstRegion, type StoryCluster } from './story-cluster.ts';
import { validateArgs, splitArgs } from './story-script.ts';

type Lines = readonly string[];
/** Runs a command, and returns its output lines, if any. */
type StoryCommand = (cluster: StoryCluster, args: Lines) => Promise<Lines | void> | Lines | void;

const msByUnit: Readonly<Record<string, number>> = { ms: 1, s: 1_000, min: 60_000, h: 3_600_000 };

/** Maximum cluster size, as in other simulations. More nodes would not fit on the playground's page. */
const nodesMax = 9;
/** Virtual time that passes between two updates of the playground. */
const sleepSliceMs = 100;
/** How long a client waits for a paused node before it times out. */
const clientTimeoutMs = 10_000;

/** Executes one line of a story. Throws for an unknown or invalid command. */
export async function executeCommand(cluster: StoryCluster, command: string): Promise<readonly string[]> {
  try {
    const output = await executeArgs(cluster, splitArgs(command));
    return [...output, ...((await cluster.interception?.endStep()) ?? [])];
  } catch (error) {
    throw new StoreError('BAD_REQUEST', `"${command}": ${errorMessageOf(error)}`, { cause: error });
  }
}

async function executeArgs(cluster: StoryCluster, argv: Lines): Promise<Lines> {
  const [name = '', ...args] = argv;
  const handler = storyCommands.get(name);
  const problem = validateArgs(argv);
  if (handler === undefined) {
    const knownCommands = [...storyCommands.keys()].join(', ');
    throw new StoreError('BAD_REQUEST', `there is no such command; available commands: ${knownCommands}`);
  }
  if (problem !== undefined) throw new StoreError('BAD_REQUEST', problem);
  return (await handler(cluster, args)) ?? [];
}

const commands: Readonly<Record<string, StoryCommand>> = {
  /** `cluster 5 n=3 r=2 w=2 strict|sloppy`. Playground runs that were saved without the last word had sloppy quorums. */
  cluster: async (cluster, [nodes, ...rest]) => {
    const { n, r, w } = parseNumberOptions(rest);
    const count = requireInteger('the number of nodes', Number(nodes), nodesMax);
    const quorum = {
      n: requireInteger('n', n, count),
      r: requireInteger('r', r, Number(n)),
      w: requireInteger('w', w, Number(n)),
    };
    const quorumMode = rest.includes('strict') ? 'strict' : 'sloppy';
    await cluster.create({ nodes: count, ...quorum, quorumMode });
  },
  /** `region us`: adds a distant follower region with as many nodes as the first region. The first region is called `eu` from then on. */
  region: (cluster, [name = '']) => {
    if (!/^[a-z]{1,8}$/.test(name) || name === firstRegion || name === 'n') {
      throw new StoreError('BAD_REQUEST', `${name} is not a valid region name; use a name like us`);
    }
    return cluster.addRegion(name);
  },
  /**
   * `home session/ any`: lets every region update the keys with this prefix (active-active). With a region name instead of `any`, that
   * region becomes the keys' home region.
   */
  home: async (cluster, [prefix = '', home = '']) => {
    const api = cluster.nodes.find((node) => node.isServing)?.api;
    await api?.members.regions.moveKeys(new Map([[prefix, home]]));
  },
  /** `join n4`: adds a member, which owns no partition yet. */
  join: (cluster, [name = '']) => {
    if (!/^n[1-9]$/.test(name)) throw new StoreError('BAD_REQUEST', `use a name from n1 to n${nodesMax}`);
    return cluster.join(name);
  },
  /** Starts moving partitions, so that every member gets its share. */
  apply: (cluster) => cluster.applyPlan(),
  /** Shows how many partitions each member owns, and will own once they have moved. */
  members: (cluster) => {
    const { members, owners, next } = cluster.anyApi().members.record;
    return members.map(({ id }) => {
      const future = next === undefined ? '' : `, will own ${countOwnedPartitions(next.owners, id)}`;
      return `${id} owns ${countOwnedPartitions(owners, id)}${future}`;
    });
  },
  /** `owners cart/1` */
  owners: (cluster, [key = '']) => {
    const servingId = cluster.nodes.find((node) => node.isServing)?.id;
    if (servingId === undefined) throw new StoreError('BAD_REQUEST', 'no node is running');
    const { owners: replicaIds, fallbacks } = cluster.api(servingId).placementOf(encodeText(key));
    return [replicaIds.join(' ') + (fallbacks.length > 0 ? `, then ${fallbacks.join(' ')}` : '')];
  },
  /** `put n1 cart/1 apples [w=1]` */
  put: (cluster, [id, key = '', value = '', ...rest]) => {
    const { w } = parseNumberOptions(rest);
    const request = { key: encodeText(key), value: encodeText(value), ...(w === undefined ? {} : { w }) };
    return sendRequest(cluster, id, (api) => api.put(request).then(describeWrite));
  },
  /** `begin-put n1 cart/1 apples`: starts a put without waiting for the reply. */
  'begin-put': (cluster, [id, key = '', value = '']) => {
    const request = { key: encodeText(key), value: encodeText(value) };
    void sendRequest(cluster, id, (api) => api.put(request).then(describeWrite));
  },
  /** `delete n1 cart/1` */
  delete: (cluster, [id, key = '']) => {
    const request = { key: encodeText(key) };
    return sendRequest(cluster, id, (api) => api.delete(request).then(describeWrite));
  },
  /** `get n1 cart/1 [r=1]` */
  get: (cluster, [id, key = '', ...rest]) => {
    const { r } = parseNumberOptions(rest);
    const request = { key: encodeText(key), ...(r === undefined ? {} : { r }) };
    return sendRequest(cluster, id, (api) => api.get(request).then(describeRead));
  },
  /** `add n1 stock/apples -1 [least=0]` */
  add: (cluster, [id, key = '', increment = '', ...rest]) => {
    const { least: minimum } = parseNumberOptions(rest);
    return sendAtomicCommand(cluster, [id, key], addCommand(parseAmount(increment), minimum));
  },
  /** `cas n1 stock/apples 1 0`: compare and set. */
  cas: (cluster, [id, key = '', expected = '', value = '']) =>
    sendAtomicCommand(cluster, [id, key], casCommand(expected, value)),
  /** `lock n1 lock/apples ada`: acquires the lock for `ada` for ten seconds, unless someone else holds it. */
  lock: (cluster, [id, key = '', holder = '']) => sendAtomicCommand(cluster, [id, key], lockCommand(holder)),
  /** `transfer n1 alice bob 30`: subtracts from the first key and adds to the second, in one transaction. */
  transfer: (cluster, [id, from = '', to = '', amount = '']) => {
    if (from === to) throw new StoreError('BAD_REQUEST', 'a transfer needs two different keys');
    const transfer = { from: encodeText(from), to: encodeText(to), amount: parseAmount(amount) };
    return sendRequest(cluster, id, async (api) => [await runTransfer(api, transfer)]);
  },
  /** `both get n1 cart/1 | get n2 cart/1`: runs two commands concurrently. */
  both: async (cluster, args) => {
    const separatorIndex = args.indexOf('|');
    const subcommands = [args.slice(0, separatorIndex), args.slice(separatorIndex + 1)];
    if (subcommands.some(([name]) => name === 'both'))
      throw new StoreError('BAD_REQUEST', '"both" takes exactly two commands and cannot be nested');
    const outputs = await Promise.all(subcommands.map((subcommand) => executeArgs(cluster, subcommand)));
    return outputs.flatMap((lines, index) =>
      lines.map((line) => `${subcommands[index]?.[1] ?? ''}: ${line}`),
    );
  },
  /** `held cart/1`: shows each node's local copy of the key. */
  held: async (cluster, [key = '']) => {
    const lines: string[] = [];
    for (const node of cluster.nodes) lines.push(`${node.id}: ${await describeLocalCopy(node, key)}`);
    return lines;
  },
  /** Shows how many hints each node stores, by target node. */
  hints: (cluster) => {
    const lines = cluster.nodes.flatMap(({ id, api }) =>
      (api?.hints().targets ?? []).map(
        ({ target, count }) => `${id} has ${pluralize(count, 'hint')} for ${target}`,
      ),
    );
    return lines.length > 0 ? lines : ['none'];
  },
  /** `count n1 reads.written-back` */
  count: (cluster, [id, counter = '']) => [String(cluster.api(id).counters()[counter] ?? 0)],
  health: (cluster, [id]) => {
    const health = cluster.api(id).health();
    return [health.ok ? 'ok' : health.code];
  },
  running: (cluster) => {
    const runningNodes = cluster.nodes.filter((node) => node.isServing);
    return [runningNodes.map(idOf).join(' ') || 'none'];
  },
  kill: (cluster, ids) => {
    for (const node of cluster.selectNodes(ids)) node.crash({ kind: 'killed', unsynced: 'lose' });
  },
  /** `power-loss lose|tear`: cuts the power to all machines simultaneously. Unsynced data is lost (`lose`) or torn (`tear`). */
  'power-loss': (cluster, [unsynced]) => {
    if (unsynced !== 'lose' && unsynced !== 'tear')
      throw new StoreError('BAD_REQUEST', 'expected lose or tear');
    cluster.cutPower(unsynced);
  },
  start: async (cluster, ids) => {
    const nodes = cluster.selectNodes(ids);
    return await cluster.start(nodes).catch((error: unknown) => [errorMessageOf(error)]);
  },
  pause: (cluster, ids) => {
    for (const node of cluster.selectNodes(ids)) node.scope?.pause();
  },
  resume: (cluster, ids) => {
    for (const node of cluster.selectNodes(ids)) node.scope?.resume();
  },
  /** `partition n1 | n2 n3` */
  partition: (cluster, args) => {
    const separatorIndex = args.indexOf('|');
    const [left, right] = [args.slice(0, separatorIndex), args.slice(separatorIndex + 1)].map((ids) =>
      cluster.selectNodes(ids).map(idOf),
    );
    cluster.firstCluster.network.partition(left ?? [], right ?? []);
  },
  heal: (cluster) => cluster.firstCluster.network.heal(),
  /** From now on, each message waits for `deliver` or `drop`, and a request's reply is shown by the command that causes it. */
  intercept: async (cluster) => {
    cluster.interception ??= await Interception.begin(cluster.world, cluster.firstCluster);
  },
  /** `deliver n1 n2`: delivers the oldest waiting message from n1 to n2. */
  deliver: (cluster, [from, to]) =>
    requireInterception(cluster).take(cluster.node(from).id, cluster.node(to).id).deliver(),
  /** `drop n1 n2`: loses the oldest waiting message from n1 to n2. */
  drop: (cluster, [from, to]) =>
    requireInterception(cluster).take(cluster.node(from).id, cluster.node(to).id).drop(),
  /** Delivers messages, oldest first, until none waits and every client has its reply. */
  stabilize: (cluster) => requireInterception(cluster).stabilize(),
  /** Ends the interception, and delivers the waiting messages without showing them. */
  release: async (cluster) => {
    const replies = await requireInterception(cluster).release();
    cluster.interception = undefined;
    return replies;
  },
  /** `sleep 2s`: sleeps in short intervals, so that one long sleep produces the same run as the playground's many short sleeps. */
  sleep: async ({ world }, [duration = '']) => {
    for (let remainingMs = parseDurationMs(duration); remainingMs > 0; remainingMs -= sleepSliceMs) {
      await world.waitForEventEnd();
      await world.sleep(Math.min(remainingMs, sleepSliceMs) * 1_000);
    }
  },
  /** `clock n3 +1h` */
  clock: (cluster, [id, jump = '']) => cluster.node(id).hardware.jump(parseDurationMs(jump)),
  /** `disk n3 full|syncs-fail|well` */
  disk: (cluster, [id, state]) => {
    const { disk } = cluster.node(id);
    if (state === 'full') disk.failNext({ operation: 'write', code: 'DISK_FULL', times: Infinity });
    else if (state === 'syncs-fail') disk.failNext({ operation: 'sync', times: Infinity });
    else if (state === 'well') disk.clearFaults();
    else throw new StoreError('BAD_REQUEST', 'expected full, syncs-fail or well');
  },
  /** Takes a snapshot of the disk's durable content, for `roll-back-disk`. */
  'snapshot-disk': (cluster, ids) => {
    for (const node of cluster.selectNodes(ids)) cluster.diskSnapshots.set(node.id, node.snapshotDisk());
  },
  /** Restores the disk from its snapshot, as if from a backup. */
  'roll-back-disk': (cluster, ids) => {
    for (const node of cluster.selectNodes(ids)) {
      const snapshot = cluster.diskSnapshots.get(node.id);
      if (snapshot === undefined)
        throw new StoreError('BAD_REQUEST', `${node.id} has no disk snapshot; run snapshot-disk first`);
      node.rollBackDisk(snapshot);
    }
  },
  /** Replaces the disk by an empty one. */
  'replace-disk': (cluster, ids) => {
    for (const node of cluster.selectNodes(ids)) node.replaceDisk();
  },
  incarnation: (cluster, [id]) => [String(cluster.api(id).incarnation)],
  /** Shows whether a node's "not found" counts toward a read quorum, and if not, why. */
  evidence: (cluster, [id]) => {
    const { lossReason } = cluster.api(id).storage();
    return [lossReason === false ? 'yes' : `no, ${lossReason}`];
  },
};

/** The commands by name. A `Map` avoids matching inherited object properties such as `toString`. */
const storyCommands = new Map(Object.entries(commands));

function describeWrite(outcome: WriteOutcome): readonly string[] {
  switch (outcome.kind) {
    case 'stored':
      return ['stored'];
    case 'unknown':
      return [`unknown, ${outcome.code}: ${outcome.acknowledged} of ${outcome.required} acknowledged`];
    case 'refused':
      return [`refused, ${outcome.code}: ${outcome.message}`];
  }
}

function describeRead(outcome: ReadOutcome): readonly string[] {
  switch (outcome.kind) {
    case 'found':
      return [decodeText(outcome.version.value)];
    case 'missing':
      return ['nothing'];
    case 'unavailable':
      if (outcome.code !== 'QUORUM_NOT_MET') return [`unavailable, ${outcome.code}: ${outcome.message}`];
      return [`unavailable, ${outcome.code}: ${outcome.answered} of ${outcome.required} answered`];
  }
}

async function describeLocalCopy(node: SimNode, key: string): Promise<string> {
  if (node.api === undefined) return '(down)';
  if (node.scope?.isPaused === true) return '(paused)';
  const record = await node.api.local.get(encodeText(key));
  return record === undefined ? '-' : describeContent(record);
}

function requireInterception({ interception }: StoryCluster): Interception {
  if (interception === undefined)
    throw new StoreError('BAD_REQUEST', 'no message waits; run intercept first');
  return interception;
}

/**
 * Sends a client request to a node. Resolves to the reply or, if the node is paused or dies before replying, to a line that says so. If the
 * node is paused, the client times out and the request is never executed. While messages are intercepted, it resolves at once, to no lines.
 */
function sendRequest(
  cluster: StoryCluster,
  id: string | undefined,
  send: (api: NodeApi) => Promise<Lines>,
): Promise<Lines> {
  const node = cluster.node(id);
  const api = cluster.api(id);
  if (node.scope?.isPaused === true) {
    return cluster.world.sleep(clientTimeoutMs * 1_000).then(() => [`no answer: ${node.id} is paused`]);
  }
  const reply = new Promise<Lines>((resolve, reject) => {
    node.scope?.onKilled(() => resolve([`no answer: ${node.id} died`]));
    send(api).then(resolve, reject);
  });
  if (cluster.interception === undefined) return reply;
  cluster.interception.awaitReply(node.id, reply);
  return Promise.resolve([]);
}

function sendAtomicCommand(
  cluster: StoryCluster,
  [id, key = '']: readonly (string | undefined)[],
  command: AtomicCommand,
): Promise<Lines> {
  return sendRequest(cluster, id, async (api) => [await runAtomicCommand(api, encodeText(key), command)]);
}

function idOf(node: SimNode): SimNode['id'] {
  return node.id;
}

function requireInteger(name: string, value: number | undefined, max: number): number {
  if (value !== undefined && Number.isSafeInteger(value) && value >= 1 && value <= max) return value;
  throw new StoreError('BAD_REQUEST', `${name} must be an integer from 1 to ${max}`);
}

function parseAmount(text: string): number {
  if (!/^[+-]?\d{1,15}$/.test(text)) throw new StoreError('BAD_REQUEST', `${text} is not an integer`);
  return Number(text);
}

/** Parses arguments such as `w=2`. */
function parseNumberOptions(args: readonly string[]): Partial<Record<'n' | 'r' | 'w' | 'least', number>> {
  return Object.fromEntries(
    args
      .filter((arg) => arg.includes('='))
      .map((arg) => arg.split('='))
      .map(([name = '', value = '']) => [name, Number(value)]),
  );
}

/** Parses a duration such as `+1h`, `-200ms` or `2s`. */
function parseDurationMs(text: string): number {
  const [, count = '', unit = ''] = /^([+-]?\d+)(ms|s|min|h)$/.exec(text) ?? [];
  const factor = msByUnit[unit];
  if (factor === undefined)
    throw new StoreError('BAD_REQUEST', `${text} is not a duration like 200ms, 2s or +1h`);
  return Number(count) * factor;
}

function encodeText(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

function decodeText(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}
