/**
 * Finds the two-phase transactions that have committed, from the successive versions of the ledgers in one store's log.
 *
 * No single version of a ledger can tell. A commit record is removed once the intents are resolved, and a slow reader may add an abort record
 * after that. And a version that only a minority has accepted may have a commit record that never took effect. So a commit record counts unless
 * the history of the store's next version shows that its version was never chosen.
 */

import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { determineOutcome } from '../../core/record/history.ts';
import { keyToString } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { decodeLedger, type LedgerEntry } from '../../core/transactions/ledger.ts';

interface LedgerVersion {
  readonly dot: Dot;
  /** The ballots of its commit records, by their text. */
  readonly commits: ReadonlyMap<string, Dot>;
}

export class CommitEvidence {
  readonly #isWanted: (entry: LedgerEntry) => boolean;
  readonly #latestVersions = new Map<string, LedgerVersion>();

  constructor(isWanted: (entry: LedgerEntry) => boolean) {
    this.#isWanted = isWanted;
  }

  /** Takes the next version of a ledger, and returns the ballots of the commits that have left the ledger with it. */
  add(ledger: StoredRecord): readonly Dot[] {
    const name = keyToString(ledger);
    const previous = this.#latestVersions.get(name);
    const entries = ledger.tombstone ? [] : decodeLedger(ledger.version.value);
    const wantedEntries = entries.filter((entry) => entry.isCommitted && this.#isWanted(entry));
    const commits = new Map(wantedEntries.map(({ dot }) => [formatDot(dot), dot]));
    this.#latestVersions.set(name, { dot: ledger.version.dot, commits });
    if (previous === undefined || previous.commits.size === 0) return [];
    if (compareDots(previous.dot, ledger) < 0 && determineOutcome(previous.dot, ledger, 0) === 'never')
      return [];
    return [...previous.commits].flatMap(([text, dot]) => (commits.has(text) ? [] : dot));
  }

  /** The ballots of the commits that are still in a ledger. */
  listRemaining(): readonly Dot[] {
    return [...this.#latestVersions.values()].flatMap(({ commits }) => [...commits.values()]);
  }
}
