/** Finds BullMQ queues under any prefix. The node has no list of queues, but each has a hash named `<prefix>:<queue>:meta`. */

import type { TreePage } from '../src/api/console-schemas.ts';
import { fetchJson, isError, runAll, throwIfError, toList, toText } from './api-client.ts';
import { percentEncode } from './key-names.ts';

/** Returns those of the names, such as `bull:mails`, that are queues. An application's own `user:7:meta` lacks BullMQ's fields. */
export async function filterQueues(names: readonly string[]): Promise<readonly string[]> {
  const candidates = names.filter((name) => name.includes(':'));
  const replies = await runAll(
    candidates.map((name) => ['HMGET', `${name}:meta`, 'opts.maxLenEvents', 'version']),
  );
  return candidates.filter((_, at) => {
    const reply = replies[at] ?? null;
    if (isError(reply) && /^(?:WRONGTYPE|NOPERM|SIBLINGS)/.test(reply.error)) return false;
    const [eventsMax = '', version = ''] = toList(throwIfError(reply)).map(toText);
    return eventsMax !== '' || version.startsWith('bullmq');
  });
}

export class QueueSearch {
  readonly #anyPrefix = new PatternScan('*:*:meta');
  /** A scan of millions of keys takes minutes, while the index finds a known prefix at once. */
  readonly #defaultPrefix = new PatternScan('bull:*:meta');
  #next = this.#anyPrefix;

  /** The fraction of all keys scanned so far. It stays at 1 after the first full scan. */
  get progress(): number {
    return this.#anyPrefix.progress;
  }

  get names(): readonly string[] {
    return [...new Set([...this.#anyPrefix.names, ...this.#defaultPrefix.names])].sort();
  }

  /** Scans one more page of a few thousand keys, and returns all known queue names. The two scans alternate. */
  async scanNext(): Promise<readonly string[]> {
    const scan = this.#next;
    this.#next = scan === this.#anyPrefix ? this.#defaultPrefix : this.#anyPrefix;
    await scan.readPage();
    return this.names;
  }
}

/** A repeating scan for the queues whose `meta` key matches a pattern. */
class PatternScan {
  progress = 0;
  readonly #path: string;
  #cursor = '';
  #known: ReadonlySet<string> = new Set();
  #seen = new Set<string>();

  constructor(pattern: string) {
    this.#path = `keys/tree?match=${percentEncode(pattern)}`;
  }

  get names(): readonly string[] {
    return [...this.#known, ...this.#seen];
  }

  async readPage(): Promise<void> {
    const { keys, share, cursor } = await fetchJson<TreePage>(this.#path + this.#cursor);
    const names = keys.flatMap(({ key }) => key?.replace(/:meta$/, '') ?? []);
    for (const name of await filterQueues(names)) this.#seen.add(name);
    this.#cursor = cursor === null ? '' : `&cursor=${cursor}`;
    this.progress = cursor === null ? 1 : Math.min(1, this.progress + share);
    if (cursor === null) {
      // The scan is complete. Forget any queue that it did not find.
      this.#known = this.#seen;
      this.#seen = new Set();
    }
  }
}
