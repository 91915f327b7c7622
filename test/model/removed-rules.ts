/**
 * Mutants of the protocol. Each removes or weakens one rule of docs/internals/consensus.md, and names a configuration in which a guarantee
 * then fails. To remove a rule that production code implements, the mutant calls that code with the relevant acceptor state hidden.
 */

import {
  cuts,
  directCommits,
  onePasses,
  parseCut,
  parseDirectCommits,
  parseOnePass,
  parseQuery,
  parseRegister,
  parseTransactions,
  queries,
  registers,
  transactions,
  type CutName,
  type DirectCommitName,
  type OnePassName,
  type QueryName,
  type RegisterName,
  type TransactionName,
} from './configurations.ts';
import { directCommitModel, type DirectCommitRule } from './direct-commit-model.ts';
import { onePassModel, type OnePassRule } from './one-pass-model.ts';
import { readAtomicModel, type ReadAtomicRule } from './read-atomic-model.ts';
import { registerModel } from './register-model.ts';
import { rules, type Quorums, type Rules } from './register-rules.ts';
import { search, type SearchResult } from './search.ts';
import { timestampQueryModel, type QueryRule } from './timestamp-query-model.ts';
import { dotAt } from './timestamps.ts';
import { transactionModel, type TransactionRule } from './transaction-model.ts';
import { withHistory, type Version } from './versions.ts';

/** One removed rule, and the configuration (`in`) that exposes the resulting bug. `fault` begins with the rule's id. */
export type Removal =
  | { readonly fault: string; readonly in: RegisterName; readonly overrides: Partial<Rules> }
  | { readonly fault: string; readonly in: TransactionName; readonly removed: TransactionRule }
  | { readonly fault: string; readonly in: QueryName; readonly queryRule: QueryRule }
  | { readonly fault: string; readonly in: OnePassName; readonly passRule: OnePassRule }
  | { readonly fault: string; readonly in: CutName; readonly cutRule: ReadAtomicRule }
  | { readonly fault: string; readonly in: DirectCommitName; readonly without: DirectCommitRule };

const unpromised = { promised: undefined } as const;
const empty = { stored: undefined } as const;
const neverCrashed = { assumePromisedUpToMs: 0 } as const;

type Judge = Extract<keyof Rules, `judge${string}`> | 'mayProposeFast';
type AcceptorState = Parameters<Rules[Judge]>[0];

function withHiddenState(judge: Judge, hidden: Partial<AcceptorState>): Partial<Rules> {
  const original = rules[judge] as (state: AcceptorState, request: unknown) => unknown;
  return { [judge]: (state: AcceptorState, request: unknown) => original({ ...state, ...hidden }, request) };
}

function withSmallerQuorum(quorum: keyof Quorums): Partial<Rules> {
  return { quorums: (n) => ({ ...rules.quorums(n), [quorum]: rules.quorums(n)[quorum] - 1 }) };
}

/** Returns a copy of the version whose recorded write time is `writtenMs`. */
function writtenAt<Found extends Version | undefined>(version: Found, writtenMs: number): Found | Version {
  return version && withHistory(version, { written: dotAt(writtenMs), valueWritten: undefined });
}

/** Model-checks the removal's configuration with the rule removed. */
export function searchWithout(removal: Removal): SearchResult {
  if ('without' in removal)
    return search(directCommitModel(parseDirectCommits(directCommits[removal.in]), removal.without));
  if ('queryRule' in removal)
    return search(timestampQueryModel(parseQuery(queries[removal.in]), removal.queryRule));
  if ('passRule' in removal)
    return search(onePassModel(parseOnePass(onePasses[removal.in]), removal.passRule));
  if ('cutRule' in removal) return search(readAtomicModel(parseCut(cuts[removal.in]), removal.cutRule));
  return 'overrides' in removal
    ? search(registerModel(parseRegister(registers[removal.in]), removal.overrides))
    : search(transactionModel(parseTransactions(transactions[removal.in]), removal.removed));
}

