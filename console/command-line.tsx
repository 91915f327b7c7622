/** A Redis command line with completion and history. Its syntax and output match `redis-cli`. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { CommandsPage } from '../src/frontends/http/console/console-schemas.ts';
import { wordsOf } from './command-words.ts';
import { ask, isError, messageOf, runAll, type Reply } from './node.ts';
import { useReading } from './reading.ts';

interface Answered {
  readonly command: string;
  readonly answer: string;
  readonly tookMs: number | undefined;
}

/** The command timeout. It is long because commands such as `KEYS *` can be slow. */
const longestMs = 60_000;
const historyMax = 100;
const answersMax = 50;
const shownMax = 200_000;
const storageKey = 'mini-dynamo commands';

export function CommandLine({ node }: { readonly node: string }): JSX.Element {
  const { value: known } = useReading(() => ask<CommandsPage>('commands'), []);
  const described = known?.commands ?? [];
  const [text, setText] = useState('');
  const [answers, setAnswers] = useState<readonly Answered[]>([]);
  const [history, setHistory] = useState<readonly string[]>(storedHistory);
  /** How many entries back in the history the user has moved with the arrow keys. */
  const [back, setBack] = useState(0);
  const log = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (log.current !== null) log.current.scrollTop = log.current.scrollHeight;
  }, [answers]);

  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    const command = text.trim();
    if (command === '') return;
    const isForAll = deletesAllKeys(command);
    if (isForAll && !confirm('Delete all keys in the cluster?')) return;
    setText('');
    setBack(0);
    const kept = [command, ...history.filter((other) => other !== command)].slice(0, historyMax);
    setHistory(kept);
    store(kept);
    const beganMs = performance.now();
    let answer: string;
    try {
      const [reply = null] = await runAll([wordsOf(command)], AbortSignal.timeout(longestMs));
      answer = replyText(reply);
    } catch (error) {
      answer = `(error) ${messageOf(error)}`;
    }
    const tookMs = performance.now() - beganMs;
    setAnswers((earlier) =>
      [...earlier, { command, answer: answer.slice(0, shownMax), tookMs }].slice(-answersMax),
    );
  };
  const typed = text.trimStart().split(/\s/, 1)[0]?.toLowerCase() ?? '';
  const fitting = typed === '' ? [] : described.filter(({ name }) => name.startsWith(typed));
  const exact = described.find(({ name }) => name === typed);
  const press = (event: KeyboardEvent): void => {
    if (event.key === 'Tab' && !event.shiftKey) {
      const [first] = fitting;
      if (first === undefined || /\s/.test(text.trimStart())) return;
      setText(`${first.name.toUpperCase()} `);
    } else if (event.key === 'ArrowUp' || event.key === 'ArrowDown') {
      const next = Math.max(0, Math.min(history.length, back + (event.key === 'ArrowUp' ? 1 : -1)));
      setBack(next);
      setText(history[next - 1] ?? '');
    } else return;
    event.preventDefault();
  };
  const hint =
    exact === undefined
      ? fitting
          .slice(0, 8)
          .map(({ name }) => name.toUpperCase())
          .join('  ') || 'Tab completes, ↑ recalls history, F6 moves to the next pane'
      : exact.syntax;
  return (
    <>
      <div class="answers" role="log" aria-label="Command output" tabIndex={0} ref={log}>
        {answers.map(({ command, answer, tookMs }, at) => (
          <div key={at}>
            <b>{command}</b>{' '}
            <span class="faint">{tookMs === undefined ? '' : `${Math.max(0.1, tookMs).toFixed(1)} ms`}</span>
            <pre>{answer}</pre>
          </div>
        ))}
      </div>
      <form class="prompt" onSubmit={(event) => void submit(event)}>
        <label for="command">{node}&gt;</label>
        <input
          id="command"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          placeholder="a Redis command, such as HGETALL user:1042"
          aria-describedby="hint"
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
          onKeyDown={press}
        />
        <span id="hint" class="faint wide">
          {hint}
        </span>
      </form>
    </>
  );
}

function deletesAllKeys(line: string): boolean {
  try {
    const [name] = wordsOf(line);
    return typeof name === 'string' && /^flush(?:all|db)$/i.test(name);
  } catch {
    // A line that cannot be parsed is never executed.
    return false;
  }
}

/** Formats a reply as `redis-cli` does. */
function replyText(reply: Reply, indent = ''): string {
  if (reply === null) return '(nil)';
  if (typeof reply === 'number') return `(integer) ${reply}`;
  if (typeof reply === 'string') return /[\r\n]/.test(reply) ? reply : JSON.stringify(reply);
  if (isError(reply)) return `(error) ${reply.error}`;
  if ('base64' in reply) return `base64:${reply.base64}`;
  if (reply.length === 0) return '(empty array)';
  const width = String(reply.length).length;
  return reply
    .map((item, at) => {
      const place = `${String(at + 1).padStart(width)}) `;
      return (at === 0 ? '' : indent) + place + replyText(item, indent + ' '.repeat(place.length));
    })
    .join('\n');
}

/**
 * Loads the command history. Commands may contain secrets, so the history is kept in `sessionStorage`, which is cleared when the tab
 * closes.
 */
function storedHistory(): readonly string[] {
  try {
    return JSON.parse(sessionStorage.getItem(storageKey) ?? '[]') as readonly string[];
  } catch {
    return [];
  }
}

function store(history: readonly string[]): void {
  try {
    sessionStorage.setItem(storageKey, JSON.stringify(history));
  } catch {
    // Storage is unavailable, so the history is not saved.
  }
}
