/** Connects a view to a `PageState`. The class itself must not import Preact, whose types would add the DOM to the tests that import it. */

import { useLayoutEffect, useState } from 'preact/hooks';
import type { PageState } from './page-state.ts';

/** Returns the value, and renders the component again when it changes. */
export function usePageState<Value>(state: PageState<Value>): Value {
  const [, setValue] = useState(state.value);
  useLayoutEffect(() => state.subscribe(setValue), [state]);
  return state.value;
}
