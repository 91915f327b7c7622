/** Wraps a `MemoryNode` so that it stores some of its keys in key groups. */

import { GroupKeys } from '../../../src/core/groups/group-keys.ts';
import { GroupedKeys } from '../../../src/node/groups/grouped-keys.ts';
import { keyBytes } from '../../../src/core/record/key-bytes.ts';
import { murmur3 } from '../../../src/core/ring/partitioner.ts';
import type { FrontendNodeApi, NodeApi } from '../../../src/node/node-api.ts';
import { toMultiKeyRequest } from '../../../src/node/requests/api/update-request.ts';
import { createDelete, createRead, createWrite } from '../../../src/node/requests/api/client-request.ts';
import { idleGroupOptions, noLocalKnowledge, type MemoryNode } from './memory-node.ts';

export function withGroups(node: MemoryNode, names: readonly string[]): NodeApi {
  const grouped = new GroupedKeys({
    ...idleGroupOptions,
    partitioner: murmur3,
    records: {
      ...noLocalKnowledge,
      requests: node.requests,
      updateRecords: (request) => node.changeRecords(request),
      runWideRead: (_work, _command, read) => read(),
      scan: (request) => node.scan(request),
      watch: (...watch) => node.watch(...watch),
      wallNow: () => node.wallNow(),
      pagesOf: (record) => node.pagesOfRecord(record),
    },
    keys: new GroupKeys(node.siblings.keys, names),
    config: () => ({ quorum: node.ring().quorum, quorumMode: 'strict', members: [], valueBytesMax: 1 << 20 }),
  });
  const { requests } = grouped;
  const overrides: Partial<FrontendNodeApi> = {
    requests: {
      get: (reads) => requests.get(reads),
      put: (writes) => requests.put(writes),
      flushAfter: (work) => node.requests.flushAfter(work),
    },
    get: (request) => new Promise((resolve) => requests.get([createRead(murmur3, request, resolve)])),
    put: (request) => new Promise((resolve) => requests.put([createWrite(murmur3, request, resolve)])),
    delete: (request) => new Promise((resolve) => requests.put([createDelete(murmur3, request, resolve)])),
    update: (request) => grouped.updateKeys(toMultiKeyRequest(request)),
    updateKeys: (request) => grouped.updateKeys(request),
    readSnapshot: (request) => grouped.readSnapshot(request),
    readRange: (request) => grouped.readRange(request),
    groupOf: (key) => grouped.groupOf(keyBytes(key)),
    scan: (request) => grouped.scan(request),
    countKeys: (request) => node.countListedKeys(grouped, request),
    watch: (...watch) => grouped.watch(...watch),
  };
  const proxy = new Proxy<FrontendNodeApi>(node, {
    get: (_, name): unknown => {
      if (Object.hasOwn(overrides, name)) return Reflect.get(overrides, name) as unknown;
      const value: unknown = Reflect.get(node, name, node);
      return typeof value === 'function' ? (value.bind(node) as unknown) : value;
    },
  });
  return proxy;
}
