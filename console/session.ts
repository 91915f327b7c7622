/** Who uses the page. The credentials are kept in `sessionStorage`, so they last through a reload, and end when the tab closes. */

import { PageState } from './page-state.ts';

export interface Session {
  /** The value of the `Authorization` header; undefined for the anonymous user. */
  readonly authorization: string | undefined;
  /** Set while the login form replaces the console. If the node has refused the page, there is no way back. */
  readonly login?: { readonly isRequired: boolean; readonly message: string };
}

const storagePrefix = 'mini-dynamo ';

export const session = new PageState<Session>({ authorization: loadItem('authorization') });

/** Changes the user, and forgets everything that the tab has stored for the previous one. */
export function startSession(next: Session): void {
  storeItem('commands', undefined);
  storeItem('authorization', next.authorization);
  session.value = next;
}

export function loadItem(name: string): string | undefined {
  try {
    return sessionStorage.getItem(storagePrefix + name) ?? undefined;
  } catch {
    return undefined;
  }
}

/** Stores an item until the tab closes, or removes it. */
export function storeItem(name: string, value: string | undefined): void {
  try {
    if (value === undefined) sessionStorage.removeItem(storagePrefix + name);
    else sessionStorage.setItem(storagePrefix + name, value);
  } catch {
    // Storage is unavailable, so the item lasts only until a reload.
  }
}
