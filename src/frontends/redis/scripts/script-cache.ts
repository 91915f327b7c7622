/**
 * An LRU cache of scripts for `EVALSHA`, keyed by the SHA-1 of their source.
 *
 * Every node has its own cache, and reads unknown scripts from the store (stored-scripts.ts). Clients that get `NOSCRIPT` send the whole
 * script again.
 */

import { createHash } from 'node:crypto';
import { clientLimits } from '../../client-limits.ts';
import { parseScriptHeader, type ScriptHeader } from './script-header.ts';

export interface Script extends ScriptHeader {
  /** The SHA-1 of the source, in lower-case hexadecimal. */
  readonly sha: string;
  readonly source: Buffer;
  /** Set if the script was generated to call a library function (`FCALL`). `sha` then holds the function's name. */
  readonly kind?: 'function';
}

export class ScriptCache {
  /** The scripts by SHA-1, least recently used first. */
  readonly #scripts = new Map<string, Script>();
  #bytes = 0;

  /**
   * Adds the script with this text, and returns it. A script that is larger than the whole cache is not kept. Throws `CommandError` for an
   * invalid shebang line.
   */
  add(source: Buffer): Script {
    const sha = createHash('sha1').update(source).digest('hex');
    const cached = this.find(sha);
    if (cached !== undefined) return cached;
    const script = { sha, source: Buffer.from(source), ...parseScriptHeader(source) };
    if (source.length > clientLimits.scriptCacheBytesMax) return script;
    this.#scripts.set(sha, script);
    this.#bytes += source.length;
    for (const oldest of this.#scripts.values()) {
      const isFull =
        this.#scripts.size > clientLimits.scriptsCachedMax || this.#bytes > clientLimits.scriptCacheBytesMax;
      if (!isFull) break;
      this.#scripts.delete(oldest.sha);
      this.#bytes -= oldest.source.length;
    }
    return script;
  }

  /** Looks up a script, and marks it as most recently used. */
  find(sha: string): Script | undefined {
    const script = this.#scripts.get(sha);
    if (script === undefined) return undefined;
    this.#scripts.delete(sha);
    this.#scripts.set(sha, script);
    return script;
  }

  has(sha: string): boolean {
    return this.#scripts.has(sha);
  }

  clear(): void {
    this.#scripts.clear();
    this.#bytes = 0;
  }
}
