/**
 * A model of transactions over two keys, x and y. The rules T1 to T7 are in docs/internals/consensus.md, under "Transactions".
 *
 * The register model shows that each key is linearizable, so this model treats a key as one atomic register (`Cell`). A prepare is a read,
 * and an accept succeeds only if no other accept has succeeded since that read. Transaction records change atomically. A coordinator may
 * give up or crash at any step.
 *
 * The invariant is strict serializability: some serial order of the transactions must explain every reply and the current values.
 */

import { isLinearizable, toMask, type Operation } from './linearizable.ts';
import { Fingerprint, type Model, type Step } from './search.ts';

export type TransactionRule = 'T1' | 'T2' | 'T3' | 'T4' | 'T5' | 'T6 abort' | 'T6 no record' | 'T7';

type Key = 0 | 1;
const keyNames = ['x', 'y'] as const;

/** A client's transaction. It appends the client's name to the value of each key that it writes, and returns the values that it read. */
export interface TransactionClient {
  readonly reads: readonly Key[];
  /** The keys to write. If there are none, the client is read-only and runs no Paxos round. */
  readonly writes: readonly Key[];
}

interface Intent {
  readonly clientIndex: number;
  readonly after: string;
}

interface Cell {
  /** The number of successful accepts. */
  readonly version: number;
  /** The key's value. If the key has an intent, this is the value before that transaction (the before image). */
  readonly value: string;
  readonly intent: Intent | undefined;
}

interface Client extends TransactionClient {
  readonly name: string;
  /** Undefined until the transaction begins. See `Operation.after`. */
  readonly after: number | undefined;
  readonly phase: 'reading' | 'writing' | 'committed' | 'ended';
  /** The cells that the client has read, by key. If such a cell has an intent, the client has yet to resolve it. */
  readonly read: readonly (Cell | undefined)[];
  /** A bit mask of the keys that have accepted this client's intents. */
  readonly accepted: number;
  /** A bit mask of the keys that a read-only client must read again, because it found an intent with no recorded commit. */
  readonly rereads: number;
  /** The values that a read-only client saw in its previous pass over the keys. */
  readonly pass: string | undefined;
  readonly answer: string | undefined;
  readonly record: 'committed' | 'aborted' | undefined;
}

interface State {
  readonly cells: readonly [Cell, Cell];
  readonly clients: readonly Client[];
}

export function transactionModel(
  clients: readonly TransactionClient[],
  removed?: TransactionRule,
): Model<State> {
  const cell = { version: 0, value: '0', intent: undefined };
  const idle = {
    after: undefined,
    phase: 'reading',
    read: [undefined, undefined],
    accepted: 0,
    rereads: 0,
  } as const;
  const unanswered = { pass: undefined, answer: undefined, record: undefined };
  return {
    initial: {
      cells: [cell, cell],
      clients: clients.map((client, at) => ({
        ...client,
        ...idle,
        ...unanswered,
        name: String.fromCharCode(97 + at),
      })),
    },
    steps: (state) =>
      state.clients.flatMap((client, at) => new ClientSteps(state, client, at, removed).all()),
    fingerprint,
    violation,
  };
}

class ClientSteps {
  readonly #state: State;
  readonly #client: Client;
  readonly #at: number;
  readonly #removed: TransactionRule | undefined;
  readonly #steps: Step<State>[] = [];

  constructor(state: State, client: Client, at: number, removed: TransactionRule | undefined) {
    this.#state = state;
    this.#client = client;
    this.#at = at;
    this.#removed = removed;
  }

  all(): readonly Step<State>[] {
    const { phase, reads, writes, read } = this.#client;
    if (phase === 'reading') {
      for (const key of reads) {
        const cell = read[key];
        if (cell === undefined) this.#read(key);
        else if (cell.intent !== undefined && writes.length > 0) this.#decideIntent(key, cell, cell.intent);
        else if (cell.intent !== undefined) this.#lookUpIntent(key, cell, cell.intent);
      }
      if (reads.every((key) => read[key] !== undefined && read[key].intent === undefined)) this.#afterReads();
    } else if (phase === 'writing') this.#write();
    else this.#cleanUp();
    return this.#steps;
  }

