/** Groups slow requests by their command and the prefix of their first key, for the Slow tab. */

import { remediesByReason } from '../src/diagnosis/remedies.ts';
import type { Finding } from '../src/api/traffic-schemas.ts';
import type { RecentRequest } from './cluster-snapshot.ts';
import { toName } from './key-names.ts';

export interface SlowGroup {
  /** The command and a pattern of its keys, such as `GET cart:*`. */
  readonly name: string;
  readonly requests: readonly RecentRequest[];
  readonly slowestMs: number;
  /** The reason and the cause that account for most time. Each is empty if unknown. */
  readonly reason: string;
  readonly cause: string;
  readonly remedy: string;
}

/** A database, and up to two segments. A second segment with a digit is taken for an id. */
const prefixPattern = /^(?:@db\d+\/)?(?:[^:/]*[:/](?:[^:/\d]*[:/])?)?/;
const remedies: ReadonlyMap<string, string> = new Map(Object.entries(remediesByReason));

/** Returns the groups that took most time first. For the keys of a proposed key group, that proposal is the remedy. */
export function groupSlowRequests(
  slow: readonly RecentRequest[],
  findings: readonly Finding[] = [],
): readonly SlowGroup[] {
  return rankBy(slow, nameGroup).map(([name, requests]) => {
    const reason = rankBy(requests, (request) => request.reason ?? '')[0]?.[0] ?? '';
    const keys = requests.map(({ key = '' }) => key.replace(/^@db\d+\//, ''));
    const proposed = findings
      .flatMap(({ prefixes = [] }) => prefixes)
      .find((prefix) => keys.every((key) => key.startsWith(prefix)));
    return {
      name,
      requests,
      slowestMs: Math.max(...requests.map((request) => request.took_ms)),
      reason,
      cause: rankBy(requests, ({ cause }) => cause)[0]?.[0] ?? '',
      remedy:
        proposed === undefined
          ? (remedies.get(reason) ?? '')
          : `See the proposal above of a key group for “${proposed}”.`,
    };
  });
}

function nameGroup(request: RecentRequest): string {
  const [command = '', target = ''] = request.request.split(' ', 2);
  if (request.key !== undefined || request.key_base64 !== undefined)
    return `${command.toUpperCase()} ${prefixPattern.exec(toName(request))?.[0] ?? ''}*`;
  const path = /^\/[^?]*/.exec(target)?.[0] ?? '';
  return `${command.toUpperCase()} ${path}`.trim();
}

function rankBy(
  requests: readonly RecentRequest[],
  classify: (request: RecentRequest) => string,
): readonly (readonly [name: string, requests: readonly RecentRequest[]])[] {
  const classes = new Map(requests.map((request): [string, RecentRequest[]] => [classify(request), []]));
  for (const request of requests) classes.get(classify(request))?.push(request);
  const sumMs = (members: readonly RecentRequest[]): number =>
    members.reduce((sum, request) => sum + request.took_ms, 0);
  return [...classes].sort(([, left], [, right]) => sumMs(right) - sumMs(left));
}
