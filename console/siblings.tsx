/** Shows the siblings of a key side by side, highlights their differences, and proposes a merged value. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { ActionButton } from './action-button.tsx';
import { askToConfirm } from './confirmation.ts';
import type { EditorProps } from './editor.ts';
import { useEscapedField } from './escaped-text.ts';
import { escapeValue } from './escapes.ts';
import { isJson, detectLineStyle, toOneLineJson, prettyJson } from './json-text.ts';
import { fromBase64, toBytes, toKeyPath } from './key-names.ts';
import { diffLines, mergeTexts } from './diff-merge.ts';
import { send } from './api-client.ts';
import { usePolling } from './use-polling.ts';
import { saveString, type ExpiryEdit } from './save.ts';
import { Outcome, SaveBar, savedText } from './save-bar.tsx';
import { describeStoredValue } from './stored-type.ts';
import { formatTime } from './format.ts';

interface Side {
  readonly title: string;
  readonly text: string;
  readonly subtitle?: string;
  readonly button?: JSX.Element | false;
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

export function Siblings({ name, version, canWrite, onSaved }: EditorProps): JSX.Element {
  /** The edited text, with the siblings that it is based on. Saving replaces only those siblings. */
  const [edited, setEdited] = useState<{
    readonly text: string;
    readonly siblingSet: SiblingSet | undefined;
  }>();
  const [outcome, setOutcome] = useState('');
  const { value, errorText, setValue } = usePolling(() => fetchSiblings(name), [version]);
  const [draft, siblingSet] = [edited?.text, edited?.siblingSet ?? value];
  const texts = siblingSet?.siblings.map(siblingToText) ?? [];
  // A textarea would turn a lone carriage return into a line feed.
  const isAllText = texts.every((text): text is string => text?.includes('\r') === false);
  const proposed = isAllText && texts.length > 0 ? mergeTexts(texts) : '';
  const escaped = useEscapedField(draft ?? proposed);
  const latest = siblingSet?.siblings.at(-1);
  const save = async (body: Uint8Array<ArrayBuffer>, like: Sibling, expiry?: ExpiryEdit): Promise<true> => {
    const { etag, expires_at: expiresAtMs } = like;
    await saveString(name, {
      body,
      type: findStoredType(like),
      seen: { etag, context: siblingSet?.context ?? '' },
      expiresAtMs,
      expiry,
    });
    setEdited(undefined);
    // Saving with the same context again would create another sibling.
    setValue(undefined);
    await onSaved();
    setOutcome(savedText);
    return true;
  };
  const keepOnly = async (sibling: Sibling): Promise<string> => {
    if (draft !== undefined && !(await askToConfirm('Drop your merged value?'))) return '';
    await save(siblingToBytes(sibling), sibling);
    return savedText;
  };
  return (
    <>
      <p class="facts">
        <strong class="trouble">
          <i class="mark down" />
          {siblingSet === undefined ? 'Several' : texts.length} values.
        </strong>{' '}
        Clients wrote these siblings concurrently. Highlighted lines differ between them.
        {siblingSet?.context !== value?.context && (
          <strong>The key has changed since you began to edit. Reset to see its current values.</strong>
        )}
        {!canWrite && <strong>You have read-only access to this key.</strong>}
      </p>
      <div class="body">
        <SideBySide
          sides={(siblingSet?.siblings ?? []).map((sibling, at) => ({
            title: `Written via ${parseWriterNode(sibling.etag)}`,
            subtitle: describeSibling(sibling),
            text: texts[at] ?? escapeValue(fromBase64(sibling.value_base64 ?? '')),
            button: canWrite && (
              <ActionButton action={() => keepOnly(sibling)} onOutcome={setOutcome}>
                Keep only this
              </ActionButton>
            ),
          }))}
        />
        {canWrite && isAllText && latest !== undefined && (
          <>
            <MergeHeading isJsonMerge={texts.every(isJson)} />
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
      {(!canWrite || latest === undefined) && <Outcome text={errorText || outcome} />}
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
          confirmLabel="Save as the only value"
          discardLabel="Reset to proposal"
          onSave={(expiry) =>
            save(...buildMergedSibling(draft ?? proposed, latest, siblingSet?.siblings ?? []), expiry)
          }
          onDiscard={() => setEdited(undefined)}
        >
          <p class="faint">If another client writes before you save, its value is kept as a sibling.</p>
        </SaveBar>
      )}
    </>
  );
}

function MergeHeading({ isJsonMerge }: { readonly isJsonMerge: boolean }): JSX.Element {
  const rule = isJsonMerge
    ? 'Arrays are combined. For other fields the latest value wins.'
    : 'It has the lines of all values, and the line endings of the latest.';
  return (
    <h3>
      <label for="value">Merged value</label> <span class="faint">{rule}</span>
    </h3>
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
  const lineEnd = siblings.findLast(({ value }) => value?.includes('\n'))?.value?.includes('\r\n')
    ? '\r\n'
    : '\n';
  const body = new TextEncoder().encode(
    style === undefined ? text.replaceAll('\n', lineEnd) : toOneLineJson(text, style),
  );
  const expiresAt = Math.max(...siblings.map((sibling) => sibling.expires_at ?? Infinity));
  return [body, { ...latest, expires_at: expiresAt === Infinity ? undefined : expiresAt }];
}

function siblingToText({ value }: Sibling): string | undefined {
  return value === undefined ? undefined : (prettyJson(value) ?? value.replaceAll('\r\n', '\n'));
}

function siblingToBytes({ value, value_base64: encoded = '' }: Sibling): Uint8Array<ArrayBuffer> {
  return toBytes(value ?? fromBase64(encoded));
}

function findStoredType(sibling: Sibling): string | undefined {
  return sibling.stored_type === 'none' ? undefined : sibling.content_type;
}

function describeSibling(sibling: Sibling): string {
  const value = {
    contentType: findStoredType(sibling),
    bytes: siblingToBytes(sibling).length,
    isUtf8: sibling.value !== undefined,
  };
  return `${formatTime(sibling.written_at)}. ${describeStoredValue(value)}`;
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
            {side.button}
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
