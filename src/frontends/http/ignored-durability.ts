/** Checks the query of a write to `/redis`. */

import type { NodeApi } from '../../replica/node-api.ts';
import { refuseIgnoredParameters } from './ignored-parameters.ts';

/** Throws `BAD_REQUEST` if the raw query has a parameter that the write would ignore. */
export function refuseIgnoredDurability(query: string, { node }: { node: Pick<NodeApi, 'ring'> }): void {
  const { quorum, quorumMode: mode } = node.ring();
  refuseIgnoredParameters('POST /redis', query, [{ ...quorum, regions: 1, mode }]);
}
