/** The button that creates a key. It asks for a name and opens the key's editor; nothing is written until the user saves a value. */

import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';

interface NewKeyProps {
  /** The name that the dialog starts with. */
  readonly suggestion: string;
  readonly onOpen: (name: string) => void;
}

export function NewKey({ suggestion, onOpen }: NewKeyProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const [name, setName] = useState('');
  const show = (): void => {
    setName(suggestion);
    dialog.current?.showModal();
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    dialog.current?.close();
    onOpen(name);
  };
  return (
    <>
      <button type="button" onClick={show}>
        New key
      </button>
      <dialog ref={dialog} class="new-key" aria-labelledby="new-key-title">
        <form onSubmit={submit}>
          <h2 id="new-key-title">New key</h2>
          <label>
            Name
            <input
              class="field mono"
              required
              autocomplete="off"
              autocapitalize="off"
              spellcheck={false}
              value={name}
              onInput={({ currentTarget }) => setName(currentTarget.value)}
            />
          </label>
          <p class="faint">Next, choose its type and save a value. If the key exists, it opens unchanged.</p>
          <footer>
            <button type="button" onClick={() => dialog.current?.close()}>
              Cancel
            </button>
            <button class="main">Continue</button>
          </footer>
        </form>
      </dialog>
    </>
  );
}
