import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { placementFor } from '../../../test/support/core/placement-for.ts';
import { createConfig, silentCounters } from '../../../test/support/node/replica-harness.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { formatTreeName } from '../../core/btree/tree-name.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import type { NodeId } from '../../core/config.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { PageStore } from '../../storage/pages/page-store.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { PeerSuspicion } from '../peers/liveness/peer-suspicion.ts';
import { PageExchange } from './page-exchange.ts';

test('a page that this node was just storing is found without waiting for a silent replica', async () => {
  const config = createConfig({ n: 3, r: 2, w: 2 });
  const clock = new ManualClock();
  const id = new Uint8Array(14);
  const dot = { wallMs: 1, counter: 0, actor: 'n2.abcdef' };
  const page = encodeRecord({ key: id, dot, value: Uint8Array.of(1) }, crc32, murmur3);
  const localPages: StoredRecord[] = [];
  const pageStore: Pick<PageStore, 'get'> = { get: () => localPages[0] };
  // The proposer, n2, stores its own copy only after this node has accepted the version.
  const rpc: Pick<NodeContext['rpc'], 'callOne'> = {
    callOne: (peer) =>
      peer === 'n2' ? Promise.resolve({ kind: 'pages', records: [] }) : new Promise(() => undefined),
  };
  const exchange = new PageExchange({
    ...{ config, clock, placement: placementFor(config), checksum: crc32, observer: silentCounters() },
    suspicion: new PeerSuspicion({ peers: ['n2', 'n3'] as NodeId[], onChange: () => undefined }),
    rpc: rpc as NodeContext['rpc'],
    pageStore: pageStore as PageStore,
    isUp: () => true,
    removed: [],
  });
  let found: readonly StoredRecord[] | undefined;
  void exchange.fetch(formatTreeName(page.token, id.subarray(0, 12)), [id]).then((pages) => (found = pages));
  await setImmediate();
  localPages.push(page);
  for (let count = 0; count < 2; count++) {
    clock.advance(200);
    await setImmediate();
  }
  assert.deepEqual(found, [page]);
});
