/** Shows the siblings of a key side by side, highlights their differences, and proposes a merged value. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { EditorProps } from './editor.ts';
import { useEscapedField } from './escaped-text.ts';
import { isJson, detectLineStyle, toOneLineJson, prettyJson } from './json-text.ts';
import { toKeyPath } from './key-names.ts';
import { diffLines, mergeTexts } from './diff-merge.ts';
import { errorMessage, send } from './api-client.ts';
import { usePolling } from './use-polling.ts';
import { SaveBar } from './save-bar.tsx';
import { formatTime } from './format.ts';

interface Side {
  readonly title: string;
  readonly text: string;
  readonly subtitle?: string;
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

interface SiblingSet {
  readonly siblings: readonly Sibling[];
  readonly context: string;
}

export function Siblings({ name, metadata, version, canWrite, onSaved }: EditorProps): JSX.Element {
  /** The edited text, with the siblings that it is based on. Saving replaces only those siblings. */
  const [edited, setEdited] = useState<{
    readonly text: string;
    readonly siblingSet: SiblingSet | undefined;
  }>();
  const [outcome, setOutcome] = useState('');
  const { value, errorText } = usePolling(() => fetchSiblings(name), [version]);
  const [draft, siblingSet] = [edited?.text, edited?.siblingSet ?? value];
  const texts = siblingSet?.siblings.map(siblingToText) ?? [];
  const isAllText = texts.every((text) => text !== undefined);
  const proposed = isAllText && texts.length > 0 ? mergeTexts(texts) : '';
  const escaped = useEscapedField(draft ?? proposed);
  const latest = siblingSet?.siblings.at(-1);
  const save = async (
    body: Uint8Array<ArrayBuffer>,
    { content_type: type, stored_type: storedType, expires_at: expiresAt }: Sibling,
  ): Promise<void> => {
    const headers = {
      ...(storedType !== 'none' && { 'Content-Type': type }),
      'X-Causal-Context': siblingSet?.context ?? '',
    };
    const query = expiresAt === undefined ? '' : `?expires_at=${expiresAt}`;
    await send(toKeyPath(name) + query, { method: 'PUT', headers, body });
    setEdited(undefined);
    setOutcome('Saved.');
    onSaved();
  };
  const saveOnly = (sibling: Sibling) => (): void => {
    save(siblingToBytes(sibling), sibling).catch((error: unknown) => setOutcome(errorMessage(error)));
  };
  return (
    <>
      <p class="facts">
        <strong class="trouble">
          <i class="mark down" />
          {metadata.values} values.
        </strong>{' '}
        Clients wrote these siblings concurrently. Highlighted lines differ between them.
        {!canWrite && <strong>You have read-only access to this key.</strong>}
      </p>
      <div class="body">
        <SideBySide
          sides={(siblingSet?.siblings ?? []).map((sibling, at) => ({
            title: `Written via ${parseWriterNode(sibling.etag)}`,
            subtitle: formatTime(sibling.written_at),
            text: texts[at] ?? 'Binary data.',
            ...(canWrite && { onKeep: saveOnly(sibling) }),
          }))}
        />
        {canWrite && isAllText && (
          <>
            <h3>
              <label for="value">Merged value</label>{' '}
              <span class="faint">Arrays are combined. For other fields the latest value wins.</span>
            </h3>
            <textarea
              id="value"
              rows={8}
              spellcheck={false}
              {...escaped}
              onInput={({ currentTarget }) => setEdited({ text: currentTarget.value, siblingSet })}
            />
          </>
        )}
      </div>
      {canWrite && latest !== undefined && (
        <SaveBar
          changes={
            isAllText ? [{ label: name, from: `${texts.length} values`, to: '1 value', command: '' }] : []
          }
          isReady
          isUserEdit={draft !== undefined}
          errorText={
            draft !== undefined && isJson(proposed) && !isJson(draft) ? 'This is not valid JSON.' : ''
          }
          outcome={errorText || outcome}
          saveLabel="Save as the only value"
          discardLabel="Reset to proposal"
          onSave={() => save(...buildMergedSibling(draft ?? proposed, latest, siblingSet?.siblings ?? []))}
          onDiscard={() => setEdited(undefined)}
        >
          <p class="faint">If another client writes before you save, its value is kept as a sibling.</p>
        </SaveBar>
      )}
    </>
  );
}

/** Fetches the key's siblings and causal context. Returns undefined if the key no longer has multiple siblings. */
async function fetchSiblings(name: string): Promise<SiblingSet | undefined> {
  const reply = await send(toKeyPath(name), { headers: { Accept: 'application/json' } });
  if (reply.status !== 300) return undefined;
  const { siblings } = (await reply.json()) as Pick<SiblingSet, 'siblings'>;
  return { siblings, context: reply.headers.get('x-causal-context') ?? '' };
}

/**
 * Builds the merged value to save. It takes its JSON style and content type from the newest sibling, and expires when the longest-lived
 * sibling would.
 */
function buildMergedSibling(
  text: string,
  latest: Sibling,
  siblings: readonly Sibling[],
): [body: Uint8Array<ArrayBuffer>, like: Sibling] {
  const style = isJson(text) ? detectLineStyle(latest.value ?? '') : undefined;
  const body = new TextEncoder().encode(style === undefined ? text : toOneLineJson(text, style));
  const expiresAt = Math.max(...siblings.map((sibling) => sibling.expires_at ?? Infinity));
  return [body, { ...latest, expires_at: expiresAt === Infinity ? undefined : expiresAt }];
}

function siblingToText({ value }: Sibling): string | undefined {
  return value === undefined ? undefined : (prettyJson(value) ?? value);
}

function siblingToBytes({ value, value_base64: encoded = '' }: Sibling): Uint8Array<ArrayBuffer> {
  if (value !== undefined) return new TextEncoder().encode(value);
  return Uint8Array.from(atob(encoded), (character) => character.charCodeAt(0));
}

function parseWriterNode(tag: string): string {
  return /^"?\d+-\d+-(.+)\.[^.]+$/.exec(tag)?.[1] ?? 'a node';
}

/** Shows values side by side. If there are exactly two, their lines are aligned as in a diff. */
export function SideBySide({ sides }: { readonly sides: readonly Side[] }): JSX.Element {
  const [left, right] = sides;
  const pairs = sides.length === 2 && left && right ? diffLines(left.text, right.text) : undefined;
  const buildLines = (
    side: Side,
    at: number,
  ): readonly { readonly text: string | undefined; readonly isDifferent: boolean }[] =>
    pairs?.map((pair) => ({
      text: at === 0 ? pair.left : pair.right,
      isDifferent: pair.left !== pair.right,
    })) ??
    side.text.split('\n').map((text) => ({
      text,
      isDifferent: !sides.every((other) => other.text.split('\n').includes(text)),
    }));
  return (
    <div class="sides">
      {sides.map((side, at) => (
        <section key={`${at} ${side.title}`} aria-label={`Value ${at + 1}`}>
          <header>
            <p>
              <strong>{side.title}</strong> <span class="faint">{side.subtitle}</span>
            </p>
            {side.onKeep !== undefined && (
              <button type="button" onClick={side.onKeep}>
                Keep only this
              </button>
            )}
          </header>
          <ul class="lines">
            {buildLines(side, at).map(({ text, isDifferent }, line) => (
              <li key={line} class={text === undefined ? 'none' : isDifferent ? 'only' : ''}>
                {text}
              </li>
            ))}
          </ul>
        </section>
      ))}
    </div>
  );
}
