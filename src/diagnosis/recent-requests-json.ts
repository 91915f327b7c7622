/** Formats failed and slow requests: as JSON for `GET /debug/requests`, and as warnings for `mini-dynamo status`. */

import { pluralize } from '../core/text/pluralize.ts';
import type { NodeApi } from '../node/node-api.ts';
import type { User } from '../serving/access/users.ts';
import { toJsonFields } from '../serving/recent/explanation-fields.ts';
import {
  flushDisabledCode,
  recentWindowMs,
  redactSecrets,
  refusalCodes,
  getVisibleArgs,
  type Failure,
  type RecordedRequest,
} from '../serving/recent/recent-requests.ts';
import type { RequestHistory } from '../serving/recent/request-history.ts';
import { toKeyFields, tryDecodeUtf8 } from '../values/json-key.ts';
import type { RequestsPage } from '../api/console-schemas.ts';
import { escapeControls } from '../core/text/quote-text.ts';

const listedRequestsMax = 200;

/** One node's recent requests. A request is listed only if the user may read its keys. */
export function buildRequestsPage(
  node: NodeApi,
  { recent }: RequestHistory,
  user: User | undefined,
): RequestsPage {
  const nowMs = node.wallNow();
  const isVisible = ({ keys, hasMoreKeys }: RecordedRequest): boolean => {
    if (user === undefined) return true;
    if (keys.length === 0) return user.isMonitor && (!hasMoreKeys || user.mayReadAll);
    return hasMoreKeys ? user.mayReadAll : keys.every((key) => user.mayRead(key));
  };
  const failed = recent.failed.filter(isVisible);
  const toJson = (requests: readonly RecordedRequest[]): RequestsPage['slow'] =>
    requests.slice(0, listedRequestsMax).map((request) => requestJson(node.id, request, user));
  const slow = recent.slow
    .filter(isVisible)
    .filter(({ startedAtMs }) => startedAtMs > nowMs - recentWindowMs);
  // Only a stored failure has keys, so only those can be counted for a user who may not read all keys.
  const isRestricted = user?.mayReadAll === false;
  const countLastMinute = (requests: readonly RecordedRequest[]): number =>
    requests.filter(({ startedAtMs }) => startedAtMs > nowMs - 60_000).length;
  const failedCount = isRestricted ? countLastMinute(failed) : recent.countRecentFailures(60);
  return {
    failed_last_minute: failedCount,
    failed: toJson(failed),
    slow: toJson(slow),
    more_failed:
      isRestricted && failedCount > 0 && recent.countRecentFailures(60) > countLastMinute(recent.failed),
    more_slow: recent.hasDroppedSlow || slow.length > listedRequestsMax,
  };
}

function requestJson(
  node: string,
  request: RecordedRequest,
  viewer: User | undefined,
): RequestsPage['slow'][number] {
  const { startedAtMs, tookMs, client, address, keys, failure, cause, explanation } = request;
  const { code = '', outcome = 'done', acknowledged, required } = failure ?? {};
  return {
    node,
    at: Math.round(startedAtMs),
    took_ms: Number(tookMs.toFixed(1)),
    client,
    address,
    request: getVisibleArgs(request, viewer).map(formatArg).join(' '),
    ...(keys[0] === undefined ? {} : toKeyFields(redactSecrets(keys[0]))),
    code,
    ...(acknowledged === undefined ? { result: outcome } : { result: outcome, acknowledged, required }),
    outcome: formatOutcome(failure),
    cause: viewer?.mayReadAll === false && mayNameAnyKey(request) ? '(redacted)' : cause,
    ...(explanation && toJsonFields(explanation)),
  };
}

/** Whether the cause is the error message of a request whose keys are not recorded, such as `EXEC` or a listing. It may quote them. */
function mayNameAnyKey({ keys, failure, cause }: RecordedRequest): boolean {
  return (
    keys.length === 0 && cause !== '' && cause === failure?.message && failure.code !== flushDisabledCode
  );
}

