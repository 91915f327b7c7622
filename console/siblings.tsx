/** Shows the siblings of a key side by side, highlights their differences, and proposes a merged value. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { EditorProps } from './editor.ts';
import { isJson, lineStyleOf, oneLineJson, prettyJson } from './json-text.ts';
import { pathOf } from './key-names.ts';
import { aligned, mergedText } from './merging.ts';
import { messageOf, send } from './node.ts';
import { useReading } from './reading.ts';
import { SaveBar } from './save-bar.tsx';
import { timeOf } from './text.ts';

interface Side {
  readonly title: string;
  readonly text: string;
  readonly about?: string;
  readonly onKeep?: () => void;
}

interface Sibling {
  readonly value?: string;
  readonly value_base64?: string;
  readonly content_type: string;
  /** The stored content type; `none` if the writer did not specify a type. */
  readonly stored_type?: string;
  readonly written_at: number;
  readonly expires_at?: number | undefined;
  readonly etag: string;
}

interface Found {
  readonly siblings: readonly Sibling[];
  readonly context: string;
}

export function Siblings({ name, about, version, mayWrite, onSaved }: EditorProps): JSX.Element {
  /** The edited text, with the siblings that it is based on. Saving replaces only those siblings. */
  const [edited, setEdited] = useState<{ readonly text: string; readonly found: Found | undefined }>();
  const [outcome, setOutcome] = useState('');
  const { value, problem } = useReading(() => read(name), [version]);
  const [draft, found] = [edited?.text, edited?.found ?? value];
  const texts = found?.siblings.map(textOfSibling) ?? [];
  const areTexts = texts.every((text) => text !== undefined);
  const proposed = areTexts && texts.length > 0 ? mergedText(texts) : '';
  const latest = found?.siblings.at(-1);
  const keep = async (
    body: Uint8Array<ArrayBuffer>,
    { content_type: type, stored_type: storedType, expires_at: expiresAt }: Sibling,
  ): Promise<void> => {
    const headers = {
      ...(storedType !== 'none' && { 'Content-Type': type }),
      'X-Causal-Context': found?.context ?? '',
    };
    const query = expiresAt === undefined ? '' : `?expires_at=${expiresAt}`;
    await send(pathOf(name) + query, { method: 'PUT', headers, body });
    setEdited(undefined);
    setOutcome('Saved.');
    onSaved();
  };
  const keepOnly = (sibling: Sibling) => (): void => {
    keep(bytesOfSibling(sibling), sibling).catch((error: unknown) => setOutcome(messageOf(error)));
  };
  return (
    <>
      <p class="facts">
        <strong class="trouble">
          <i class="mark down" />
          {about.values} values.
        </strong>{' '}
        Clients wrote these siblings concurrently. Highlighted lines differ between them.
        {!mayWrite && <strong>You have read-only access to this key.</strong>}
      </p>
      <div class="body">
        <Sides
          sides={(found?.siblings ?? []).map((sibling, at) => ({
            title: `Written via ${nodeOf(sibling.etag)}`,
            about: timeOf(sibling.written_at),
            text: texts[at] ?? 'Binary data.',
            ...(mayWrite && { onKeep: keepOnly(sibling) }),
          }))}
        />
        {mayWrite && areTexts && (
          <>
            <h3>
              <label for="value">Merged value</label>{' '}
              <span class="faint">Arrays are combined. For other fields the latest value wins.</span>
            </h3>
            <textarea
              id="value"
              rows={8}
              spellcheck={false}
              value={draft ?? proposed}
              onInput={({ currentTarget }) => setEdited({ text: currentTarget.value, found })}
            />
          </>
        )}
      </div>
      {mayWrite && latest !== undefined && (
        <SaveBar
          changes={
            areTexts ? [{ what: name, from: `${texts.length} values`, to: '1 value', command: '' }] : []
          }
          isReady
          isTyped={draft !== undefined}
          problem={draft !== undefined && isJson(proposed) && !isJson(draft) ? 'This is not valid JSON.' : ''}
          outcome={problem || outcome}
          saveLabel="Save as the only value"
          discardLabel="Reset to proposal"
          onSave={() => keep(...joinedSibling(draft ?? proposed, latest, found?.siblings ?? []))}
          onDiscard={() => setEdited(undefined)}
        >
          <p class="faint">If another client writes before you save, its value is kept as a sibling.</p>
        </SaveBar>
      )}
    </>
  );
}

/** Fetches the key's siblings and causal context. Returns undefined if the key no longer has multiple siblings. */
async function read(name: string): Promise<Found | undefined> {
  const reply = await send(pathOf(name), { headers: { Accept: 'application/json' } });
  if (reply.status !== 300) return undefined;
  const { siblings } = (await reply.json()) as Pick<Found, 'siblings'>;
  return { siblings, context: reply.headers.get('x-causal-context') ?? '' };
}

/**
 * Builds the merged value to save. It takes its JSON style and content type from the newest sibling, and expires when the longest-lived
 * sibling would.
 */
function joinedSibling(
  text: string,
  latest: Sibling,
  siblings: readonly Sibling[],
): [body: Uint8Array<ArrayBuffer>, like: Sibling] {
  const style = isJson(text) ? lineStyleOf(latest.value ?? '') : undefined;
  const body = new TextEncoder().encode(style === undefined ? text : oneLineJson(text, style));
  const expiresAt = Math.max(...siblings.map((sibling) => sibling.expires_at ?? Infinity));
  return [body, { ...latest, expires_at: expiresAt === Infinity ? undefined : expiresAt }];
}

function textOfSibling({ value }: Sibling): string | undefined {
  return value === undefined ? undefined : (prettyJson(value) ?? value);
}

function bytesOfSibling({ value, value_base64: encoded = '' }: Sibling): Uint8Array<ArrayBuffer> {
  if (value !== undefined) return new TextEncoder().encode(value);
  return Uint8Array.from(atob(encoded), (character) => character.charCodeAt(0));
}

function nodeOf(tag: string): string {
  return /^"?\d+-\d+-(.+)\.[^.]+$/.exec(tag)?.[1] ?? 'a node';
}

/** Shows values side by side. If there are exactly two, their lines are aligned as in a diff. */
export function Sides({ sides }: { readonly sides: readonly Side[] }): JSX.Element {
  const [left, right] = sides;
  const pairs = sides.length === 2 && left && right ? aligned(left.text, right.text) : undefined;
  const linesOf = (
    side: Side,
    at: number,
  ): readonly { readonly text: string | undefined; readonly isOnly: boolean }[] =>
    pairs?.map((pair) => ({ text: at === 0 ? pair.left : pair.right, isOnly: pair.left !== pair.right })) ??
    side.text.split('\n').map((text) => ({
      text,
      isOnly: !sides.every((other) => other.text.split('\n').includes(text)),
    }));
  return (
    <div class="sides">
      {sides.map((side, at) => (
        <section key={`${at} ${side.title}`} aria-label={`Value ${at + 1}`}>
          <header>
            <p>
              <strong>{side.title}</strong> <span class="faint">{side.about}</span>
            </p>
            {side.onKeep !== undefined && (
              <button type="button" onClick={side.onKeep}>
                Keep only this
              </button>
            )}
          </header>
          <ul class="lines">
            {linesOf(side, at).map(({ text, isOnly }, line) => (
              <li key={line} class={text === undefined ? 'none' : isOnly ? 'only' : ''}>
                {text}
              </li>
            ))}
          </ul>
        </section>
      ))}
    </div>
  );
}
