/**
 * The model configurations that the test searches exhaustively. `check.ts` accepts larger configurations in the same notation.
 *
 * A register (single-key) configuration lists the number of replicas, their initial version (`nothing`, `plain` for a last-write-wins
 * write, or `consensus`), any of the flags `crashes`, `evicts`, `sharesHintSlot` and `forgetsHistory`, and the clients. Each client is a
 * command followed by options:
 *
 *   +round  run one full Paxos round; repeat the option to allow a retry
 *   +fast   begin on the fast path
 *   +hint   store a hint, whose holder may run one round; repeat the option to allow two rounds
 *
 * A transaction configuration lists, for each client, the keys that it reads, a colon, and the subset of those keys that it writes.
 *
 * A configuration of direct commits begins with `direct`. It lists one or two transactions, the commands of one more client, and the word
 * `crash`, `lostDisk`, `repair` or `rewrite` for each time that this may happen.
 *
 * A configuration of the timestamp query begins with `query` and N/R/W. It lists the clients (`SET`, `SET+round` or `GET`), `lostDisk`
 * for each disk that may be lost, and `rebuilding` for each replica that lost its disk earlier.
 *
 * A read of several keys begins with `pass` and the number of replicas (T8), or with `cut` (T9). It lists the keys of each writer. After `cut`,
 * each `rewrite` allows one rewrite, and `shortHistory` keeps only one ancestor.
 */

import { ancestorsMax } from '../../src/core/record/history.ts';
import { directCommitModel, type DirectCommitConfiguration } from './direct-commit-model.ts';
import { onePassModel, type OnePassConfiguration } from './one-pass-model.ts';
import { readAtomicModel, type ReadAtomicConfiguration } from './read-atomic-model.ts';
import { registerModel } from './register-model.ts';
import type { Client, Command, Configuration } from './register-state.ts';
import { search, type SearchResult } from './search.ts';
import { timestampQueryModel, type QueryConfiguration } from './timestamp-query-model.ts';
import { actorsMax, roundsMax } from './timestamps.ts';
import { transactionModel, type TransactionClient } from './transaction-model.ts';

export const registers = {
  retry: '3 consensus INCR+round+round INCR+round',
  conditions: '3 consensus INCR+round REWRITE+round REWRITE+round',
  'short history': '3 consensus forgetsHistory INCR+round+round INCR+round',
  read: '3 plain SET INCR+round GET',
  'new key': '3 nothing crashes SET INCR+fast+round GET',
  crash: '3 consensus crashes INCR+fast INCR+fast+round',
  'first update': '3 plain crashes INCR+round INCR+fast SET',
  finish: '3 plain SET+round INCR+round',
  'two finishes': '3 plain SET+round DEL+round',
  'hint and rewrite': '3 plain SET+hint REWRITE+round',
  'hint and update': '3 plain SET+hint INCR+round',
  'hint and crash': '3 plain crashes SET+hint INCR+fast+round',
  'hint and finish': '3 consensus SET+hint+round INCR+round',
  'hint and expiry': '3 plain SET+hint EXPIRE+round',
  'two hints': '3 consensus SET+hint SET+hint',
  logout: '3 plain DEL+hint EXPIRE+round+round',
  'sliding expiry': '3 consensus DEL+hint EXPIRE+round EXPIRE+fast',
  'logout and rewrite': '3 consensus DEL+hint EXPIRE+fast REWRITE+fast',
  'finished logout': '3 consensus DEL+hint+round EXPIRE+round',
  'logout and login': '3 consensus sharesHintSlot DEL+hint SET+hint EXPIRE+round',
  eviction: '3 plain evicts DEL INCR+fast+round',
  'evicted hint': '3 consensus evicts SET+hint REWRITE+round',
  renewal: '3 plain evicts DEL+hint REWRITE+round',
  'absent key': '3 nothing evicts SET+hint REWRITE+fast',
  'five, fast': '5 consensus INCR+fast+round INCR+fast+round',
  'five, hint': '5 plain SET+hint REWRITE+round',
} as const;

export const transactions = {
  'write skew': 'xy:x xy:y x:x',
  'snapshot read': 'xy:xy x:x xy:',
} as const;

