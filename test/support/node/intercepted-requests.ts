/** Records the requests that a node receives, and lets a test answer them in the node's place, with outcomes that need a faulty cluster. */

import { equalBytes } from '../../../src/core/bytes/bytes.ts';
import { keyView } from '../../../src/core/record/key-bytes.ts';
import type { NodeApi } from '../../../src/node/node-api.ts';
import type { KeyRequest, ReadRequest, WriteRequest } from '../../../src/node/requests/api/client-request.ts';
import type {
  PutRequest,
  ReadOutcome,
  ScanOutcome,
  WriteOutcome,
} from '../../../src/node/requests/api/request-outcomes.ts';
import type { MultiKeyUpdateRequest, UpdateOutcome } from '../../../src/node/requests/api/update-request.ts';

const settingKey = Buffer.from('@db0/notify-keyspace-events');

/** The outcome of a read that fails to reach its quorum. */
export const quorumNotMet = {
  kind: 'unavailable',
  code: 'QUORUM_NOT_MET',
  message: 'No.',
  answered: 1,
  required: 2,
} as const;

export interface InterceptedRequests {
  /** The requests received, in order of arrival. `puts` has no deletes, and `gets` has one entry for each key of a snapshot. */
  readonly puts: PutRequest[];
  readonly gets: KeyRequest[];
  readonly updates: MultiKeyUpdateRequest<unknown>[];
  /** The number of requests in each batch of reads or writes. */
  readonly batchSizes: number[];
  /** The watches that have not been cancelled, each with the name of its key. */
  readonly watchers: Set<{ readonly name: string }>;
  /** If set, these answer plain writes, reads, atomic updates and scans. Of a snapshot, `read` can only delay or fail the keys. */
  write?: ((request: PutRequest) => Promise<WriteOutcome>) | undefined;
  read?: ((request: KeyRequest) => Promise<ReadOutcome>) | undefined;
  updateOverride?: (() => Promise<UpdateOutcome<never>>) | undefined;
  scanOverride?: (() => Promise<ScanOutcome>) | undefined;
}

/** The Redis frontend reads and watches this key in the background, which is no request of a test. */
function isSettingKey(key: Uint8Array): boolean {
  return equalBytes(key, settingKey);
}

type InterceptedNode = NodeApi & InterceptedRequests;

/** Wraps the node's methods in place. */
export function interceptRequests(api: NodeApi): InterceptedNode {
  const logs = { puts: [], gets: [], updates: [], batchSizes: [], watchers: new Set<never>() };
  const node: InterceptedNode = Object.assign(api, logs);
  interceptWrites(node);
  interceptReads(node);
  interceptUpdates(node);
  const [scan, watch] = [node.scan.bind(node), node.watch.bind(node)];
  node.scan = (request) => node.scanOverride?.() ?? scan(request);
  node.watch = (key, ...rest) => {
    if (isSettingKey(key)) return watch(key, ...rest);
    const watcher = { name: Buffer.from(key).toString('latin1') };
    node.watchers.add(watcher);
    const cancel = watch(key, ...rest);
    return () => {
      node.watchers.delete(watcher);
      cancel();
    };
  };
  return node;
}

function interceptWrites(node: InterceptedNode): void {
  const put = node.requests.put.bind(node.requests);
  const isPassedOn = (write: WriteRequest): boolean => {
    const { client, value, contentType, expiresAtMs } = write;
    const request = { ...write.options, key: keyView(write), client, value, contentType, expiresAtMs };
    if (write.tombstone !== true) node.puts.push(request);
    const answer = node.write?.(request).then((outcome) => write.onOutcome(outcome));
    return answer === undefined;
  };
  node.requests.put = (writes) => {
    node.batchSizes.push(writes.length);
    put(writes.filter(isPassedOn));
  };
}

function interceptReads(node: InterceptedNode): void {
  const [get, readSnapshot] = [node.requests.get.bind(node.requests), node.readSnapshot.bind(node)];
  const intercept = (request: KeyRequest): Promise<ReadOutcome> | undefined => {
    node.gets.push(request);
    return node.read?.(request);
  };
  const isPassedOn = (read: ReadRequest): boolean => {
    const request = { ...read.options, key: keyView(read), client: read.client };
    return intercept(request)?.then((outcome) => read.onOutcome(outcome)) === undefined;
  };
  node.requests.get = (reads) => {
    if (reads.every((read) => isSettingKey(keyView(read)))) return get(reads);
    node.batchSizes.push(reads.length);
    get(reads.filter(isPassedOn));
  };
  node.readSnapshot = async (request) => {
    const keys = [request.key, ...(request.keys ?? [])];
    const outcomes = await Promise.all(keys.flatMap((key) => intercept({ ...request, key }) ?? []));
    return outcomes.find((outcome) => outcome.kind === 'unavailable') ?? (await readSnapshot(request));
  };
}

/** An uncontended node calls a change function once. Here its first result is discarded, as after a failed round, to expose side effects. */
function interceptUpdates(node: InterceptedNode): void {
  const updateKeys = node.updateKeys.bind(node);
  node.updateKeys = (request) => {
    node.updates.push({ client: undefined, ...request });
    let isRepeated = false;
    const decide: typeof request.decide = (...input) => {
      const decision = request.decide(...input);
      if (isRepeated || decision === 'unfinished') return decision;
      isRepeated = true;
      return request.decide(...input);
    };
    return node.updateOverride?.() ?? updateKeys({ ...request, decide });
  };
}
