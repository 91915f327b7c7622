/** Polls the cluster state and the recent requests every second while the page is visible. */

import { useEffect, useState } from 'preact/hooks';
import type {
  CachesPage,
  ClusterStats,
  RequestsPage,
  UserPage,
} from '../src/frontends/http/console/console-schemas.ts';
import { Absence, ask, Refusal } from './node.ts';
import { rest } from './reading.ts';

export type Member = ClusterStats['members'][number];
export type NotedRequest = RequestsPage['failed'][number];

export interface Readiness {
  readonly read: boolean;
  readonly write: boolean;
  readonly message: string;
}

/** The latest cluster state and request lists received from the node. */
export interface Seen {
  /** The cluster state. Undefined before the first reply, or if the user lacks the monitor permission. */
  readonly cluster: ClusterStats | undefined;
  readonly requests: RequestsPage;
  readonly caches: CachesPage['caches'];
  readonly person: UserPage | undefined;
  /** Whether reads and writes are available. Fetched only for users who lack the monitor permission. */
  readonly ready: Readiness | undefined;
  /** Whether the node that served this page is unreachable. */
  readonly isAbsent: boolean;
  readonly atMs: number;
}

const everyMs = 1_000;
/** A node that has not replied within this timeout counts as unreachable. */
const answerMs = 5_000;
const nothingNoted: RequestsPage = { failed_last_minute: 0, failed: [], slow: [] };
const nothing: Seen = {
  cluster: undefined,
  requests: nothingNoted,
  caches: [],
  person: undefined,
  ready: undefined,
  isAbsent: false,
  atMs: 0,
};

export function useCluster(): Seen {
  const [seen, setSeen] = useState(nothing);
  useEffect(() => {
    let isOver = false;
    void (async () => {
      for (let last = nothing; !isOver;) {
        last = await look(last);
        setSeen(last);
        await rest(everyMs);
      }
    })();
    return () => {
      isOver = true;
    };
  }, []);
  return seen;
}

async function look(last: Seen): Promise<Seen> {
  const inTime = { signal: AbortSignal.timeout(answerMs) };
  try {
    const person = last.person ?? (await ask<UserPage>('user', inTime));
    const [cluster, requests, { caches }, ready] = await Promise.all([
      person.monitor ? ask<ClusterStats>('debug/cluster', inTime) : undefined,
      ask<RequestsPage>('debug/requests', inTime),
      person.monitor ? ask<CachesPage>('debug/persist', inTime) : { caches: [] },
      person.monitor ? undefined : readiness(),
    ]);
    return { cluster, requests, caches, person, ready, isAbsent: false, atMs: Date.now() };
  } catch (error) {
    // The user's permissions have changed, or the user must authenticate again.
    if (error instanceof Refusal && error.status < 500) return { ...last, person: undefined };
    return error instanceof Absence ? { ...last, isAbsent: true } : last;
  }
}

/** Fetches `/ready`. It calls `fetch` directly because the body is needed even if the status is 503 (no quorum). */
async function readiness(): Promise<Seen['ready']> {
  try {
    const reply = await fetch('ready', { signal: AbortSignal.timeout(answerMs) });
    return (await reply.json()) as Seen['ready'];
  } catch {
    throw new Absence('The node is not responding.');
  }
}