export const directCommits = {
  'direct, crash': 'direct xy:xy GET GET rewrite crash',
  'direct, lost disk': 'direct xy:xy GET GET rewrite lostDisk',
  'direct, read key': 'direct xy:x APPEND GET',
  'direct, update': 'direct xy:xy APPEND rewrite repair',
  'direct, two rewrites': 'direct xy:xy GET rewrite rewrite',
  'direct, plain write': 'direct xy:xy SET GET rewrite',
  'direct, intent': 'direct xy:xy MULTI GET rewrite',
  'direct, lost trace': 'direct xy:xy FORGET rewrite',
  'direct, two coordinators': 'direct xy:xy xy:x GET rewrite',
} as const;

export const queries = {
  'query, read': 'query 3/2/2 SET SET GET',
  'query, lost disk': 'query 3/2/2 SET SET lostDisk',
  'query, two rebuilds': 'query 3/2/2 SET SET rebuilding rebuilding',
  'query, round': 'query 3/2/2 SET SET SET+round',
  'query, read one': 'query 3/1/3 SET SET GET',
  'query, five': 'query 5/3/3 SET SET lostDisk',
} as const;

export const onePasses = {
  'pass, updates': 'pass 3 x y',
  'pass, transaction': 'pass 3 xy',
  'pass, five': 'pass 5 x y',
} as const;

export const cuts = {
  'cut, chain': 'cut xy yz',
  'cut, update': 'cut xy xy x',
  'cut, rewrite': 'cut xy xy rewrite',
  'cut, short history': 'cut xy x x shortHistory',
} as const;

/** The configurations that the test searches exhaustively. */
export const allConfigurations: readonly string[] = [
  registers,
  queries,
  transactions,
  onePasses,
  cuts,
  directCommits,
].flatMap((group) => Object.values(group));

/** Too large for an exhaustive search, so the test takes random walks through it. */
export const allDirectCommitFaults =
  'direct xy:xy xy:x SET MULTI APPEND GET GET GET rewrite rewrite crash lostDisk repair';

export type DirectCommitName = keyof typeof directCommits;
export type QueryName = keyof typeof queries;
export type OnePassName = keyof typeof onePasses;
export type CutName = keyof typeof cuts;
export type RegisterName = keyof typeof registers;
export type TransactionName = keyof typeof transactions;

/** Model-checks a configuration with all protocol rules in place. */
export function searchConfiguration(text: string): SearchResult {
  if (text.startsWith('direct ')) return search(directCommitModel(parseDirectCommits(text)));
  if (text.startsWith('query ')) return search(timestampQueryModel(parseQuery(text)));
  if (text.startsWith('pass ')) return search(onePassModel(parseOnePass(text)));
  if (text.startsWith('cut ')) return search(readAtomicModel(parseCut(text)));
  return text.includes(':')
    ? search(transactionModel(parseTransactions(text)))
    : search(registerModel(parseRegister(text)));
}

const initials = ['nothing', 'plain', 'consensus'] as const;
const flags = ['crashes', 'evicts', 'sharesHintSlot', 'forgetsHistory'] as const;

/** Parses a register configuration. Throws if the text is invalid. */
export function parseRegister(text: string): Configuration {
  const [replicas = '', first, ...args] = text.split(' ');
  const initial = initials.find((each) => each === first);
  if (!/^[1-9]$/.test(replicas) || initial === undefined)
    throw new Error(`"${text}" must begin with 1 to 9 replicas and one of ${initials.join(', ')}`);
  const set = flags.filter((flag) => args.includes(flag));
  const clients = args.filter((arg) => !set.some((flag) => flag === arg)).map(parseClient);
  if (clients.length + clients.filter(({ holderRounds }) => holderRounds !== undefined).length > actorsMax)
    throw new Error(`a configuration has at most ${actorsMax} clients and hints`);
  // The model does not cover reads while replicas have different eviction cutoffs.
  if (set.includes('evicts') && clients.some(({ command }) => command === 'GET'))
    throw new Error('GET is not modelled together with eviction');
  return {
    replicas: Number(replicas),
    initial,
    clients,
    ...Object.fromEntries(set.map((flag) => [flag, true])),
  };
}

