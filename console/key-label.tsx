/** A key's name on one line. A name that does not fit loses its middle, since names with a common prefix differ at their ends. */

import type { JSX } from 'preact';
import { escapeName } from './escapes.ts';

/** The end that always stays visible: up to nine characters, of which the first is no combining mark. */
const endPattern = /(?:\P{M}.{0,8})?$/u;

export function KeyLabel({ name }: { readonly name: string }): JSX.Element {
  const text = escapeName(name);
  const endIndex = text.search(endPattern);
  return (
    // Without the label, a screen reader would read the two parts as two words.
    <span class="key-label" aria-label={text}>
      <span>{text.slice(0, endIndex)}</span>
      <span>{text.slice(endIndex)}</span>
    </span>
  );
}
