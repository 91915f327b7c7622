/**
 * Turns a simulator trace into scenes, which the playground animates one after another. Selects the messages worth showing, groups them,
 * and writes a caption for each group.
 *
 * The messages within a scene are causally independent: if a node receives one message and then sends another, the second belongs to a
 * later scene. Heartbeats, gossip about floors, and anti-entropy rounds that find no difference are left out.
 */

import type { AnimatedMessage, MessagePurpose, Scene } from './run-report.ts';

/** The fields of a trace line that matter here (sim/kernel/trace-log.ts). */
export interface TraceLine {
  readonly micros: number;
  readonly kind: string;
  readonly node?: string;
  readonly what?: string;
  readonly from?: string;
  readonly to?: string;
  readonly id?: string;
  readonly request?: string;
  readonly reply?: string;
  /** The number of Paxos prepares that the replica rejected. */
  readonly refused?: number;
  readonly path?: string;
  readonly hintFor?: string;
  readonly event?: string;
  readonly key?: string;
  readonly value?: string;
  readonly wallMs?: number;
  readonly counter?: number;
}

/** After an idle gap of this length, the next event starts a new scene. */
const sceneGapMicros = 20_000;

export function buildScenes(lines: readonly TraceLine[]): Scene[] {
  const sequencer = new SceneSequencer();
  /** The purpose of each request shown so far, so that its reply can be shown too. */
  const requestPurposes = new Map<string, MessagePurpose>();
  for (const line of lines) {
    const { from = '', to = '', id } = line;
    if (line.kind !== 'frame') {
      const clause = describeNodeEvent(line);
      if (clause === undefined) continue;
      const { node = '', key = '', value } = line;
      const builder = sequencer.builderFor(node, line.micros);
      builder.add(clause);
      if (clause.name === 'has') builder.stored.push({ node, key, value });
      continue;
    }
    const messageKey = `${from} ${to} ${id} ${line.request ?? line.reply}`;
    if (line.what === 'arrived') {
      sequencer.markReceived(to, messageKey);
      continue;
    }
    const purpose = classifyMessage(line, requestPurposes.get(`${to} ${from} ${id}`));
    if (purpose === undefined) continue;
    if (line.request !== undefined) requestPurposes.set(`${from} ${to} ${id}`, purpose);
    const builder = sequencer.builderFor(from, line.micros, messageKey);
    const isLost = line.what !== 'sent';
    builder.messages.push({ from, to, purpose, isLost });
    const clause = isLost ? lostClause : describeMessage(purpose, line);
    if (clause !== undefined) builder.add({ ...clause, subject: from, object: to });
  }
  return sequencer.build();
}

/** Groups trace lines into scenes, and tracks the messages that each node has received. */
class SceneSequencer {
  readonly #builders: SceneBuilder[] = [];
  /** For each node, the index of the latest scene from which the node has received a message. */
  readonly #lastReceivedScene = new Map<string, number>();
  readonly #sceneByMessage = new Map<string, number>();
  #firstOpenIndex = 0;
  #lastMicros = 0;

