/** Counts the unsaved drafts on the page, so that nothing drops one without asking. */

import { useLayoutEffect } from 'preact/hooks';
import { askToConfirm } from './confirmation.ts';
import { PageState } from './page-state.ts';

export const draftCount = new PageState(0);

/** Registers a draft while `isChanged` is true. The browser then asks before it closes the page. */
export function useDraft(isChanged: boolean): void {
  useLayoutEffect(() => {
    if (!isChanged) return undefined;
    const warn = (event: Event): void => event.preventDefault();
    addEventListener('beforeunload', warn);
    draftCount.value++;
    return () => {
      removeEventListener('beforeunload', warn);
      draftCount.value--;
    };
  }, [isChanged]);
}

/** Whether the editor may be closed: it has no draft, or the user gives the draft up. */
export async function mayDropDrafts(): Promise<boolean> {
  return draftCount.value === 0 || (await askToConfirm('Leave without saving?'));
}