  #read(key: Key): void {
    const {
      read,
      rereads,
      after = toMask(this.#state.clients, ({ answer }) => answer !== undefined),
    } = this.#client;
    const cell = this.#state.cells[key];
    // T6: if the second read also finds an intent, its before image was the key's value at some time between the two reads.
    const seen = (rereads & (1 << key)) === 0 ? cell : { ...cell, intent: undefined };
    const text = `reads ${keyNames[key]} = ${cell.value}${cell.intent ? ` with an intent for ${cell.intent.after}` : ''}`;
    this.#add(text, { after, read: read.with(key, seen), rereads: rereads & ~(1 << key) });
  }

  /** T3: a proposer aborts an undecided transaction before it builds on the before image. */
  #decideIntent(key: Key, cell: Cell, intent: Intent): void {
    const owner = findIntentOwner(this.#state, intent);
    const record = owner.record ?? (this.#removed === 'T3' ? undefined : 'aborted');
    const resolved = {
      ...cell,
      value: record === 'committed' ? intent.after : cell.value,
      intent: undefined,
    };
    const verb = record === owner.record ? `finds ${record ?? 'no record'} for` : 'aborts';
    const clients = this.#state.clients.with(intent.clientIndex, { ...owner, record });
    const read = this.#client.read.with(key, resolved);
    this.#add(`${verb} ${owner.name}, and takes ${keyNames[key]} = ${resolved.value}`, { read }, { clients });
  }

  /**
   * T6: a reader never aborts a transaction, and trusts a transaction record only if it shows a commit. A committed transaction may have
   * removed its record since the key was read, and a slow proposer may even have written an abort record in its place.
   */
  #lookUpIntent(key: Key, cell: Cell, intent: Intent): void {
    const { name, record } = findIntentOwner(this.#state, intent);
    const { read, rereads } = this.#client;
    const found = `finds ${record ?? 'no record'} for ${name}`;
    if (record === 'committed' || this.#removed === (record === 'aborted' ? 'T6 abort' : 'T6 no record')) {
      const value = record === 'committed' ? intent.after : cell.value;
      const resolved = { ...cell, value, intent: undefined };
      this.#add(`${found}, and takes ${keyNames[key]} = ${value}`, { read: read.with(key, resolved) });
    } else this.#add(found, { read: read.with(key, undefined), rereads: rereads | (1 << key) });
  }

  /** T7: a reader of several keys repeats its reads until two passes agree. */
  #afterReads(): void {
    const { reads, writes, pass } = this.#client;
    const values = valuesRead(this.#client);
    if (writes.length > 0) this.#write();
    else if (reads.length === 1 || pass === values || this.#removed === 'T7')
      this.#add(`is answered ${values}`, { phase: 'ended', answer: values });
    else this.#add('begins another pass', { pass: values, read: [undefined, undefined] });
  }

  #write(): void {
    const { name, reads, writes, read, accepted, record } = this.#client;
    const { cells } = this.#state;
    // T1: every key gets an intent, even a key that is only read.
    const keys = this.#removed === 'T1' ? writes : reads;
    const missing = keys.filter((key) => (accepted & (1 << key)) === 0);
    const answer = valuesRead(this.#client);
    for (const key of missing) {
      const base = read[key];
      if (base?.version !== cells[key].version) continue;
      const after = writes.includes(key) ? base.value + name : base.value;
      if (reads.length === 1) {
        const changed = this.#store(key, after, undefined);
        this.#add(`writes ${keyNames[key]} = ${after}, and is answered`, { phase: 'ended', answer }, changed);
        return;
      }
      const changed = this.#store(key, base.value, { clientIndex: this.#at, after });
      const text = `writes an intent to ${keyNames[key]}: ${base.value} before, ${after} after`;
      this.#add(text, { phase: 'writing', accepted: accepted | (1 << key) }, changed);
    }
    // T2: the transaction commits once all its intents are chosen, unless it was aborted.
    const mayCommit = this.#removed === 'T2' ? accepted !== 0 : missing.length === 0;
    if (mayCommit && record === undefined)
      this.#add(`commits, and is answered ${answer}`, { phase: 'committed', record: 'committed', answer });
    if (accepted !== 0) this.#add('gives up or crashes', { phase: 'ended' });
    // T4: an abort record must be kept until the coordinator has given up.
    if (record === 'aborted' && this.#removed === 'T4')
      this.#add('removes its record', { record: undefined });
  }

  /**
   * Resolves the transaction's intents, as the coordinator (possibly after a restart) or a recovery round would. T5: a commit record must
   * be kept until all intents are resolved.
   */
  #cleanUp(): void {
    const { phase, record } = this.#client;
    const keys = ([0, 1] as const).filter((key) => this.#state.cells[key].intent?.clientIndex === this.#at);
    for (const key of keys) {
      const { value: before, intent } = this.#state.cells[key];
      const value = phase === 'committed' && intent !== undefined ? intent.after : before;
      this.#add(`resolves its intent: ${keyNames[key]} = ${value}`, {}, this.#store(key, value, undefined));
    }
    if (record === 'aborted' || (record === 'committed' && (keys.length === 0 || this.#removed === 'T5')))
      this.#add('removes its record', { record: undefined });
  }

  #store(key: Key, value: string, intent: Intent | undefined): Pick<State, 'cells'> {
    const [x, y] = this.#state.cells;
    const cell = { version: this.#state.cells[key].version + 1, value, intent };
    return { cells: key === 0 ? [cell, y] : [x, cell] };
  }

  #add(text: string, changes: Partial<Client>, others: Partial<State> = {}): void {
    const { cells, clients } = { ...this.#state, ...others };
    const client = { ...(clients[this.#at] ?? this.#client), ...changes };
    this.#steps.push({
      next: { cells, clients: clients.with(this.#at, client) },
      describe: () => `${client.name} ${text}`,
    });
  }
}

function findIntentOwner({ clients }: State, intent: Intent): Client {
  const owner = clients[intent.clientIndex];
  if (owner === undefined) throw new Error('an intent names no client');
  return owner;
}

function valuesRead({ reads, read }: Client): string {
  return reads.map((key) => read[key]?.value).join();
}

function violation(state: State): string | undefined {
  const last = state.cells
    .map(({ value, intent }) =>
      intent && findIntentOwner(state, intent).record === 'committed' ? intent.after : value,
    )
    .join();
  if (isLinearizable(state.clients.map(toOperation), { first: '0,0', last })) return undefined;
  return `no order of the transactions explains their answers and x,y = ${last}`;
}

/** In this model, a transaction commits and replies in the same step, so a transaction without a reply must have no effect. */
function toOperation({ name, reads, writes, after, answer }: Client): Operation | undefined {
  if (after === undefined || answer === undefined) return undefined;
  const apply = (state: string): string | undefined => {
    const values = state.split(',');
    if (reads.map((key) => values[key]).join() !== answer) return undefined;
    return values.map((value, key) => (writes.includes(key as Key) ? value + name : value)).join();
  };
  return { after, isAnswered: true, apply };
}

function fingerprint({ cells, clients }: State): number {
  const hash = new Fingerprint();
  const addCell = ({ value, intent }: Cell): void =>
    void hash
      .addText(value)
      .addText(intent?.after ?? '')
      .add(intent?.clientIndex ?? -1);
  cells.forEach(addCell);
  for (const {
    after = -1,
    phase,
    read,
    accepted,
    rereads,
    pass = '',
    answer = '',
    record = '',
    writes,
  } of clients) {
    hash.add(after).addText(phase).addText(answer).addText(record);
    if (phase === 'committed' || phase === 'ended') continue;
    hash.add(accepted).add(rereads).addText(pass);
    read.forEach((cell, key) => {
      // Instead of the version number, hash only whether an accept based on this read can still succeed.
      hash.add(cell === undefined ? 0 : writes.length > 0 && cell.version === cells[key]?.version ? 1 : 2);
      if (cell !== undefined) addCell(cell);
    });
  }
  return hash.value;
}