const outcomeTexts: Readonly<Record<Failure['outcome'], string>> = {
  'not-read': 'Not read',
  'not-applied': 'Not applied',
  unknown: 'Unknown: read the key to check',
  failed: 'Failed: other commands in the request may have been applied',
};

function formatOutcome(failure: Failure | undefined): string {
  if (failure === undefined) return 'Done';
  const { outcome, acknowledged = 0, required } = failure;
  if (outcome !== 'unknown' || acknowledged === 0) return outcomeTexts[outcome];
  return `Unknown: stored on ${pluralize(acknowledged, 'node')} instead of ${required}`;
}

/** Formats an argument as a user would type it. */
function formatArg(arg: Uint8Array): string {
  const text = tryDecodeUtf8(arg);
  if (text === undefined) return `"${Array.from(arg, escapeByte).join('')}"`;
  return text === '' || /[\s"]/.test(text) ? JSON.stringify(text) : text;
}

/** A byte between double quotes, in the console's command line or in `redis-cli`. */
function escapeByte(byte: number): string {
  if (byte < 0x20 || byte > 0x7e) return `\\x${byte.toString(16).padStart(2, '0')}`;
  return String.fromCharCode(byte).replace(/["\\]/, String.raw`\$&`);
}

/** Merges the recent requests of several nodes. */
export function mergeRequestPages(pages: readonly RequestsPage[]): RequestsPage {
  const newestFirst = (requests: RequestsPage['slow']): RequestsPage['slow'] =>
    requests.sort((left, right) => right.at - left.at).slice(0, listedRequestsMax);
  const slow = pages.flatMap((page) => page.slow);
  return {
    failed_last_minute: pages.reduce((sum, page) => sum + page.failed_last_minute, 0),
    failed: newestFirst(pages.flatMap(({ failed }) => failed)),
    slow: newestFirst(slow),
    more_failed: pages.some((page) => page.more_failed),
    more_slow: pages.some((page) => page.more_slow) || slow.length > listedRequestsMax,
    running_ms: Math.min(...pages.flatMap((page) => page.running_ms ?? [])),
  };
}

/**
 * Warnings about a node's recent failed and slow requests, for `mini-dynamo status`. If the cause is known, they quote no request, since
 * most are its victims.
 */
export function requestWarnings(
  nodeId: string,
  page: RequestsPage | undefined,
  { isCauseKnown = false } = {},
): readonly string[] {
  if (page === undefined) return [];
  const { failed_last_minute: failedCount, failed, slow } = page;
  const [last] = failed;
  const refusals = refusalCodes.flatMap((code) => failed.find((request) => request.code === code) ?? []);
  const slowest = slow.toSorted((left, right) => right.took_ms - left.took_ms)[0];
  const quote = (text: string): string => (isCauseKnown ? '' : ` ${text}`);
  return [
    ...refusals.map(
      ({ client, cause }) => `${nodeId}: refused a request from ${client} in the last 10 minutes: ${cause}.`,
    ),
    ...(failedCount === 0 || last === undefined
      ? []
      : [
          `${nodeId}: ${page.more_failed ? 'at least ' : ''}${pluralize(failedCount, 'request')} failed in the last minute.` +
            quote(
              `The latest, from ${last.client}: ${last.request} ` +
                `(${last.code}, ${refusals.includes(last) ? 'see above' : last.cause}). ${last.outcome}.`,
            ),
        ]),
    ...(slowest === undefined
      ? []
      : [
          `${nodeId}: ${page.more_slow ? 'at least ' : ''}${pluralize(slow.length, 'request')} ${slow.length === 1 ? 'was' : 'were'} slow in the last 10 minutes.` +
            quote(
              `The slowest${page.more_slow ? ' of these' : ''}, from ${slowest.client}: ${slowest.request}, ${Math.round(slowest.took_ms)} ms.`,
            ),
        ]),
  ].map(escapeControls);
}
