/** What `restore --as-of` does to the keys of its scope, or would do: a count and a few keys for each effect. */

import { addToTally, countKeys, createTally, withExamples, type KeyTally } from '../key-tally.ts';
import { RefusedKeys } from '../../refused-keys.ts';

/** The reasons for which a key that differs is left as it is. */
const leftTexts = {
  written: 'written or deleted by a client while this command ran',
  siblings: 'with siblings, which cannot be set back',
  active_active: 'active-active, for which no region has the whole history',
  other_home: 'at home in another region; run this command there',
  changed: 'changed since the export',
} as const;

export type LeftReason = keyof typeof leftTexts;
type Effect = 'created' | 'replaced' | 'deleted' | 'unchanged' | 'expired';

export class RecoveryReport {
  readonly tallies: Readonly<Record<Effect | LeftReason, KeyTally>> = {
    created: createTally(),
    replaced: createTally(),
    deleted: createTally(),
    unchanged: createTally(),
    expired: createTally(),
    written: createTally(),
    siblings: createTally(),
    active_active: createTally(),
    other_home: createTally(),
    changed: createTally(),
  };
  /** The keys that the cluster could not read or write. */
  readonly refused = new RefusedKeys();

  add(key: Uint8Array, outcome: Effect | LeftReason): void {
    addToTally(this.tallies[outcome], key);
  }

  /** The number of keys with an outcome. */
  get keyCount(): number {
    return Object.values(this.tallies).reduce((sum, { count }) => sum + count, 0);
  }

  /** The number of keys that are not what they were. */
  get leftCount(): number {
    return this.#listLeft().reduce((sum, [{ count }]) => sum + count, this.refused.count);
  }

  format({ isDryRun }: { readonly isDryRun: boolean }): string {
    const { created, replaced, deleted, unchanged, expired } = this.tallies;
    const effect = (tally: KeyTally, verb: string): string =>
      withExamples(`${countKeys(tally)} ${isDryRun ? 'would be ' : ''}${verb}`, tally);
    return [
      ...(isDryRun ? ['Dry run: nothing was written.'] : []),
      effect(created, 'brought back'),
      effect(replaced, 'set back'),
      effect(deleted, 'deleted'),
      `${countKeys(unchanged)} unchanged`,
      ...(expired.count === 0 ? [] : [withExamples(`${countKeys(expired)} expired since then`, expired)]),
      ...this.#listLeft().map(([tally, text]) =>
        withExamples(`${countKeys(tally)} not restored, ${text}`, tally),
      ),
    ].join('\n');
  }

  #listLeft(): readonly (readonly [KeyTally, string])[] {
    return Object.entries(leftTexts)
      .map(([reason, text]) => [this.tallies[reason as LeftReason], text] as const)
      .filter(([{ count }]) => count > 0);
  }
}
