/**
 * Turns a simulator trace into scenes, which the playground animates one after another. Selects the messages worth showing, groups them,
 * and writes a caption for each group.
 *
 * The messages within a scene are causally independent: if a node receives one message and then sends another, the second belongs to a
 * later scene. Heartbeats, gossip about tombstone GC watermarks, and anti-entropy rounds that find no difference are left out.
 */

import type { Flight, Purpose, Scene } from './run-report.ts';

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
  readonly text?: string;
  readonly key?: string;
  readonly value?: string;
}

/** After an idle gap of this length, the next event starts a new scene. */
const silenceMicros = 20_000;

export function scenesOf(lines: readonly TraceLine[]): Scene[] {
  const shots = new Shots();
  /** The purpose of each request shown so far, so that its reply can be shown too. */
  const asked = new Map<string, Purpose>();
  for (const line of lines) {
    const { from = '', to = '', id } = line;
    if (line.kind !== 'frame') {
      const clause = clauseOfNode(line);
      if (clause === undefined) continue;
      const { node = '', key = '', value } = line;
      const shot = shots.at(node, line.micros);
      shot.add(clause);
      if (clause.name === 'has') shot.stored.push({ node, key, value });
      continue;
    }
    const name = `${from} ${to} ${id} ${line.request ?? line.reply}`;
    if (line.what === 'arrived') {
      shots.heard(to, name);
      continue;
    }
    const purpose = purposeOf(line, asked.get(`${to} ${from} ${id}`));
    if (purpose === undefined) continue;
    if (line.request !== undefined) asked.set(`${from} ${to} ${id}`, purpose);
    const shot = shots.at(from, line.micros, name);
    const isLost = line.what !== 'sent';
    shot.flights.push({ from, to, purpose, isLost });
    const clause = isLost ? lost : clauseOfMessage(purpose, line);
    if (clause !== undefined) shot.add({ ...clause, subject: from, object: to });
  }
  return shots.scenes();
}

/** Groups trace lines into shots (scenes under construction), and tracks the messages that each node has received. */
class Shots {
  readonly #shots: Shot[] = [];
  /** For each node, the index of the latest shot from which the node has received a message. */
  readonly #heard = new Map<string, number>();
  readonly #sentIn = new Map<string, number>();
  #first = 0;
  #lastMicros = 0;

