/** Collects the keys that a cluster rejected. All are counted, and the first `listedMax` are listed with the reason. */

import { toPropertyName } from '../frontends/values/json-key.ts';

/** Maximum number of rejected keys to print. */
const listedMax = 1_000;

export class RefusedKeys {
  #count = 0;
  readonly #listed: string[] = [];

  get count(): number {
    return this.#count;
  }

  /** One line per listed key, followed by the number of unlisted keys, if any. */
  get lines(): readonly string[] {
    const others = this.#count - this.#listed.length;
    return others === 0 ? this.#listed : [...this.#listed, `… and ${others} others`];
  }

  add(key: Uint8Array, reason: string): void {
    this.#count++;
    if (this.#listed.length < listedMax)
      this.#listed.push(`${JSON.stringify(toPropertyName(key))}: ${reason}`);
  }
}
