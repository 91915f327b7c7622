/**
 * A Redis sorted set. Members are ordered by score, with ties broken by the members' bytes. A large set has two trees: one for lookups by
 * member, and an index in score order.
 */

import type { BTree } from '../../../core/btree/btree.ts';
import type { Entry } from '../../../core/btree/page.ts';
import { encodeScoreKey, scoreBytes, decodeKeyScore } from '../../../core/btree/tree-keys.ts';
import { bytesOf, textFrom, textOf, withLength, type BinaryText, type TextReader } from '../text-codec.ts';
import type { OnePiece, Positioned } from './collection.ts';
import { EditedTree, entriesIn, type TreeRange } from './tree-editor.ts';
import { NamedCollection, treeOf } from './map-collection.ts';

export type ScoredMember = readonly [member: BinaryText, score: number];

/** One end of a range of scores or members. */
export interface RangeEnd<Value> {
  readonly value: Value;
  /** Whether the bound is exclusive. */
  readonly isOpen: boolean;
}

const noValue = new Uint8Array(0);

export class SortedSet extends NamedCollection<number> {
  readonly kind = 'zset';
  /** The score index of a large set. Each key is a score followed by a member. */
  readonly #byScore: EditedTree;
  /** The cached sort order of a small set. Any change invalidates it. */
  #inOrder: readonly ScoredMember[] | undefined;

  constructor(content: Map<BinaryText, number> | readonly BTree[] = new Map()) {
    super(content, { encode: (score) => encodeScoreKey(score), decode: decodeKeyScore });
    this.#byScore = new EditedTree(content instanceof Map ? undefined : content[1]);
  }

  static read(reader: TextReader, count: number): SortedSet {
    const members: BinaryText[] = [];
    for (let index = 0; index < count && reader.isSound; index++) members.push(reader.text());
    return new SortedSet(new Map(members.map((member) => [member, reader.score()])));
  }

  override get trees(): readonly BTree[] {
    if (this.isLong) return [...super.trees, this.#byScore.tree];
    const entries = Array.from(this, ([member, score]) => ({
      key: encodeScoreKey(score, bytesOf(member)),
      value: noValue,
      expiresAtMs: 0,
    }));
    return [...super.trees, treeOf(entries)];
  }

  get inline(): OnePiece {
    const members = this.elements.slice(0, this.size);
    let text = '';
    for (const [member] of members) text += withLength(member);
    return { text, scores: members.map(([, score]) => score) };
  }

  /**
   * Prefetches the pages that hold `members` in both trees. In the score index, each member is looked up under its current score and under
   * its new score in `scores`.
   */
  override prepare(members: readonly BinaryText[], scores: readonly number[] = []): void {
    if (!this.isLong) return;
    super.prepare(members);
    const places = members.flatMap((member, index) => {
      const [score, next] = [this.get(member), scores[index]];
      const held = score === undefined ? [] : [placeOf(member, score)];
      return next === undefined ? held : [...held, placeOf(member, next)];
    });
    this.#byScore.prepare(places);
  }

  override set(member: BinaryText, score: number): this {
    this.#leave(member);
    if (this.isLong) this.#byScore.set(placeOf(member, score), noValue);
    return super.set(member, score);
  }

  override delete(member: BinaryText): boolean {
    this.#leave(member);
    return super.delete(member);
  }

  /** Removes a member from the score index, and invalidates the cached sort order. */
  #leave(member: BinaryText): void {
    this.#inOrder = undefined;
    const score = this.isLong ? this.get(member) : undefined;
    if (score !== undefined) this.#byScore.delete(placeOf(member, score));
  }

  /** The members in score order. */
  override get elements(): Positioned<ScoredMember> {
    if (!this.isLong) return (this.#inOrder ??= [...super[Symbol.iterator]()].sort(compareScored));
    const { tree } = this.#byScore;
    return {
      length: tree.length,
      at: (position) => tree.slice(position, position + 1).map(scoredIn)[0],
      slice: (start, end) => tree.slice(start, end).map(scoredIn),
    };
  }

  override [Symbol.iterator](): IterableIterator<ScoredMember> {
    return this.isLong ? this.#walk() : this.elements.slice(0, this.size)[Symbol.iterator]();
  }

  *#walk(): Generator<ScoredMember> {
    for (const entries of entriesIn(this.#byScore.tree)) yield* entries.map(scoredIn);
  }

  /** The rank of `member`, given its score. */
  rankOf(member: BinaryText, score: number): number {
    if (this.isLong) return this.#byScore.tree.rankOf(encodeScoreKey(score, bytesOf(member)));
    return this.#firstWhere((scored) => compareScored(scored, [member, score]) >= 0);
  }

  betweenScores(min: RangeEnd<number>, max: RangeEnd<number>): TreeRange {
    const start = this.#behind(min.value, min.isOpen);
    return { start, end: Math.max(start, this.#behind(max.value, !max.isOpen)) };
  }

  /**
   * The rank of the first member whose score is at least `score`. If `isBehind` is true, the rank of the first member whose score is
   * greater.
   */
  #behind(score: number, isBehind: boolean): number {
    if (this.isLong) return this.#byScore.tree.rankOf(isBehind ? behindScore(score) : encodeScoreKey(score));
    return this.#firstWhere(([, other]) => (isBehind ? other > score : other >= score));
  }

  /**
   * The rank range of the members that lie lexicographically between `min` and `max`. As in Redis, all scores must be equal, because
   * otherwise the members are not sorted by name.
   */
  betweenMembers(min: RangeEnd<BinaryText>, max: RangeEnd<BinaryText>): TreeRange {
    const start = this.#firstWhere(([member]) => (min.isOpen ? member > min.value : member >= min.value));
    const end = this.#firstWhere(([member]) => (max.isOpen ? member >= max.value : member > max.value));
    return { start, end: Math.max(start, end) };
  }

  /** Binary search for the rank of the first member that satisfies `isSo`. All later members must satisfy it too. */
  #firstWhere(isSo: (member: ScoredMember) => boolean): number {
    const { elements } = this;
    let [low, high] = [0, elements.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (isSo(elements.at(middle) ?? ['', 0])) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

function compareScored([member, score]: ScoredMember, [otherMember, otherScore]: ScoredMember): number {
  // Scores are compared, not subtracted, because `Infinity - Infinity` is NaN.
  if (score !== otherScore) return score < otherScore ? -1 : 1;
  if (member === otherMember) return 0;
  return member < otherMember ? -1 : 1;
}

function placeOf(member: BinaryText, score: number): BinaryText {
  return textOf(encodeScoreKey(score, bytesOf(member)));
}

function scoredIn({ key }: Entry): ScoredMember {
  return [textFrom(key, scoreBytes), decodeKeyScore(key)];
}

/** A key that sorts after all members with this score. */
function behindScore(score: number): Uint8Array {
  const key = encodeScoreKey(score);
  for (let at = key.length - 1; at >= 0; at--) {
    key[at] = ((key[at] ?? 0) + 1) & 0xff;
    if (key[at] !== 0) break;
  }
  return key;
}
