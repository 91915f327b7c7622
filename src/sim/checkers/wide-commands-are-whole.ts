/**
 * Guarantee: no read sees a command on many keys in part, a refused command has changed nothing, and an acknowledged one stays until
 * another replaces it.
 *
 * This is read atomicity (Bailis et al., "Scalable Atomic Visibility with RAMP Transactions", 2014) with fresh reads. It demands no snapshot,
 * because `MGET` guarantees none. Quorums must be strict majorities.
 */

import {
  describeWideRequest,
  type KeySet,
  type Observed,
  type WideRequest,
} from '../clients/wide-commands/wide-history.ts';
import type { Violation } from './violation.ts';

/** The state before the first write. Its id is that of no request. */
const initialState = { id: 0, kind: 'delete', keySets: [], endMicros: -1, outcome: 'acknowledged' } as const;

type Source = Pick<WideRequest, 'id' | 'kind' | 'keySets' | 'endMicros' | 'outcome'>;

export function checkWideCommandsAreWhole(requests: readonly WideRequest[]): Violation[] {
  const writes = requests.filter(({ kind }) => kind !== 'read');
  return requests.flatMap((read) =>
    [...read.observed.keys()].flatMap((keySet) => {
      const problem = findProblem(read, keySet, writes);
      if (problem === undefined) return [];
      const message = `${describeWideRequest(read)} found in ${keySet.name} ${problem}`;
      return { guarantee: 'wide-commands-are-whole', key: keySet.keys[0], message };
    }),
  );
}

function findProblem(
  read: WideRequest,
  keySet: KeySet,
  allWrites: readonly WideRequest[],
): string | undefined {
  const [observed = NaN, ...others] = read.observed.get(keySet) ?? [];
  const describe = (found: Observed): string => {
    if (typeof found === 'string') return `${found} keys`;
    const write = allWrites.find(({ id }) => id === found);
    return write === undefined ? 'a value of no write' : describeWideRequest(write);
  };
  if (others.length > 0) return `a mix of ${[observed, ...others].map(describe).join(' and ')}`;
  const writes = allWrites.filter(
    ({ keySets, outcome, startMicros }) =>
      keySets.includes(keySet) && outcome !== 'refused' && startMicros <= read.endMicros,
  );
  const sources = [initialState, ...writes].filter((write) => canExplain(write, observed));
  if (sources.length === 0) return `${describe(observed)}, which cannot have been there`;
  const missed = sources.map((source) => writes.find((write) => mustHide(write, source, read)));
  const lastMissed = missed.at(-1);
  if (lastMissed === undefined || missed.includes(undefined)) return undefined;
  return `${describe(observed)}, and so missed ${describeWideRequest(lastMissed)}`;
}

function canExplain({ id, kind }: Source, observed: Observed): boolean {
  if (observed === 'absent') return kind === 'delete';
  return kind === 'set' && (observed === 'present' || observed === id);
}

/** Whether `read` must see `write`, and `write` is later than `source`. Both wrote the key set in question. */
function mustHide(write: WideRequest, source: Source, read: WideRequest): boolean {
  if (write.id === source.id) return false;
  const seenIn = write.keySets.filter((keySet) => read.observed.get(keySet)?.includes(write.id) === true);
  if (seenIn.some((keySet) => source.keySets.includes(keySet))) return true;
  return (seenIn.length > 0 || precedes(write, read)) && precedes(source, write);
}

/** A write with an unknown outcome precedes nothing, since it may still take effect later. */
function precedes(earlier: Source, later: WideRequest): boolean {
  return earlier.outcome === 'acknowledged' && earlier.endMicros < later.startMicros;
}
