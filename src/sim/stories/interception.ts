/**
 * Lets a story deliver or drop single messages, like the interaction tests of etcd's raft. Each message is shown when it is sent, and then
 * waits in the network.
 *
 * The output must not depend on the seed. So every delivery and every command takes exactly one millisecond, in which the disks finish at once
 * and the nodes leave nothing to chance. The messages of that millisecond are sorted by their nodes. Heartbeats pass, so that no node seems to be
 * down. The messages of other background tasks wait unseen until the interception ends, since anti-entropy would repair replicas at a random time.
 *
 * One dependence remains: a read whose reply takes 3 ms or more may be hedged, after a delay that follows from earlier latencies.
 *
 *   intercept                   starts the interception. A client's reply is then shown under the command that causes it
 *   deliver n1 n2, drop n1 n2   delivers or loses the oldest waiting message from n1 to n2
 *   stabilize                   delivers messages, oldest first, until none waits and every client has its reply
 *   release                     ends the interception
 *
 * Timestamps and ballots are named `t1`, `t2`, … in order of appearance.
 */

import type { NodeId } from '../../core/config.ts';
import { errorMessageOf, StoreError } from '../../core/errors.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { decodeMessage } from '../../protocol/message-codec.ts';
import type { Reply, Request } from '../../protocol/messages.ts';
import { typicalDisk, type DiskLatency } from '../disk/disk-latency.ts';
import type { World } from '../kernel/world.ts';
import type { InterceptedFrame } from '../network/sim-connection.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { isShown, MessageDescriber, type ShownRequest } from './describe-message.ts';

type Lines = readonly string[];

interface ShownMessage {
  readonly frame: InterceptedFrame;
  readonly request: ShownRequest;
  /** Set if the message is the reply to `request`. */
  readonly reply?: Reply;
}

const stepMicros = 1_000;
/** Time for the messages of earlier commands to arrive, and for the work that those commands have deferred. */
const quietMicros = 100_000;
/** Every request has timed out after this many steps. Messages that still follow are retries without end. */
const stabilizeStepsMax = 10_000;
const instantDisk: DiskLatency = { operationMicrosMax: 1, syncMicrosMin: 1, syncMicrosMax: 2 };

export class Interception {
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #describer = new MessageDescriber();
  /** The requests that have been intercepted, by their sender and id. */
  readonly #requests = new Map<string, Request>();
  /** The messages of the current step. */
  #sent: ShownMessage[] = [];
  /** The messages of earlier steps, oldest first. */
  #waiting: InterceptedFrame[] = [];
  readonly #background: InterceptedFrame[] = [];
  readonly #pendingReplies = new Set<Promise<void>>();
  #replyLines: string[] = [];

  /** Starts intercepting the messages of a cluster, at the start of a millisecond. */
  static async begin(world: World, cluster: SimCluster): Promise<Interception> {
    await world.sleep(quietMicros - (world.scheduler.nowMicros % stepMicros));
    return new Interception(world, cluster);
  }

  private constructor(world: World, cluster: SimCluster) {
    this.#world = world;
    this.#cluster = cluster;
    cluster.network.intercept = (frame) => this.#onFrame(frame);
    for (const node of cluster.nodes) [node.diskLatency, node.avoidsChance] = [instantDisk, true];
  }

  /** Shows the reply to a client's request in the step in which it arrives. */
  awaitReply(node: NodeId, reply: Promise<Lines>): void {
    const pending = reply
      .catch((error: unknown) => [errorMessageOf(error)])
      .then((lines) => {
        this.#replyLines.push(...lines.map((line) => `${node} → client: ${line}`));
        this.#pendingReplies.delete(pending);
      });
    this.#pendingReplies.add(pending);
  }

  /** Removes the oldest waiting message of a link. Throws if there is none. */
  take(from: NodeId, to: NodeId): InterceptedFrame {
    const frame = this.#waiting.find((each) => each.from === from && each.to === to);
    if (frame === undefined) throw new StoreError('BAD_REQUEST', `no message from ${from} to ${to} waits`);
    this.#waiting = this.#waiting.filter((each) => each !== frame);
    return frame;
  }

  /** Lets the nodes work until the next millisecond begins. Resolves to the messages and replies that they have sent since the last step. */
  async endStep(): Promise<Lines> {
    await this.#world.sleep(stepMicros - (this.#world.scheduler.nowMicros % stepMicros));
    const sent = this.#sent.toSorted((left, right) => linkOf(left).localeCompare(linkOf(right), 'en'));
    const lines = sent.map(
      (message) => `${linkOf(message)}: ${this.#describer.describe(message.request, message.reply)}`,
    );
    lines.push(...this.#replyLines.toSorted());
    this.#waiting = [...this.#waiting, ...sent.map(({ frame }) => frame)].filter((frame) => !frame.isLost());
    [this.#sent, this.#replyLines] = [[], []];
    return lines;
  }

  /** Delivers one message in each step, until none waits and every client has its reply. */
  async stabilize(): Promise<Lines> {
    const lines: string[] = [];
    for (let count = 0; this.#waiting.length > 0 || this.#pendingReplies.size > 0; count++) {
      if (count === stabilizeStepsMax) throw new StoreError('BAD_REQUEST', 'the nodes keep sending messages');
      this.#waiting.shift()?.deliver();
      lines.push(...(await this.endStep()));
    }
    return lines;
  }

  /** Ends the interception. Resolves to the replies for which clients were still waiting. */
  async release(): Promise<Lines> {
    this.#cluster.network.intercept = undefined;
    for (const node of this.#cluster.nodes) [node.diskLatency, node.avoidsChance] = [typicalDisk, false];
    for (const frame of [
      ...this.#waiting,
      ...this.#sent.map((message) => message.frame),
      ...this.#background,
    ])
      frame.deliver();
    // A paused node never replies.
    for (let count = 0; this.#pendingReplies.size > 0 && count < stabilizeStepsMax; count++)
      await this.#world.sleep(stepMicros);
    return this.#replyLines.toSorted();
  }

  #onFrame(frame: InterceptedFrame): boolean {
    const message = decodeMessage(frame.frame, murmur3);
    const { incarnation, sequence } = message.header;
    const id = `${message.type === 'request' ? frame.from : frame.to}/${incarnation}/${sequence}`;
    if (message.type === 'request') this.#requests.set(id, message.request);
    const request = this.#requests.get(id);
    // A reply to a request from before the interception passes too.
    if (request === undefined || request.kind === 'ping') return false;
    if (!isShown(request)) this.#background.push(frame);
    else
      this.#sent.push(
        message.type === 'reply' ? { frame, request, reply: message.reply } : { frame, request },
      );
    return true;
  }
}

function linkOf({ frame: { from, to } }: ShownMessage): string {
  return `${from} → ${to}`;
}