  /** Returns the shot to which a node's current action belongs. If the action sends a message, `message` identifies it. */
  at(node: string, micros: number, message?: string): Shot {
    if (micros - this.#lastMicros > silenceMicros) this.#first = this.#shots.length;
    this.#lastMicros = micros;
    const index = Math.max(this.#first, (this.#heard.get(node) ?? -1) + 1);
    if (message !== undefined) this.#sentIn.set(message, index);
    return (this.#shots[index] ??= new Shot(micros));
  }

  heard(node: string, message: string): void {
    this.#heard.set(node, Math.max(this.#heard.get(node) ?? -1, this.#sentIn.get(message) ?? -1));
  }

  scenes(): Scene[] {
    // A shot without a caption contains only acknowledgements of earlier writes, and is dropped.
    return this.#shots.map((shot) => shot.scene()).filter(({ sentence }) => sentence !== '');
  }
}

/** A caption sentence about one node. Clauses with the same `name` are merged into one sentence that lists all their nodes. */
interface Clause {
  readonly name: string;
  readonly subject: string;
  readonly object?: string;
  readonly sentence: (subjects: string, objects: string, isOne: boolean) => string;
}

class Shot {
  readonly flights: Flight[] = [];
  readonly stored: Scene['stored'][number][] = [];
  readonly #micros: number;
  readonly #clauses = new Map<string, Clause[]>();

  constructor(micros: number) {
    this.#micros = micros;
  }

  add(clause: Clause): void {
    this.#clauses.set(clause.name, [...(this.#clauses.get(clause.name) ?? []), clause]);
  }

  scene(): Scene {
    const sentences = Array.from(this.#clauses.values(), (clauses) => {
      const subjects = new Set(clauses.map(({ subject }) => subject));
      const objects = new Set(clauses.flatMap(({ object }) => object ?? []));
      return clauses[0]?.sentence(listOf(subjects), listOf(objects), subjects.size === 1);
    });
    const { flights, stored } = this;
    return { micros: this.#micros, sentence: sentences.join(' '), flights, stored };
  }
}

/** The purpose of a message; undefined if it is not shown. For a reply, `answered` is the purpose of its request. */
function purposeOf(
  { request, reply, refused, path, hintFor }: TraceLine,
  answered: Purpose | undefined,
): Purpose | undefined {
  // On the Paxos fast path, one message serves as both prepare and accept, so a successful reply is a vote.
  if (reply !== undefined && answered === 'claim') return refused === undefined ? 'vote' : 'veto';
  if (request === 'claim' || path === 'change') return 'claim';
  if (reply === 'records') return 'fetch';
  if (reply !== undefined) return answered === undefined ? undefined : 'answer';
  if (request === 'get' || request === 'get-fingerprints' || request === 'get-mixed') return 'read';
  if (request !== 'put') return undefined;
  if (hintFor !== undefined) return 'hint';
  if (path === 'handoff' || path === 'replay') return 'handoff';
  return path === 'read' ? 'repair' : 'write';
}

const lost = {
  name: 'lost',
  sentence: (from: string, to: string): string => `Messages from ${from} to ${to} are lost.`,
};

/** The caption for a message; undefined for a write acknowledgement, since the replica's disk write already has a caption. */
function clauseOfMessage(
  purpose: Purpose,
  { from, to, hintFor, reply }: TraceLine,
): Pick<Clause, 'name' | 'sentence'> | undefined {
  switch (purpose) {
    case 'write':
      return { name: `write ${from}`, sentence: (from, to) => `${from} sends the write to ${to}.` };
    case 'hint':
      return {
        name: `hint ${from} ${hintFor}`,
        sentence: (from, to) => `${from} asks ${to} to store the write as a hint for ${hintFor}.`,
      };
    case 'handoff':
      return {
        name: `handoff ${from}`,
        sentence: (from, to) => `Hinted handoff: ${from} delivers the stored write to ${to}.`,
      };
    case 'repair':
      return {
        name: `repair ${from}`,
        sentence: (from, to) => `Read repair: ${from} sends the newer version to ${to}.`,
      };
    case 'read':
      return { name: `read ${from}`, sentence: (from, to) => `${from} asks ${to} for the key.` };
    case 'fetch':
      return {
        name: `fetch ${to}`,
        sentence: (from, to) => `Anti-entropy: ${to} finds a difference and fetches versions from ${from}.`,
      };
    case 'claim':
      return {
        name: `claim ${from}`,
        sentence: (from, to) => `${from} asks ${to} to vote for its update.`,
      };
    case 'vote':
      return {
        name: `vote ${to}`,
        sentence: (from, to, isOne) => `${from} vote${isOne ? 's' : ''} for ${to}.`,
      };
    case 'veto':
      return {
        name: `veto ${to}`,
        sentence: (from, to, isOne) =>
          `${from} ha${isOne ? 's' : 've'} promised another ballot, so ${to} is refused.`,
      };
    case 'answer':
      if (reply === 'stored') return undefined;
      return { name: `answer ${to}`, sentence: (from, _to, isOne) => `${from} answer${isOne ? 's' : ''}.` };
  }
}

/** The sentence for an action of a single node. */
function clauseOfNode({ kind, node: subject = '', event, text = '' }: TraceLine): Clause | undefined {
  if (kind === 'process' && event === 'ends') {
    return { subject, name: 'ends', sentence: (node) => `${node} shuts itself down.` };
  }
  if (kind !== 'store') return undefined;
  const [, object] = /^hint .* for (\S+) durable$/.exec(text) ?? [];
  if (object !== undefined) {
    const name = `keeps ${subject}`;
    return { subject, object, name, sentence: (node, target) => `${node} keeps a hint for ${target}.` };
  }
  if (!text.endsWith(' merged and durable: kept')) return undefined;
  return {
    subject,
    name: 'has',
    sentence: (node, _, isOne) => `${node} ha${isOne ? 's' : 've'} the write on disk.`,
  };
}

/** Formats names as `n1, n2 and n3`. */
function listOf(names: ReadonlySet<string>): string {
  const each = [...names].sort();
  const last = each.pop() ?? '';
  return each.length === 0 ? last : `${each.join(', ')} and ${last}`;
}
