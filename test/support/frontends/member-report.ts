/** What `status` knows of a healthy member, for tests to vary. */

import type { MemberReport } from '../../../src/cli/output/status-problems.ts';

const ok = { kind: 'ok' } as const;

export function member(id: string, changes: Partial<MemberReport> = {}): MemberReport {
  return {
    id,
    node: id,
    isUp: true,
    state: 'up',
    isLimping: false,
    health: ok,
    readiness: ok,
    storage: {},
    ...changes,
  };
}
