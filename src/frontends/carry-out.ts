/**
 * Carries out work on the values of keys. Redis' commands, transactions and scripts, clients that wait for a key, and
 * conditional writes over HTTP all reach the store here. Only plain reads and writes that a frontend takes straight from
 * its socket go to the gathering by themselves.
 *
 * The work says once what it makes of the values. Its way says where these come from, and how the result is written.
 */

import type { NodeApi } from '../replica/node-api.ts';
import { PagesBehind, restIsAway, withPages, type LoadedPages } from '../replica/pages/tree-pages.ts';
import {
  heldOf,
  type ChangeOutcome,
  type ChangeTogetherRequest,
  type DecisionOnKeys,
  type HeldKeys,
  type HeldValue,
  type KeysToChange,
} from '../replica/requests/change-request.ts';
import { deleteFor, writeFor, type WriteRequest } from '../replica/requests/client-request.ts';
import {
  newestOf,
  type ReadOutcome,
  type RequestOptions,
  type WriteOutcome,
} from '../replica/requests/request-outcomes.ts';
import { refusalOf } from '../replica/requests/version-check.ts';
import { RequestGathering } from './request-gathering.ts';

export type Way =
  /** The owners agree on the values of all keys, and on their changes. */
  | 'change'
  /** Sees all keys at one moment. */
  | 'read'
  /** Reads one key from R replicas. */
  | 'plain read'
  /** Writes one key to W replicas, without a look at it. */
  | 'plain write'
  /** Reads one key, and deletes it by a plain write that wins over what was read. Siblings count as one value. */
  | 'plain delete'
  /**
   * Reads one key, and writes its value again with another expiry, for keys that each region writes by itself
   * (core/ring/homes.ts). The write is stamped as of some seconds ago, so it replaces no write that comes meanwhile.
   */
  | 'touch'
  /** Sees no value. */
  | 'no key';

export interface Work<Answer> extends Omit<ChangeTogetherRequest<Answer>, 'decide'> {
  readonly way: Way;
  /** A `RepeatedDecision`. On a way for one key it may look up no other. */
  readonly decide: (held: KeysToChange, nowMs: number) => DecisionOnKeys<Answer> | 'unfinished';
  /** For plain reads and writes. */
  readonly options?: RequestOptions | undefined;
  /** Called with the outcome of a plain read, before it is decided on. */
  readonly onRead?: (read: ReadOutcome) => void;
}

/** The outcome of work. That of a plain write has `acknowledged` also where it is unknown. */
export type Outcome<Answer> = ChangeOutcome<Answer> & { readonly acknowledged?: number };

/** The node as a frontend reaches it. */
export interface Store {
  readonly node: NodeApi;
  readonly gathering: RequestGathering;
  /** Wall milliseconds. */
  readonly wallNow: () => number;
  /** Calls `callback` after at least so many milliseconds, 2^31 - 1 at most; returns the function that prevents it. */
  readonly after: (delayMs: number, callback: () => void) => () => void;
}

/** The store of a frontend in a real process. Plain reads and writes go to `requests`. */
export function storeOf(node: NodeApi, wallNow: () => number, requests = node.requests): Store {
  const after: Store['after'] = (delayMs, callback) => {
    // A timer alone keeps no process running.
    const timer = setTimeout(callback, delayMs).unref();
    return () => clearTimeout(timer);
  };
  return { node, gathering: new RequestGathering(requests), wallNow, after };
}

/** An error of `decide` refuses a change, and rejects any other work. */
export function carryOut<Answer>(store: Store, work: Work<Answer>): Promise<Outcome<Answer>> {
  switch (work.way) {
    case 'change':
      return (work.retryOf?.length ?? 0) > 0 ? changeAgain(store, work) : store.node.changeTogether(work);
    case 'read':
      return readTogether(store, work);
    case 'plain write':
    case 'no key':
      return decideAndWrite(store, work, undefined);
    default:
      return readPlainly(store, work);
  }
}

async function changeAgain<Answer>({ node }: Store, work: Work<Answer>): Promise<Outcome<Answer>> {
  let isDecided = false;
  const decide: typeof work.decide = (held, nowMs) => {
    isDecided = true;
    return work.decide(held, nowMs);
  };
  const outcome = await node.changeTogether({ ...work, decide });
  // A refusal that came before the earlier attempts were looked for says nothing about them.
  const isOpen = outcome.kind === 'refused' && !isDecided;
  return isOpen ? { ...outcome, kind: 'unknown', attempts: work.retryOf ?? [] } : outcome;
}

const withoutPages = { kind: 'refused', ...restIsAway } as const;

