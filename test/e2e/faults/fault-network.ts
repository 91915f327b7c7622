/**
 * A virtual network for fault injection: a Linux bridge, and one network namespace per node attached to it.
 *
 *   hub (clients, 10.0.0.254) ──┬── n1 10.0.0.1      nftables rules filter the input of each namespace:
 *                               ├── n2 10.0.0.2      packets from a given peer are all dropped, dropped at
 *                               └── n3 10.0.0.3      random, or answered with a TCP reset
 *
 * Client traffic is never filtered, so clients can observe how an isolated node replies. Use this module only inside the private namespaces
 * of `network-namespace.ts`. The whole network is removed with them when the program exits.
 */

import { execFile, execFileSync } from 'node:child_process';
import { promisify } from 'node:util';

const run = promisify(execFile);

/** What happens to incoming packets: all are dropped, a percentage is dropped, or each TCP packet is answered with a reset. */
export type LinkFault =
  | { readonly kind: 'drop' | 'reset' }
  | { readonly kind: 'loss'; readonly percent: number };

/** A network of nodes with injectable link faults. The constructor creates the namespaces and links, initially without faults. */
export class FaultNetwork {
  readonly #ids: readonly string[];
  /** The active faults, keyed by receiver and then by sender. */
  readonly #faults = new Map<string, Map<string, LinkFault>>();
  readonly #slowed = new Set<string>();
  #hitPackets = 0;

  constructor(ids: readonly string[]) {
    this.#ids = ids;
    const commands = ['mount -t tmpfs tmpfs /run', 'mkdir -p /run/netns', 'ip link set lo up'];
    commands.push('ip link add hub type bridge', 'ip addr add 10.0.0.254/24 dev hub', 'ip link set hub up');
    for (const id of ids) {
      const inside = `ip netns exec ${id} ip`;
      commands.push(
        `ip netns add ${id}`,
        `ip link add ${id} type veth peer name eth0 netns ${id}`,
        `ip link set ${id} master hub up`,
        `${inside} addr add ${this.hostOf(id)}/24 dev eth0`,
        `${inside} link set eth0 up`,
        `${inside} link set lo up`,
      );
    }
    execFileSync('sh', ['-ec', commands.join('\n')], { env: environmentWithTools() });
  }

  hostOf(id: string): string {
    return `10.0.0.${this.#ids.indexOf(id) + 1}`;
  }

  /** The command prefix that runs a program in a node's namespace. `nsenter` execs the program, so the spawned pid is the program's own. */
  commandOf(id: string): readonly [string, ...string[]] {
    return ['nsenter', `--net=/run/netns/${id}`, '--'];
  }

  /** Applies `fault` to all further packets from `from` to `to`. */
  async hurt(from: string, to: string, fault: LinkFault): Promise<void> {
    const faults = this.#faults.get(to) ?? new Map<string, LinkFault>();
    this.#faults.set(to, faults.set(from, fault));
    await this.#apply(to);
  }

  /** Limits a node's outgoing bandwidth. Up to 200 ms worth of packets are queued, and the excess is dropped. */
  async slow(id: string, kilobitsPerSecond: number): Promise<void> {
    this.#slowed.add(id);
    await this.#runIn(
      id,
      `tc qdisc replace dev eth0 root tbf rate ${kilobitsPerSecond}kbit burst 8kb latency 200ms`,
    );
  }

  /** Partitions the given nodes from all others, in both directions. */
  async isolate(...side: readonly string[]): Promise<void> {
    const others = this.#ids.filter((id) => !side.includes(id));
    for (const one of side) {
      for (const other of others) {
        await this.hurt(one, other, { kind: 'drop' });
        await this.hurt(other, one, { kind: 'drop' });
      }
    }
  }

  /** Removes all network faults. */
  async heal(): Promise<void> {
    const hurt = [...this.#faults.keys()];
    this.#faults.clear();
    for (const id of hurt) await this.#apply(id);
    for (const id of this.#slowed) await this.#runIn(id, 'tc qdisc del dev eth0 root');
    this.#slowed.clear();
  }

  /** The number of packets that matched a fault rule since the last call to `resetHitPackets`. */
  async hitPackets(): Promise<number> {
    for (const id of this.#faults.keys()) await this.#apply(id);
    return this.#hitPackets;
  }

  resetHitPackets(): void {
    this.#hitPackets = 0;
  }

  /** Atomically replaces a namespace's rules, and adds the packet counters of the old rules to `#hitPackets`. */
  async #apply(id: string): Promise<void> {
    const rules = [...(this.#faults.get(id) ?? [])].map(
      ([from, fault]) => `add rule inet faults input ip saddr ${this.hostOf(from)} ${verdictOf(fault)}`,
    );
    const script = [
      'add table inet faults',
      'add chain inet faults input { type filter hook input priority 0; }',
      'list chain inet faults input',
      'flush chain inet faults input',
      ...rules,
    ].join('\n');
    const stdout = await this.#runIn(id, 'nft -f -', script);
    for (const [, packets] of stdout.matchAll(/counter packets (\d+)/g)) this.#hitPackets += Number(packets);
  }

  /** Runs a command in a node's namespace, and resolves to its standard output. */
  async #runIn(id: string, commandLine: string, input = ''): Promise<string> {
    const [command, ...words] = this.commandOf(id);
    const running = run(command, [...words, ...commandLine.split(' ')], { env: environmentWithTools() });
    // Ignore write errors, which occur if the command has already exited. Its exit code reports any failure.
    running.child.stdin?.on('error', () => undefined).end(input);
    return (await running).stdout;
  }
}

function verdictOf(fault: LinkFault): string {
  switch (fault.kind) {
    case 'drop':
      return 'counter drop';
    case 'reset':
      return 'meta l4proto tcp counter reject with tcp reset';
    case 'loss':
      return `numgen random mod 100 < ${fault.percent} counter drop`;
  }
}

/** The environment with the `sbin` folders added to `PATH`, since the `PATH` of non-root users may lack them. */
function environmentWithTools(): NodeJS.ProcessEnv {
  return { ...process.env, PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin` };
}
