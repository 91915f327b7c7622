/** What a merge does to the keys of a cluster, or would do: a count and a few keys for each effect. */

import { inflect } from '../../core/text/pluralize.ts';
import { escapeControls } from '../../core/text/quote-text.ts';
import { toPropertyName } from '../../values/json-key.ts';
import type { ImportOutcome } from '../version-writer.ts';
import { addToTally, countKeys, createTally, withExamples, type KeyTally } from './key-tally.ts';
import type { StoredState } from './stored-state.ts';

/** Why a key of `--keys-from` is left. A key that a client has written or deleted needs no repair, unless the next export lists it again. */
const leftReasons = {
  changed: { staysDamaged: false, text: 'changed since the export' },
  deleted: { staysDamaged: false, text: 'deleted, expired or evicted since the export' },
  exists: { staysDamaged: false, text: 'it exists, and its line has no version' },
  not_in_backup: { staysDamaged: true, text: 'the backup has no value for it' },
  same_in_backup: { staysDamaged: true, text: 'the backup has the listed version too; use an older backup' },
  expired: { staysDamaged: true, text: "the backup's value has expired" },
  siblings: {
    staysDamaged: true,
    text: 'keys with siblings have no compare-and-set; write it with its causal context',
  },
  too_large: {
    staysDamaged: true,
    text: 'too large for one compare-and-set; stop its writers, and use --overwrite --key',
  },
} as const;

export type ListedKeyOutcome = 'created' | 'replaced' | keyof typeof leftReasons;

interface LeftKey {
  readonly key: string;
  readonly reason: keyof typeof leftReasons;
  readonly suggestion: string | undefined;
}

/** Each key has one of the first four effects. The other tallies count some of those keys again. */
export class MergeReport {
  readonly created = createTally();
  readonly replaced = createTally();
  /** Keys with an older value in the cluster, which the backup has as deleted or expired. */
  readonly deleted = createTally();
  readonly left = createTally();
  /** Keys with a newer value in the cluster. They are replaced with `--overwrite`, and otherwise left. */
  readonly newer = createTally();
  /** Keys that are left because they were deleted after the backup. */
  readonly deletedLater = createTally();
  /** Keys that are left because the backup's value has expired. */
  readonly expired = createTally();
  /** Keys that count as replaced, although the cluster could not read them before the write. */
  readonly unreadable = createTally();
  /** All keys of `--keys-from` that are left. */
  readonly leftKeys: LeftKey[] = [];
  readonly #overwrite: boolean;

  constructor({ overwrite }: { readonly overwrite: boolean }) {
    this.#overwrite = overwrite;
  }

  /** `stored` is the key's state before the write. A tombstone that deletes nothing is not counted. */
  add(
    key: Uint8Array,
    write: { readonly outcome: ImportOutcome; readonly stored: StoredState; readonly isDelete: boolean },
  ): void {
    for (const tally of this.#classify(write)) addToTally(tally, key);
  }

  /** Counts a key of `--keys-from`. `suggestion` is the name that the operator may have meant. */
  addListed(key: Uint8Array, outcome: ListedKeyOutcome, suggestion?: string): void {
    if (outcome === 'created' || outcome === 'replaced') return addToTally(this[outcome], key);
    addToTally(this.left, key);
    this.leftKeys.push({ key: toPropertyName(key), reason: outcome, suggestion });
  }

  /** The number of listed keys that this backup cannot repair. */
  get damagedCount(): number {
    return this.leftKeys.filter(({ reason }) => leftReasons[reason].staysDamaged).length;
  }

  #classify({ outcome, stored, isDelete }: Parameters<MergeReport['add']>[1]): readonly KeyTally[] {
    const { exists, age } = stored;
    if (isDelete) return outcome === 'written' && exists ? [this.deleted] : [];
    const newer = exists && age === 'newer' ? [this.newer] : [];
    switch (outcome) {
      case 'written':
        if (age === 'unknown') return [this.replaced, this.unreadable];
        return exists ? [this.replaced, ...newer] : [this.created];
      case 'newer':
        return [this.left, ...newer];
      case 'deleted':
        return [this.left, this.deletedLater];
      case 'expired':
        return exists && age === 'older' && !this.#overwrite ? [this.deleted] : [this.left, this.expired];
    }
  }

  /** The report for people, followed by advice if deleted keys were left. */
  format({ isDryRun }: { readonly isDryRun: boolean }): string {
    const { created, replaced, deleted, left, newer, deletedLater, expired, unreadable } = this;
    const effect = (tally: KeyTally, verb: string): string =>
      withExamples(`${countKeys(tally)} ${isDryRun ? 'would be ' : ''}${verb}`, tally);
    const detail = (tally: KeyTally, text: string): readonly string[] =>
      tally.count === 0 ? [] : [withExamples(`  ${tally.count} ${text}`, tally)];
    const newerLines = detail(newer, 'with a newer value in the cluster');
    return [
      ...(isDryRun ? ['Dry run: nothing was written.'] : []),
      effect(created, 'created'),
      effect(replaced, 'replaced'),
      ...(this.#overwrite ? newerLines : []),
      ...detail(unreadable, 'that the cluster could not read before'),
      ...(deleted.count === 0 ? [] : [effect(deleted, 'deleted, as in the backup')]),
      effect(left, 'left'),
      ...this.leftKeys.map(formatLeftKey).toSorted(),
      ...(this.#overwrite ? [] : newerLines),
      ...detail(deletedLater, 'deleted after the backup'),
      ...detail(expired, 'expired'),
      ...(deletedLater.count === 0 ? [] : [this.#formatAdvice()]),
    ].join('\n');
  }

  #formatAdvice(): string {
    const { newer } = this;
    const sideEffect =
      newer.count === 0
        ? 'every value that is written in the meantime'
        : withExamples(`the newer ${inflect(newer.count, 'value')} of ${countKeys(newer)}`, newer);
    return (
      'To restore deleted keys, select them with --db, --prefix or --key, and add --overwrite.\n' +
      `Added to this command, --overwrite also replaces ${sideEffect}`
    );
  }
}

function formatLeftKey({ key, reason, suggestion }: LeftKey): string {
  const hint = suggestion === undefined ? '' : `; did you mean ${JSON.stringify(suggestion)}?`;
  return escapeControls(`  ${JSON.stringify(key)}: ${leftReasons[reason].text}${hint}`);
}
