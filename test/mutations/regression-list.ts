/** For each plan in `src/sim/regressions`, how to bring its bug back, and how the simulator then reports it. */

import type { Mutation } from './mutation.ts';
import { mutations } from './mutation-list.ts';

export interface Regression {
  /** The name of the scenario file, without its extension. */
  readonly name: string;
  /** The names of the mutations that together remove the fix. */
  readonly mutants: readonly string[];
  /** The simulator's name for the guarantee that the bug breaks. */
  readonly guarantee: string;
}

export const regressions: readonly Regression[] = [
  {
    name: 'adopted-without-pages',
    mutants: ['adopted-collection-keeps-its-tree'],
    guarantee: 'requests-reach-their-home',
  },
  {
    name: 'damaged-version-nobody-else-has',
    mutants: ['unacknowledged-damage-gives-way'],
    guarantee: 'replicas-converge',
  },
  {
    name: 'expire-revived-a-session',
    mutants: [
      'expire-follows-its-value',
      'expiry-update-yields-to-unseen-writes',
      'former-home-waits-for-reconciliation',
      'reconciliation-fetches-older-versions',
    ],
    guarantee: 'deletes-stay',
  },
  {
    name: 'handed-over-and-never-synced',
    mutants: ['handed-over-synced', 'late-acknowledgement-not-synced'],
    guarantee: 'acknowledged-writes-survive',
  },
  {
    name: 'hint-as-strict-evidence',
    mutants: ['strict-reads-owners'],
    guarantee: 'reads-never-go-back',
  },
  {
    name: 'hint-lost-to-the-former-home',
    mutants: ['region-hints-replace-adopted-values'],
    guarantee: 'taken-homes-lose-nothing',
  },
  {
    name: 'hint-of-an-evicted-collection',
    mutants: ['evicted-trees-are-not-fetched', 'undeliverable-consensus-hints-go'],
    guarantee: 'outages-leave-nothing-behind',
  },
  {
    name: 'late-write-lost-to-a-rewrite',
    mutants: ['replay-adopted', 'replay-rewrites-keep-written'],
    guarantee: 'only-later-writes-win',
  },
  {
    name: 'lock-ended-by-a-faster-clock',
    mutants: ['expiry-by-earliest-time', 'ttl-from-latest-time'],
    guarantee: 'locks-exclude',
  },
  {
    name: 'merge-revived-a-cache-key',
    mutants: ['merge-respects-cutoffs'],
    guarantee: 'deletes-stay',
  },
  {
    name: 'read-error-doubted-for-ever',
    mutants: ['unreadable-looked-at-again', 'doubted-by-others-cleared', 'winner-looked-at-again'],
    guarantee: 'everything-is-served',
  },
  {
    name: 'renewal-revived-a-deleted-key',
    mutants: ['replay-renewal-is-a-rewrite'],
    guarantee: 'only-later-writes-win',
  },
  {
    name: 'transaction-before-groups',
    mutants: ['disabled-group-aborts-the-transaction', 'store-errors-abort-the-transaction'],
    guarantee: 'only-later-writes-win',
  },
  {
    name: 'transaction-committed-in-part',
    mutants: ['store-errors-abort-the-transaction'],
    guarantee: 'all-or-nothing',
  },
  {
    name: 'unsynced-tail-believed',
    mutants: ['recovery-rewrites-tail'],
    guarantee: 'restarts-are-let-in',
  },
];

/** The path is relative to the repository root. */
export function scenarioFileOf({ name }: Regression): string {
  return `src/sim/regressions/${name}.json`;
}

export function mutantsOf({ mutants }: Regression): readonly Mutation[] {
  return mutations.filter(({ name }) => mutants.includes(name));
}
