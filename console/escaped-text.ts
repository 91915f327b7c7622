/** Applies `escapeValue` to what the console renders. Almost any text may come from a client, so no view has to remember it. */

import { Fragment, options, type ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { escapeValue } from './escapes.ts';

/** Escapes the text of all elements that are rendered from now on. Attributes stay as they are. */
export function escapeRenderedText(): void {
  const next = options.vnode?.bind(options);
  options.vnode = (vnode) => {
    if (typeof vnode.type === 'string' || vnode.type === Fragment)
      vnode.props.children = escapeChildren(vnode.props.children);
    next?.(vnode);
  };
}

interface FieldProps {
  readonly value: string;
  readonly readOnly: boolean;
  readonly onFocus: () => void;
  readonly onBlur: () => void;
}

/** The props of an input field that shows `text`. Escapes must never be saved, so the field has the real text while it has the focus. */
export function useEscapedField(text: string): FieldProps {
  const [isFocused, setFocused] = useState(false);
  const value = isFocused ? text : escapeValue(text);
  return {
    value,
    readOnly: value !== text,
    onFocus: () => setFocused(true),
    onBlur: () => setFocused(false),
  };
}

function escapeChildren(children: ComponentChildren): ComponentChildren {
  if (Array.isArray(children)) return children.map(escapeChildren);
  return typeof children === 'string' ? escapeValue(children) : children;
}
