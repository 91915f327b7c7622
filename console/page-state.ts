/** A value of which the page has only one, and on which several views depend. */

import { useLayoutEffect, useState } from 'preact/hooks';

export class PageState<Value> {
  #value: Value;
  readonly #listeners = new Set<(value: Value) => void>();

  constructor(value: Value) {
    this.#value = value;
  }

  get value(): Value {
    return this.#value;
  }

  set value(value: Value) {
    this.#value = value;
    for (const listener of this.#listeners) listener(value);
  }

  /** A hook that returns the value, and renders the component again when it changes. */
  use(): Value {
    const [, setValue] = useState(this.#value);
    useLayoutEffect(() => {
      this.#listeners.add(setValue);
      return () => this.#listeners.delete(setValue);
    }, []);
    return this.#value;
  }
}
