/** The keys of a backup that a merge is limited to. It remembers which of its keys and prefixes the backup has. */

import { keyBytes, startsWith } from '../../core/record/key-bytes.ts';
import { parseListedKey } from '../listed-key.ts';

interface Selector {
  readonly text: string;
  /** What the text can mean: `base64:logo` is both the name of one key and the listed form of another. */
  readonly meanings: readonly Buffer[];
  readonly kind: 'key' | 'prefix';
}

export class KeySelection {
  readonly #selectors: readonly Selector[];
  readonly #found = new Set<Selector>();

  /** Without keys and prefixes, all keys are selected. */
  constructor({
    keys = [],
    prefixes = [],
  }: {
    readonly keys?: readonly string[] | undefined;
    readonly prefixes?: readonly string[] | undefined;
  } = {}) {
    this.#selectors = [
      ...keys.map(
        (text) => ({ text, meanings: [Buffer.from(text), parseListedKey(text)], kind: 'key' }) as const,
      ),
      ...prefixes.map((text) => ({ text, meanings: [Buffer.from(text)], kind: 'prefix' }) as const),
    ];
  }

  has(key: Uint8Array): boolean {
    return this.#selectors.length === 0 || this.#match(key).length > 0;
  }

  /** Records that the backup has a value for this key. */
  markFound(key: Uint8Array): void {
    for (const selector of this.#match(key)) this.#found.add(selector);
  }

  /** The keys and prefixes for which the backup has no value, as options of the command line. */
  listUnmatched(): readonly string[] {
    return this.#selectors
      .filter((selector) => !this.#found.has(selector))
      .map(({ kind, text }) => `--${kind} ${JSON.stringify(text)}`);
  }

  #match(key: Uint8Array): readonly Selector[] {
    return this.#selectors.filter(({ kind, meanings }) =>
      meanings.some((bytes) => (kind === 'key' ? bytes.equals(key) : startsWith(keyBytes(key), bytes))),
    );
  }
}