export const removals: readonly Removal[] = [
  {
    fault: 'A1: a prepare lowers a promise',
    in: 'retry',
    overrides: withHiddenState('judgePrepare', unpromised),
  },
  {
    fault: 'A1: a prepare below the held version is granted',
    in: 'retry',
    overrides: withHiddenState('judgePrepare', empty),
  },
  {
    fault: 'A2: an accept ignores promises',
    in: 'retry',
    overrides: withHiddenState('judgeAccept', unpromised),
  },
  {
    fault: 'A2: an accept below the held version counts',
    in: 'retry',
    overrides: withHiddenState('judgeAccept', empty),
  },
  {
    fault: 'A3: a plain write ignores promises',
    in: 'read',
    overrides: withHiddenState('judgePlainWrite', unpromised),
  },
  {
    fault: 'A3: a plain write ignores consensus versions',
    in: 'read',
    overrides: withHiddenState('judgePlainWrite', empty),
  },
  {
    fault: 'A4: repair ignores promises',
    in: 'retry',
    overrides: withHiddenState('judgeRepair', unpromised),
  },
  {
    fault: 'A4: repair puts a plain version over a consensus version',
    in: 'first update',
    overrides: withHiddenState('judgeRepair', empty),
  },
  {
    fault: 'A5: a write-back below the held version counts',
    in: 'read',
    overrides: { judgeWriteBack: rules.judgeRepair },
  },
  {
    fault: 'A5: a write-back ignores promises',
    in: 'read',
    overrides: withHiddenState('judgeWriteBack', unpromised),
  },

  {
    fault: 'P1: a prepare quorum is one replica smaller',
    in: 'retry',
    overrides: withSmallerQuorum('prepare'),
  },
  {
    fault: 'P1: the base is the version that was written last',
    in: 'retry',
    overrides: {
      isHigher: (version, other) =>
        (version.writtenMs - other.writtenMs || version.wallMs - other.wallMs) > 0,
    },
  },
  {
    fault: 'P2: an accept quorum is one replica smaller',
    in: 'retry',
    overrides: withSmallerQuorum('accept'),
  },
  {
    fault: 'P3: a failed condition is answered after its prepare',
    in: 'conditions',
    overrides: { acceptsRewrites: false },
  },
  { fault: 'P4: a retry does not look for its attempts', in: 'retry', overrides: { fateOf: () => 'never' } },
  {
    fault: 'P4: an attempt that is older than the history is applied again',
    in: 'short history',
    overrides: {
      fateOf: (attempt, round) => (rules.fateOf(attempt, round) === 'took-effect' ? 'took-effect' : 'never'),
    },
  },
  { fault: 'P5: a read does not write back', in: 'read', overrides: { writesBack: false } },

  {
    fault: 'F1: two of five replicas take the fast path',
    in: 'five, fast',
    overrides: { mayUseFastPath: () => true },
  },
  {
    fault: 'F2: the proposer makes no promise to itself',
    in: 'crash',
    overrides: { promisesToItself: false },
  },
  {
    fault: 'F2: the proposer ignores its own promises to others',
    in: 'crash',
    overrides: withHiddenState('mayProposeFast', unpromised),
  },
  {
    fault: 'F3: a fast accept replaces a version that is later than its base',
    in: 'crash',
    overrides: {
      judgeFastAccept: (state, { ballot }) =>
        rules.judgeFastAccept(state, { ballot, base: { ...ballot, actorSum: 0 } }),
    },
  },
  {
    fault: 'F3: a fast accept ignores promises',
    in: 'crash',
    overrides: withHiddenState('judgeFastAccept', unpromised),
  },
  {
    fault: 'F4: the proposer stores its own copy first',
    in: 'crash',
    overrides: { storesOwnCopyLast: false },
  },
  {
    fault: 'F5: prepare and accept ignore lost promises',
    in: 'crash',
    overrides: {
      ...withHiddenState('judgePrepare', neverCrashed),
      ...withHiddenState('judgeAccept', neverCrashed),
    },
  },
  {
    fault: 'F5: a fast accept ignores lost promises',
    in: 'crash',
    overrides: withHiddenState('judgeFastAccept', neverCrashed),
  },
  {
    fault: 'F5: repair ignores lost promises',
    in: 'crash',
    overrides: withHiddenState('judgeRepair', neverCrashed),
  },
  {
    fault: 'F6: the promise over a plain version is only in memory',
    in: 'first update',
    overrides: { promisesOnDisk: () => false },
  },

  { fault: 'Q1: a plain write asks no replica', in: 'query, read', queryRule: 'Q1 query' },
  { fault: 'Q1: the query asks one replica too few', in: 'query, read', queryRule: 'Q1 quorum' },
  {
    fault: 'Q1: a write goes on although its clock cannot pass a version',
    in: 'query, read',
    queryRule: 'Q1 refusal',
  },
  {
    fault: 'Q2: a write that has skipped the query becomes a plain write',
    in: 'query, round',
    queryRule: 'Q2 round',
  },
  { fault: 'Q3: a replica that is being rebuilt counts', in: 'query, lost disk', queryRule: 'Q3 intact' },
  { fault: 'Q3: min(R, W) intact replicas are enough', in: 'query, read one', queryRule: 'Q3 count' },
  {
    fault: 'Q3: all replicas have answered, but the clocks in their replies are ignored',
    in: 'query, two rebuilds',
    queryRule: 'Q3 clock',
  },

  {
    fault: 'W1: a rewrite counts as written at its ballot',
    in: 'hint and rewrite',
    overrides: { rewrite: (round) => writtenAt(rules.rewrite(round), round.ballot.wallMs) },
  },
  {
    fault: 'W1: an update keeps the time at which its base was written',
    in: 'hint and update',
    overrides: {
      update: (round, change) => writtenAt(rules.update(round, change), round.base?.writtenMs ?? 0),
    },
  },
  {
    fault: 'W2: w=1 acknowledges without a hint',
    in: 'hint and rewrite',
    overrides: { hintsBeforeAcknowledging: false },
  },
  {
    fault: 'W3: a hint is deleted once one replica has its write',
    in: 'hint and rewrite',
    overrides: withSmallerQuorum('plain'),
  },
  {
    fault: 'W3: a hint is deleted after the prepare',
    in: 'hint and rewrite',
    overrides: { keepsHintUntilAccepted: false },
  },
  {
    fault: 'W3: the hint of a consensus version replaces a plain hint',
    in: 'hint and rewrite',
    overrides: { keepsHintOverConsensusHint: false },
  },
  {
    fault: 'W4: a late write is never adopted',
    in: 'hint and rewrite',
    overrides: { adopt: ({ base }) => base },
  },
  {
    fault: 'W4: a late write is always adopted',
    in: 'hint and update',
    overrides: { adopt: (round, late) => rules.adopt({ ...round, base: writtenAt(round.base, 0) }, late) },
  },
  {
    fault: 'W4: an adopted write counts as written at the ballot',
    in: 'two hints',
    overrides: {
      adopt: (round, late) => {
        const base = rules.adopt(round, late);
        return base === round.base ? base : writtenAt(base, round.ballot.wallMs);
      },
    },
  },
  {
    fault: 'W4: an adopted write is not in the history',
    in: 'hint and finish',
    overrides: {
      adopt: (round, late) => {
        const { base } = round;
        const adopted = rules.adopt(round, late);
        return adopted && base ? withHistory(adopted, { ...base.history, written: late }, base.dot) : adopted;
      },
    },
  },
  {
    fault: 'W4: the ballot is below the timestamp of the late write',
    in: 'hint and update',
    overrides: { observesHint: false },
  },
  {
    fault: 'W5: a late DEL loses to an EXPIRE',
    in: 'logout',
    overrides: { update: (round, change) => writtenAt(rules.update(round, change), round.ballot.wallMs) },
  },
  {
    fault: 'W5: a late SET wins over an EXPIRE',
    in: 'hint and expiry',
    overrides: {
      update: (round, change) => {
        const version = rules.update(round, change);
        return writtenAt(version, version.valueChangedAt);
      },
    },
  },
  {
    fault: 'W6: a refused write is finished without a look at the history',
    in: 'finish',
    overrides: { fateOfPlainWrite: () => 'never' },
  },
  {
    fault: 'W6: a refused write yields to a later update',
    in: 'finish',
    overrides: {
      fateOfPlainWrite: (write, round) =>
        (round.base?.writtenMs ?? 0) > write.wallMs ? 'took-effect' : rules.fateOfPlainWrite(write, round),
    },
  },

  {
    fault: 'C1: a proposer builds on an evicted version',
    in: 'eviction',
    overrides: { isEvicted: () => false },
  },
  {
    fault: 'C2: a fast accept builds on an evicted version',
    in: 'eviction',
    overrides: withHiddenState('judgeFastAccept', { cutoffMs: 0 }),
  },
  {
    fault: 'C3: an absent key adopts a write from before the cutoff',
    in: 'evicted hint',
    overrides: { adopt: (round, late) => rules.adopt({ ...round, cutoffMs: 0 }, late) },
  },
  {
    fault: 'C3: the rewrite of an absent key forgets the cutoff',
    in: 'evicted hint',
    overrides: {
      rewrite: (round) => (round.base ? rules.rewrite(round) : writtenAt(rules.rewrite(round), 0)),
    },
  },
  {
    fault: 'C3: the fast path rewrites an absent key',
    in: 'absent key',
    overrides: { mayRewriteFast: () => true },
  },
  {
    fault: 'C4: a replay below the cutoff counts toward the quorum',
    in: 'renewal',
    overrides: { isStale: () => false },
  },

  { fault: 'T1: a key that is only read gets no intent', in: 'write skew', removed: 'T1' },
  { fault: 'T2: a transaction commits before all its intents are chosen', in: 'write skew', removed: 'T2' },
  { fault: 'T3: an intent is replaced without an abort', in: 'write skew', removed: 'T3' },
  { fault: 'T4: an abort is removed while its coordinator goes on', in: 'write skew', removed: 'T4' },
  { fault: 'T5: a commit is removed before its intents are resolved', in: 'write skew', removed: 'T5' },
  {
    fault: 'T6: a reader that finds no record takes the before image',
    in: 'snapshot read',
    removed: 'T6 no record',
  },
  {
    fault: 'T6: a reader that finds an abort takes the before image',
    in: 'snapshot read',
    removed: 'T6 abort',
  },
  { fault: 'T7: a reader of two keys reads each once', in: 'snapshot read', removed: 'T7' },
  { fault: 'T8: the peer reads the keys one by one', in: 'pass, updates', passRule: 'T8 one step' },
  { fault: 'T8: the coordinator held other versions before', in: 'pass, updates', passRule: 'T8 before' },
  { fault: 'T8: the coordinator holds other versions afterwards', in: 'pass, updates', passRule: 'T8 after' },
  { fault: 'T8: the two replicas are no quorum', in: 'pass, five', passRule: 'T8 quorum' },
  { fault: 'T8: a version is an intent', in: 'pass, transaction', passRule: 'T8 intent' },
  { fault: 'T9: no later pass checks a chosen version', in: 'cut, chain', cutRule: 'T9 check' },
  { fault: 'T9: only the newest version of a history counts', in: 'cut, update', cutRule: 'T9 ancestors' },
  { fault: 'T9: a short history counts as complete', in: 'cut, short history', cutRule: 'T9 short history' },
  { fault: 'T9: an update forgets the last transaction', in: 'cut, update', cutRule: 'T9 inherited' },

  { fault: 'D1: a node needs no grant', in: 'direct, two coordinators', without: 'D1 grant' },
  {
    fault: 'D1: a node that grants keeps a grant that is on its way',
    in: 'direct, two coordinators',
    without: 'D1 crossed grants',
  },
  { fault: 'D2: a crash loses the entry', in: 'direct, crash', without: 'D2' },
  { fault: 'D3: the coordinator votes on held keys', in: 'direct, update', without: 'D3 votes' },
  { fault: 'D3: the coordinator answers reads of changed keys', in: 'direct, crash', without: 'D3 reads' },
  { fault: 'D3: a key that is only read is not held', in: 'direct, read key', without: 'D3 read set' },
  { fault: 'D4: a peer accepts some of the versions', in: 'direct, crash', without: 'D4 whole' },
  {
    fault: 'D4: a peer does not check the keys that were only read',
    in: 'direct, read key',
    without: 'D4 read set',
  },
  { fault: 'D5: the first acceptance is acknowledged', in: 'direct, crash', without: 'D5 answer' },
  { fault: 'D5: two acceptances end the hold on reads', in: 'direct, crash', without: 'D5 reads' },
  {
    fault: 'D5: the coordinator stores some of the versions, and keeps the entry',
    in: 'direct, crash',
    without: 'D5 whole',
  },
  { fault: 'D6: a successor does not inherit the trace', in: 'direct, update', without: 'D6' },
  { fault: 'D7: the recovery reads without a promise', in: 'direct, crash', without: 'D7 fence' },
  {
    fault: 'D7: the coordinator makes no promise itself',
    in: 'direct, lost disk',
    without: 'D7 own promise',
  },
  {
    fault: 'D7: one peer is enough although a trace may be lost',
    in: 'direct, lost trace',
    without: 'D7 lost traces',
  },
  {
    fault: 'D8: the coordinator discards its entry on the word of one peer',
    in: 'direct, update',
    without: 'D8 rewrite',
  },
  { fault: 'D8: a peer accepts a part of a rewrite', in: 'direct, crash', without: 'D8 whole' },
  { fault: 'D8: a rewrite replaces an intent without an abort', in: 'direct, intent', without: 'D8 intents' },
  { fault: 'D9: a rebuild copies from a node in doubt', in: 'direct, lost disk', without: 'D9 rebuild' },
  { fault: 'D9: a backup does not wait for a node in doubt', in: 'direct, crash', without: 'D9 backup' },
];
