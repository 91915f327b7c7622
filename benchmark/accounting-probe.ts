/** Preloaded into the node by accounting.ts. Each IPC message selects how much accounting runs, and is answered with the CPU time used. */

import { isMainThread } from 'node:worker_threads';
import { Traffic, type AccountedRequest } from '../src/frontends/recent/traffic.ts';

export type AccountingMode = 'all' | 'no keys' | 'none';

let mode: AccountingMode = 'all';
// oxlint-disable-next-line typescript/unbound-method -- both are called with their instance
const { record, trackKeys } = Traffic.prototype;
Traffic.prototype.record = function (request: AccountedRequest): void {
  if (mode !== 'none') record.call(this, request);
};
Traffic.prototype.trackKeys = function (request: AccountedRequest): void {
  if (mode === 'all') trackKeys.call(this, request);
};

if (isMainThread) {
  process.on('message', (message: AccountingMode) => {
    mode = message;
    const { user, system } = process.cpuUsage();
    process.send?.(user + system);
  });
}
