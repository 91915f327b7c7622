/** A Redis command line with completion and history. Its syntax and output match `redis-cli`. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { CommandsPage } from '../src/api/console-schemas.ts';
import { askToConfirm } from './confirmation.ts';
import { quote } from './escapes.ts';
import { loadItem, storeItem } from './session.ts';
import { parseArgs } from './parse-args.ts';
import { fetchJson, isError, errorMessage, runAll, toText, type Reply } from './api-client.ts';
import { usePolling } from './use-polling.ts';

interface OutputEntry {
  readonly startMs: number;
  readonly command: string;
  readonly output: string;
  readonly durationMs: number | undefined;
}

/** The command timeout. It is long because commands such as `KEYS *` can be slow. */
const timeoutMs = 60_000;
const historyMax = 100;
const outputsMax = 50;
const outputLengthMax = 200_000;

export function CommandLine({ node }: { readonly node: string }): JSX.Element {
  const { value: page } = usePolling(() => fetchJson<CommandsPage>('commands'), []);
  const commands = page?.commands ?? [];
  const [text, setText] = useState('');
  const [outputs, setOutputs] = useState<readonly OutputEntry[]>([]);
  const [history, setHistory] = useState<readonly string[]>(loadHistory);
  /** How many entries back in the history the user has moved with the arrow keys. */
  const [historyOffset, setHistoryOffset] = useState(0);
  const log = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (log.current !== null) log.current.scrollTop = log.current.scrollHeight;
  }, [outputs]);

  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    const command = text.trim();
    if (command === '') return;
    const isFlush = isFlushCommand(command);
    if (isFlush && !(await askToConfirm('Delete all keys in the cluster?'))) return;
    setText('');
    setHistoryOffset(0);
    const nextHistory = [command, ...history.filter((other) => other !== command)].slice(0, historyMax);
    setHistory(nextHistory);
    storeItem('commands', JSON.stringify(nextHistory));
    const startMs = performance.now();
    let output: string;
    try {
      const args = parseArgs(command);
      const [reply = null] = await runAll([args], AbortSignal.timeout(timeoutMs));
      output = formatReply(reply) + explainReply(args, reply);
    } catch (error) {
      output = `(error) ${errorMessage(error)}`;
    }
    const durationMs = performance.now() - startMs;
    setOutputs((previous) => [...previous, { startMs, command, output, durationMs }].slice(-outputsMax));
  };
  const commandPrefix = text.trimStart().split(/\s/, 1)[0]?.toLowerCase() ?? '';
  const completions =
    commandPrefix === '' ? [] : commands.filter(({ name }) => name.startsWith(commandPrefix));
  const exact = commands.find(({ name }) => name === commandPrefix);
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === 'Tab' && !event.shiftKey) {
      const [first] = completions;
      if (first === undefined || /\s/.test(text.trimStart())) return;
      setText(`${first.name.toUpperCase()} `);
    } else if (event.key === 'ArrowUp' || event.key === 'ArrowDown') {
      const next = Math.max(0, Math.min(history.length, historyOffset + (event.key === 'ArrowUp' ? 1 : -1)));
      setHistoryOffset(next);
      setText(history[next - 1] ?? '');
    } else return;
    event.preventDefault();
  };
  const hint =
    exact === undefined
      ? completions
          .slice(0, 8)
          .map(({ name }) => name.toUpperCase())
          .join('  ') || 'Tab completes, ↑ recalls history, F6 moves to the next pane'
      : exact.syntax;
  return (
    <>
      <div class="answers" role="log" aria-label="Command output" tabIndex={0} ref={log}>
        {outputs.map(({ startMs, command, output, durationMs }) => (
          <div key={startMs}>
            <b>{command}</b>{' '}
            <span class="faint">
              {durationMs === undefined ? '' : `${Math.max(0.1, durationMs).toFixed(1)} ms`}
            </span>
            <Output text={output} />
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
          onKeyDown={onKeyDown}
        />
        <span id="hint" class="faint wide">
          {hint}
        </span>
      </form>
    </>
  );
}

/** A reply. A very long one would slow the page down, so its end is shown only on request. */
function Output({ text }: { readonly text: string }): JSX.Element {
  const [isWhole, setWhole] = useState(text.length <= outputLengthMax);
  return (
    <>
      <pre>{isWhole ? text : text.slice(0, outputLengthMax)}</pre>
      {!isWhole && (
        <button type="button" onClick={() => setWhole(true)}>
          Show the remaining {(text.length - outputLengthMax).toLocaleString('en')} characters
        </button>
      )}
    </>
  );
}

function isFlushCommand(line: string): boolean {
  try {
    return /^flush(?:all|db)$/i.test(parseArgs(line)[0] ?? '');
  } catch {
    // A line that cannot be parsed is never executed.
    return false;
  }
}

/** Explains a reply that differs from the one on a Redis connection; empty for any other. */
function explainReply([name = '', ...args]: readonly string[], reply: Reply): string {
  if (/^select$/i.test(name)) return '\nHere, put the database before the key, as in GET @db3/cart.';
  const isBlocking =
    /^b(?:[lr]pop|lm|z)/i.test(name) || (/^xread/i.test(name) && args.some((arg) => /^block$/i.test(arg)));
  return isBlocking && reply === null ? '\nHere, a blocking command does not wait.' : '';
}

/** Formats a reply as `redis-cli` does, except that JSON cannot tell a status such as `OK`, or an integer beyond 2^53, from a string. */
function formatReply(reply: Reply, indent = ''): string {
  if (reply === null) return '(nil)';
  if (typeof reply === 'number') return `(integer) ${reply}`;
  // A reply of several lines, such as that of `INFO`, is for reading. Every other string can be copied into a command.
  if (typeof reply === 'string') return indent === '' && reply.includes('\n') ? reply : quote(reply);
  if (isError(reply)) return `(error) ${reply.error}`;
  if ('base64' in reply) return quote(toText(reply));
  if (reply.length === 0) return '(empty array)';
  const width = String(reply.length).length;
  return reply
    .map((item, at) => {
      const label = `${String(at + 1).padStart(width)}) `;
      return (at === 0 ? '' : indent) + label + formatReply(item, indent + ' '.repeat(label.length));
    })
    .join('\n');
}

/** Commands may contain secrets, so the history lasts only until the tab closes or the user changes. */
function loadHistory(): readonly string[] {
  return JSON.parse(loadItem('commands') ?? '[]') as readonly string[];
}
