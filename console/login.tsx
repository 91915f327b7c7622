/** The login form, and the buttons in the header that lead to it. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { UserPage } from '../src/api/console-schemas.ts';
import { ActionButton } from './action-button.tsx';
import { errorMessage, send } from './api-client.ts';
import { mayDropDrafts } from './drafts.ts';
import { percentDecode, toBase64 } from './key-names.ts';
import { session, startSession, type Session } from './session.ts';

export function Login({ isRequired, message }: NonNullable<Session['login']>): JSX.Element {
  const [name, setName] = useState('');
  const [secret, setSecret] = useState('');
  const [failure, setFailure] = useState('');
  const logIn = async (): Promise<string | void> => {
    if (secret === '') return 'Enter a password or a token.';
    const authorization = toAuthorization(name, secret);
    try {
      await send('user', { headers: { Authorization: authorization } });
    } catch (error) {
      // The button would report a thrown error as a write that may have been applied.
      return errorMessage(error);
    }
    startSession({ authorization });
  };
  return (
    <main>
      <form class="login">
        <h1>Log in to mini-dynamo</h1>
        <label>
          Name, unless you have a token
          <input
            class="field"
            autocomplete="username"
            autocapitalize="off"
            value={name}
            onInput={({ currentTarget }) => setName(currentTarget.value)}
          />
        </label>
        <label>
          Password or token
          <input
            class="field"
            type="password"
            autocomplete="current-password"
            value={secret}
            onInput={({ currentTarget }) => setSecret(currentTarget.value)}
          />
        </label>
        <p role="status" class="trouble">
          {failure || message}
        </p>
        <ActionButton class="main" action={logIn} onOutcome={setFailure}>
          Log in
        </ActionButton>
        {!isRequired && (
          <button
            type="button"
            onClick={() => (session.value = { authorization: session.value.authorization })}
          >
            Cancel
          </button>
        )}
      </form>
    </main>
  );
}

/** The user's name and role. A cluster without users has nobody to log in as. */
export function UserMenu({ user }: { readonly user: UserPage | undefined }): JSX.Element | null {
  if (typeof user?.name !== 'string') return null;
  const { authorization } = session.value;
  const openLogin = async (): Promise<void> => {
    if (await mayDropDrafts()) session.value = { authorization, login: { isRequired: false, message: '' } };
  };
  const logOut = async (): Promise<void> => {
    if (!(await mayDropDrafts())) return;
    // The name of the open key is the user's data too.
    history.replaceState(null, '', location.pathname);
    startSession({ authorization: undefined });
  };
  return (
    <>
      <span class="person faint">
        {user.name}, {user.admin ? 'admin' : user.writes ? 'read-write' : 'read-only'}
      </span>
      <button type="button" class="plain" onClick={() => void openLogin()}>
        {authorization === undefined ? 'Log in' : 'Change user'}
      </button>
      {authorization !== undefined && (
        <button type="button" class="plain" onClick={() => void logOut()}>
          Log out
        </button>
      )}
    </>
  );
}

/** Replaces the console, and all data that it shows, with the login form. */
export function requireLogin(): void {
  const message = session.value.authorization === undefined ? '' : 'Your login is no longer valid.';
  startSession({ authorization: undefined, login: { isRequired: true, message } });
}

/** Logs in as the user in the page's URL, as in `http://ops:password@host/ui`, and reloads the page without it. */
export function takeLoginFromUrl(): boolean {
  const { username, password, origin, pathname, hash } = new URL(document.URL);
  if (password === '') return false;
  startSession({
    authorization: toAuthorization(percentDecode(username), percentDecode(password)),
  });
  location.replace(origin + pathname + hash);
  return true;
}

function toAuthorization(name: string, secret: string): string {
  return name === '' ? `Bearer ${secret}` : `Basic ${toBase64(`${name}:${secret}`)}`;
}