function parseClient(arg: string): Client {
  const [command, ...options] = arg.split('+');
  const count = (option: string): number => options.filter((each) => each === option).length;
  const isValid = /^((SET|DEL)(\+round|\+hint)*|(INCR|EXPIRE|REWRITE)(\+round|\+fast)+|GET)$/.test(arg);
  if (!isValid || count('round') > roundsMax || count('hint') > roundsMax)
    throw new Error(`"${arg}" is no client`);
  const client = { command: command as Command, rounds: count('round'), isFast: count('fast') > 0 };
  return count('hint') === 0 ? client : { ...client, holderRounds: count('hint') };
}

/** Parses a transaction configuration. Throws if the text is invalid. */
export function parseTransactions(text: string): readonly TransactionClient[] {
  return text.split(' ').map((arg) => {
    if (!/^(x:x?|y:y?|xy:x?y?)$/.test(arg)) throw new Error(`"${arg}" is no transaction`);
    const [reads = '', writes = ''] = arg.split(':');
    return { reads: parseKeys(reads), writes: parseKeys(writes) };
  });
}

const commands = ['GET', 'APPEND', 'SET', 'MULTI', 'FORGET'] as const;

/** Parses a configuration of direct commits. Throws if the text is invalid. */
export function parseDirectCommits(text: string): DirectCommitConfiguration {
  const args = text.split(' ').slice(1);
  const count = (word: string): number => args.filter((arg) => arg === word).length;
  const known = [...commands, 'crash', 'lostDisk', 'repair', 'rewrite'];
  const transactions = parseTransactions(args.filter((arg) => !known.includes(arg)).join(' '));
  if (transactions.length > 2 || count('MULTI') > 1 || count('lostDisk') > 1)
    throw new Error('a configuration has at most two transactions, one MULTI and one lost disk');
  return {
    transactions,
    commands: args.flatMap((arg) => commands.filter((command) => command === arg)),
    budget: { crashes: count('crash'), lostDisks: count('lostDisk'), repairs: count('repair') },
    rewritesMax: count('rewrite'),
  };
}

const queryCommands = ['SET', 'SET+round', 'GET'] as const;

/** Parses a configuration of the timestamp query. Throws if the text is invalid. */
export function parseQuery(text: string): QueryConfiguration {
  if (!/^query [1-9]\/[1-9]\/[1-9]( SET| SET\+round| GET| lostDisk| rebuilding)+$/.test(text))
    throw new Error(`"${text}" is not like "query 3/2/2 SET SET+round GET lostDisk"`);
  const [, sizes = '', ...args] = text.split(' ');
  const [n = 0, r = 0, w = 0] = sizes.split('/').map(Number);
  return {
    quorum: { n, r, w },
    commands: args.flatMap((arg) => queryCommands.filter((command) => command === arg)),
    lostDisks: args.filter((arg) => arg === 'lostDisk').length,
    rebuilding: args.filter((arg) => arg === 'rebuilding').length,
  };
}

/** Parses a configuration of a read in one pass. Throws if the text is invalid. */
export function parseOnePass(text: string): OnePassConfiguration {
  if (!/^pass [2-9]( x| y| xy)+$/.test(text)) throw new Error(`"${text}" is not like "pass 3 x y xy"`);
  const [, replicas, ...writers] = text.split(' ');
  return { replicas: Number(replicas), writers: writers.map(parseKeys) };
}

/** Parses a configuration of a read atomic cut. Throws if the text is invalid. */
export function parseCut(text: string): ReadAtomicConfiguration {
  if (!/^cut( (?=[x-z])x?y?z?)+( rewrite)*( shortHistory)?$/.test(text))
    throw new Error(`"${text}" is not like "cut xy yz x rewrite shortHistory"`);
  const args = text.split(' ');
  return {
    writers: args.filter((arg) => /^[x-z]+$/.test(arg)),
    rewrites: args.filter((arg) => arg === 'rewrite').length,
    ancestorsMax: args.includes('shortHistory') ? 1 : ancestorsMax,
  };
}

function parseKeys(names: string): TransactionClient['reads'] {
  return ([0, 1] as const).filter((key) => names.includes('xy'.charAt(key)));
}
