/**
 * The interface that a node offers to its frontends (HTTP, Redis) and to operators. It joins the roles that the node's folders define:
 * client operations (requests/api/client-api.ts), and status, membership and maintenance (operator/).
 */

import type { TaskList } from './base/background-task.ts';
import type { CachesApi } from './caches/caches-api.ts';
import type { NodeId } from '../core/config.ts';
import type { MessagesApi } from './pubsub/message-exchange.ts';
import type { MasterApi } from './master/master-tracker.ts';
import type { UpdateOutcome, UpdateRequest, MultiKeyUpdateRequest } from './requests/api/update-request.ts';
import type { DeleteRequest, PutRequest, WriteOutcome } from './requests/api/request-outcomes.ts';
import type { SiblingsApi } from './requests/api/siblings-api.ts';
import type { WorkersApi } from './workers/worker-requests.ts';
import type { ClockApi, KeyValueApi, UpdateApi, AdmissionApi } from './requests/api/client-api.ts';
import type { MembersApi } from './operator/members-api.ts';
import type { StatusApi } from './operator/status-api.ts';
import type { OperatorApi, LocalInspection } from './operator/operator-api.ts';

/** All roles of a node. A caller that needs only one role depends on that role's interface. */
export interface NodeApi extends ClockApi, KeyValueApi, UpdateApi, AdmissionApi, StatusApi {
  /** The background tasks of this node's process. */
  readonly tasks: TaskList;
  readonly id: NodeId;
  readonly incarnation: number;
  readonly members: MembersApi;
  /** False while this node lacks the data of a partition, other than one that an online rebalance is moving to it. */
  readonly isFullyAuthoritative: boolean;
  readonly local: LocalInspection;
  readonly operator: OperatorApi;

  /** Pub/sub. */
  readonly messages: MessagesApi;

  /** Selects the master for Sentinel clients. */
  readonly master: MasterApi;

  /** Forwarding of updates among the workers of this node; undefined if the node has only one worker. */
  readonly workers?: WorkersApi | undefined;

  /** Cache eviction; undefined until `startCaches` sets it. */
  caches: CachesApi | undefined;
}

/** The node as the frontends see it: a write that does not name its client does not compile. */
export interface FrontendNodeApi extends NodeApi {
  readonly siblings: SiblingsApi;
  put(request: PutRequest): Promise<WriteOutcome>;
  delete(request: DeleteRequest): Promise<WriteOutcome>;
  update<Result>(request: UpdateRequest<Result>): Promise<UpdateOutcome<Result>>;
  updateKeys<Result>(request: MultiKeyUpdateRequest<Result>): Promise<UpdateOutcome<Result>>;
}