  /** Returns the scene to which a node's current action belongs. If the action sends a message, `messageKey` identifies it. */
  builderFor(node: string, micros: number, messageKey?: string): SceneBuilder {
    if (micros - this.#lastMicros > sceneGapMicros) this.#firstOpenIndex = this.#builders.length;
    this.#lastMicros = micros;
    const index = Math.max(this.#firstOpenIndex, (this.#lastReceivedScene.get(node) ?? -1) + 1);
    if (messageKey !== undefined) this.#sceneByMessage.set(messageKey, index);
    return (this.#builders[index] ??= new SceneBuilder(micros));
  }

  markReceived(node: string, messageKey: string): void {
    this.#lastReceivedScene.set(
      node,
      Math.max(this.#lastReceivedScene.get(node) ?? -1, this.#sceneByMessage.get(messageKey) ?? -1),
    );
  }

  build(): Scene[] {
    // A scene without a caption contains only acknowledgements of earlier writes, and is dropped.
    return this.#builders.map((builder) => builder.build()).filter(({ caption }) => caption !== '');
  }
}

/** A caption sentence about one node. Clauses with the same `name` are merged into one sentence that lists all their nodes. */
interface Clause {
  readonly name: string;
  readonly subject: string;
  readonly object?: string;
  readonly render: (subjects: string, objects: string, isSingular: boolean) => string;
}

class SceneBuilder {
  readonly messages: AnimatedMessage[] = [];
  readonly stored: Scene['stored'][number][] = [];
  readonly #micros: number;
  readonly #clauses = new Map<string, Clause[]>();

  constructor(micros: number) {
    this.#micros = micros;
  }

  add(clause: Clause): void {
    this.#clauses.set(clause.name, [...(this.#clauses.get(clause.name) ?? []), clause]);
  }

  build(): Scene {
    const sentences = Array.from(this.#clauses.values(), (clauses) => {
      const subjects = new Set(clauses.map(({ subject }) => subject));
      const objects = new Set(clauses.flatMap(({ object }) => object ?? []));
      return clauses[0]?.render(formatList(subjects), formatList(objects), subjects.size === 1);
    });
    const { messages, stored } = this;
    return { micros: this.#micros, caption: sentences.join(' '), messages, stored };
  }
}

/** The purpose of a message; undefined if it is not shown. For a reply, `requestPurpose` is the purpose of its request. */
function classifyMessage(
  { request, reply, refused, path, hintFor }: TraceLine,
  requestPurpose: MessagePurpose | undefined,
): MessagePurpose | undefined {
  // On the Paxos fast path, one message serves as both prepare and accept, so a successful reply is a vote.
  if (reply !== undefined && requestPurpose === 'claim') return refused === undefined ? 'vote' : 'veto';
  if (request === 'claim' || path === 'change') return 'claim';
  if (reply === 'records') return 'fetch';
  if (reply !== undefined) return requestPurpose === undefined ? undefined : 'answer';
  if (request === 'get' || request === 'get-fingerprints' || request === 'get-mixed') return 'read';
  if (request !== 'put') return undefined;
  if (hintFor !== undefined) return 'hint';
  if (path === 'handoff' || path === 'replay') return 'handoff';
  return path === 'read' ? 'repair' : 'write';
}

const lostClause = {
  name: 'lost',
  render: (from: string, to: string): string => `Messages from ${from} to ${to} are lost.`,
};

/** The caption for a message; undefined for a write acknowledgement, since the replica's disk write already has a caption. */
function describeMessage(
  purpose: MessagePurpose,
  { from, to, hintFor, reply }: TraceLine,
): Pick<Clause, 'name' | 'render'> | undefined {
  switch (purpose) {
    case 'write':
      return { name: `write ${from}`, render: (from, to) => `${from} sends the write to ${to}.` };
    case 'hint':
      return {
        name: `hint ${from} ${hintFor}`,
        render: (from, to) => `${from} asks ${to} to store the write as a hint for ${hintFor}.`,
      };
    case 'handoff':
      return {
        name: `handoff ${from}`,
        render: (from, to) => `Hinted handoff: ${from} delivers the stored write to ${to}.`,
      };
    case 'repair':
      return {
        name: `repair ${from}`,
        render: (from, to) => `Read repair: ${from} sends the newer version to ${to}.`,
      };
    case 'read':
      return { name: `read ${from}`, render: (from, to) => `${from} asks ${to} for the key.` };
    case 'fetch':
      return {
        name: `fetch ${to}`,
        render: (from, to) => `Anti-entropy: ${to} finds a difference and fetches versions from ${from}.`,
      };
    case 'claim':
      return {
        name: `claim ${from}`,
        render: (from, to) => `${from} asks ${to} to vote for its update.`,
      };
    case 'vote':
      return {
        name: `vote ${to}`,
        render: (from, to, isSingular) => `${from} vote${isSingular ? 's' : ''} for ${to}.`,
      };
    case 'veto':
      return {
        name: `veto ${to}`,
        render: (from, to, isSingular) =>
          `${from} ha${isSingular ? 's' : 've'} promised another ballot, so ${to} is refused.`,
      };
    case 'answer':
      if (reply === 'stored') return undefined;
      return {
        name: `answer ${to}`,
        render: (from, _to, isSingular) => `${from} answer${isSingular ? 's' : ''}.`,
      };
  }
}

/** The sentence for an action of a single node. */
function describeNodeEvent({
  kind,
  node: subject = '',
  event,
  what,
  hintFor: object,
}: TraceLine): Clause | undefined {
  if (kind === 'process' && event === 'ends') {
    return { subject, name: 'ends', render: (node) => `${node} shuts itself down.` };
  }
  if (kind !== 'store') return undefined;
  if (object !== undefined) {
    const name = `keeps ${subject}`;
    return { subject, object, name, render: (node, target) => `${node} keeps a hint for ${target}.` };
  }
  if (what !== 'kept') return undefined;
  return {
    subject,
    name: 'has',
    render: (node, _, isSingular) => `${node} ha${isSingular ? 's' : 've'} the write on disk.`,
  };
}

/** Formats names as `n1, n2 and n3`. */
function formatList(names: ReadonlySet<string>): string {
  const sorted = [...names].sort();
  const last = sorted.pop() ?? '';
  return sorted.length === 0 ? last : `${sorted.join(', ')} and ${last}`;
}
