/** A Redis command line with completion and history. Its syntax and output match `redis-cli`. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { CommandsPage } from '../src/frontends/http/console/console-schemas.ts';
import { parseArgs } from './parse-args.ts';
import { fetchJson, isError, errorMessage, runAll, type Reply } from './api-client.ts';
import { usePolling } from './use-polling.ts';

interface OutputEntry {
  readonly command: string;
  readonly output: string;
  readonly durationMs: number | undefined;
}

/** The command timeout. It is long because commands such as `KEYS *` can be slow. */
const timeoutMs = 60_000;
const historyMax = 100;
const outputsMax = 50;
const outputLengthMax = 200_000;
const storageKey = 'mini-dynamo commands';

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
    if (isFlush && !confirm('Delete all keys in the cluster?')) return;
    setText('');
    setHistoryOffset(0);
    const nextHistory = [command, ...history.filter((other) => other !== command)].slice(0, historyMax);
    setHistory(nextHistory);
    saveHistory(nextHistory);
    const startMs = performance.now();
    let output: string;
    try {
      const [reply = null] = await runAll([parseArgs(command)], AbortSignal.timeout(timeoutMs));
      output = formatReply(reply);
    } catch (error) {
      output = `(error) ${errorMessage(error)}`;
    }
    const durationMs = performance.now() - startMs;
    setOutputs((previous) =>
      [...previous, { command, output: output.slice(0, outputLengthMax), durationMs }].slice(-outputsMax),
    );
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
        {outputs.map(({ command, output, durationMs }, at) => (
          <div key={at}>
            <b>{command}</b>{' '}
            <span class="faint">
              {durationMs === undefined ? '' : `${Math.max(0.1, durationMs).toFixed(1)} ms`}
            </span>
            <pre>{output}</pre>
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

function isFlushCommand(line: string): boolean {
  try {
    const [name] = parseArgs(line);
    return typeof name === 'string' && /^flush(?:all|db)$/i.test(name);
  } catch {
    // A line that cannot be parsed is never executed.
    return false;
  }
}

/** Formats a reply as `redis-cli` does. */
function formatReply(reply: Reply, indent = ''): string {
  if (reply === null) return '(nil)';
  if (typeof reply === 'number') return `(integer) ${reply}`;
  if (typeof reply === 'string') return /[\r\n]/.test(reply) ? reply : JSON.stringify(reply);
  if (isError(reply)) return `(error) ${reply.error}`;
  if ('base64' in reply) return `base64:${reply.base64}`;
  if (reply.length === 0) return '(empty array)';
  const width = String(reply.length).length;
  return reply
    .map((item, at) => {
      const label = `${String(at + 1).padStart(width)}) `;
      return (at === 0 ? '' : indent) + label + formatReply(item, indent + ' '.repeat(label.length));
    })
    .join('\n');
}

/**
 * Loads the command history. Commands may contain secrets, so the history is kept in `sessionStorage`, which is cleared when the tab
 * closes.
 */
function loadHistory(): readonly string[] {
  try {
    return JSON.parse(sessionStorage.getItem(storageKey) ?? '[]') as readonly string[];
  } catch {
    return [];
  }
}

function saveHistory(history: readonly string[]): void {
  try {
    sessionStorage.setItem(storageKey, JSON.stringify(history));
  } catch {
    // Storage is unavailable, so the history is not saved.
  }
}