async function readTogether<Answer>(store: Store, work: Work<Answer>): Promise<Outcome<Answer>> {
  const { key, keys = [], client } = work;
  const read = await store.node.readTogether({ key, keys, client });
  if (read.kind === 'unavailable') return { ...read, kind: 'refused' };
  const decision = await decided(store, work, read);
  return decision === undefined ? withoutPages : withoutWrite(decision);
}

async function readPlainly<Answer>(store: Store, work: Work<Answer>, tries = 2): Promise<Outcome<Answer>> {
  const { way, key, client, options } = work;
  const read = await store.gathering.get({ ...options, key, client });
  work.onRead?.(read);
  if (read.kind === 'unavailable' && !(read.code === 'SIBLINGS' && way === 'plain delete'))
    return { ...read, kind: 'refused' };
  const outcome = await decideAndWrite(store, work, read);
  // Calls to peers end when the members change, and pages of an older version may be gone.
  return outcome === withoutPages && tries > 1 ? await readPlainly(store, work, tries - 1) : outcome;
}

/** Stands for the values of a key that has several. */
const several = {
  value: new Uint8Array(0),
  contentType: '',
  expiresAtMs: 0,
  dot: { wallMs: 0, counter: 0, actor: '' },
};

/** Decides on the result of a plain read, or on nothing, and makes the change by a plain write. */
async function decideAndWrite<Answer>(
  store: Store,
  work: Work<Answer>,
  read: ReadOutcome | undefined,
): Promise<Outcome<Answer>> {
  const version = read?.kind === 'found' ? read.version : undefined;
  const pages = read && store.node.pagesOf(read);
  const value = read?.kind === 'unavailable' ? heldOf(several) : version && heldOf(version, pages?.trees);
  const decision = await decided(store, work, { held: () => value, pages });
  if (decision === undefined) return withoutPages;
  const change = decision.changes[0]?.change;
  if (change === undefined || change.kind === 'keep') return withoutWrite(decision);
  // The write wins over the version that was read, even if clocks are wrong.
  const context = read && newestOf(read)?.dot;
  const request = { context, ...work.options, key: work.key, client: work.client };
  if (change.kind === 'delete') return await written(store, decision, (tell) => deleteFor(request, tell));
  // A value that was read is only touched: it keeps its bytes.
  const content = version ?? change;
  if (!('value' in content) || pages !== undefined) return notPlain;
  const { contentType } = content;
  const put = { value: content.value, contentType, expiresAtMs: change.expiresAtMs, writtenAs: version?.dot };
  return await written(store, decision, (tell) => writeFor({ ...request, ...put }, tell));
}

const notPlain = {
  kind: 'refused',
  code: 'NOT_SUPPORTED',
  message: 'each region writes this key by itself, which a long collection does not allow',
} as const;

function written<Answer>(
  { gathering }: Store,
  { answer }: DecisionOnKeys<Answer>,
  writeOf: (onOutcome: (outcome: WriteOutcome) => void) => WriteRequest,
): Promise<Outcome<Answer>> {
  return new Promise((resolve) => {
    const write = writeOf((outcome) => {
      if (outcome.kind === 'stored') resolve({ ...outcome, kind: 'done', answer });
      else resolve(outcome.kind === 'unknown' ? { ...outcome, attempts: [] } : outcome);
    });
    // The node was asked, so the extent of the write is unknown.
    const onThrown = (error: unknown): void =>
      resolve({ kind: 'unknown', ...refusalOf(error), attempts: [] });
    gathering.write(Object.assign(write, { onThrown }));
  });
}

function withoutWrite<Answer>({ answer }: DecisionOnKeys<Answer>): Outcome<Answer> {
  return { kind: 'done', answer, dot: undefined, acknowledged: 0, required: 0 };
}

/** Decides on values that were read, and lets others run between the parts. Undefined if a page can't be had. */
async function decided<Answer>(
  { wallNow, after }: Store,
  { decide }: Work<Answer>,
  { held, pages }: { readonly held: HeldKeys; readonly pages: LoadedPages | undefined },
): Promise<DecisionOnKeys<Answer> | undefined> {
  let loads = 0;
  const load = (): Promise<boolean> => {
    loads++;
    return pages?.load() ?? Promise.resolve(false);
  };
  const loaded = pages && new PagesBehind(() => pages.isLacking, load);
  const run = (): ReturnType<typeof decide> => {
    // Loaded pages may be of another moment, so a long decision begins anew after them.
    const version = String(loads);
    const now = (key: Uint8Array): HeldValue | undefined => held(key);
    now.keysAfter = held.keysAfter;
    now.versionOf = (): string => version;
    return decide(now, wallNow());
  };
  for (;;) {
    const result = (await withPages(loaded, run))?.result;
    if (result !== 'unfinished') return result;
    await new Promise<void>((resolve) => after(0, resolve));
  }
}
