/** A node's history of recent requests and key activity, shared by the HTTP and Redis frontends. */

import type { NodeApi } from '../../replica/node-api.ts';
import { KeyActivity } from './key-activity.ts';
import { RecentRequests } from './recent-requests.ts';

export interface RequestHistory {
  readonly recent: RecentRequests;
  readonly activity: KeyActivity;
}

export function createRequestHistory(node: NodeApi, wallNow = (): number => node.wallNow()): RequestHistory {
  return { recent: new RecentRequests(node, wallNow), activity: new KeyActivity(wallNow) };
}
