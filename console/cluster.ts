/** Polls the cluster state and the recent requests every second while the page is visible. */

import { useEffect, useState } from 'preact/hooks';
import type {
  CachesPage,
  ClusterStats,
  RequestsPage,
  UserPage,
} from '../src/frontends/http/console/console-schemas.ts';
import { UnreachableError, fetchJson, ApiError } from './api-client.ts';
import { sleepUntilVisible } from './use-polling.ts';

export type Member = ClusterStats['members'][number];
export type RecentRequest = RequestsPage['failed'][number];

export interface Readiness {
  readonly read: boolean;
  readonly write: boolean;
  readonly message: string;
}

/** The latest cluster state and request lists received from the node. */
export interface ClusterSnapshot {
  /** The cluster state. Undefined before the first reply, or if the user lacks the monitor permission. */
  readonly cluster: ClusterStats | undefined;
  readonly requests: RequestsPage;
  readonly caches: CachesPage['caches'];
  readonly user: UserPage | undefined;
  /** Whether reads and writes are available. Fetched only for users who lack the monitor permission. */
  readonly ready: Readiness | undefined;
  /** Whether the node that served this page is unreachable. */
  readonly isUnreachable: boolean;
  readonly atMs: number;
}

const pollIntervalMs = 1_000;
/** A node that has not replied within this timeout counts as unreachable. */
const timeoutMs = 5_000;
const noRequests: RequestsPage = { failed_last_minute: 0, failed: [], slow: [] };
const emptySnapshot: ClusterSnapshot = {
  cluster: undefined,
  requests: noRequests,
  caches: [],
  user: undefined,
  ready: undefined,
  isUnreachable: false,
  atMs: 0,
};

export function useCluster(): ClusterSnapshot {
  const [snapshot, setSnapshot] = useState(emptySnapshot);
  useEffect(() => {
    let isCancelled = false;
    void (async () => {
      for (let last = emptySnapshot; !isCancelled;) {
        last = await fetchSnapshot(last);
        setSnapshot(last);
        await sleepUntilVisible(pollIntervalMs);
      }
    })();
    return () => {
      isCancelled = true;
    };
  }, []);
  return snapshot;
}

async function fetchSnapshot(last: ClusterSnapshot): Promise<ClusterSnapshot> {
  const init = { signal: AbortSignal.timeout(timeoutMs) };
  try {
    const user = last.user ?? (await fetchJson<UserPage>('user', init));
    const [cluster, requests, { caches }, ready] = await Promise.all([
      user.monitor ? fetchJson<ClusterStats>('debug/cluster', init) : undefined,
      fetchJson<RequestsPage>('debug/requests', init),
      user.monitor ? fetchJson<CachesPage>('debug/persist', init) : { caches: [] },
      user.monitor ? undefined : fetchReadiness(),
    ]);
    return { cluster, requests, caches, user, ready, isUnreachable: false, atMs: Date.now() };
  } catch (error) {
    // The user's permissions have changed, or the user must authenticate again.
    if (error instanceof ApiError && error.status < 500) return { ...last, user: undefined };
    return error instanceof UnreachableError ? { ...last, isUnreachable: true } : last;
  }
}

/** Fetches `/ready`. It calls `fetch` directly because the body is needed even if the status is 503 (no quorum). */
async function fetchReadiness(): Promise<ClusterSnapshot['ready']> {
  try {
    const reply = await fetch('ready', { signal: AbortSignal.timeout(timeoutMs) });
    return (await reply.json()) as ClusterSnapshot['ready'];
  } catch {
    throw new UnreachableError('The node is not responding.');
  }
}
